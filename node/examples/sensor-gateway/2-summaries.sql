CREATE TABLE summary (
    sensor TEXT PRIMARY KEY,
    readings INTEGER NOT NULL,
    total REAL NOT NULL
);

-- The last reading that `summary` includes.
CREATE TABLE progress (reading INTEGER NOT NULL);
INSERT INTO progress VALUES (0);
