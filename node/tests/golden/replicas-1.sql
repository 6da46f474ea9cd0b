-- The history of the database `old` in ferrolite.replicas: generation 7 has a transaction of two batches, and 8 has no frames.
INSERT INTO history (database, cluster, oldest, generation, frames, stored, log_index)
    SELECT 'old', cluster, 7, 8, 0, 4, log_index FROM history LIMIT 1;
INSERT INTO batch (database, generation, first, frames, content) VALUES
    ('old', 7, 1, 2, unhex(printf('00000001%08X%.8224c00000002%08X%.8224c', 0, '0', 0, '0'))),
    ('old', 7, 3, 2, unhex(printf('00000003%08X%.8224c00000004%08X%.8224c', 0, '0', 4, '0')));
