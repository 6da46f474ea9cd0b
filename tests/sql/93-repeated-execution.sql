-- @ a recursive CTE that is read while another reference to it is suspended
CREATE TABLE step(id INTEGER PRIMARY KEY, n); INSERT INTO step VALUES (1, 1), (2, 2), (3, 1);
WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM w WHERE i < 3) SELECT * FROM (SELECT count(*) FROM w AS a WHERE (i, 1) IS NOT (SELECT i, 2 FROM w WHERE i < a.i ORDER BY 2, 1));
WITH RECURSIVE w(i) AS (SELECT 1 UNION SELECT i + 1 FROM w LIMIT 4 OFFSET 2) SELECT * FROM (SELECT sum(i) FROM w AS a WHERE (i, 1) IS NOT (SELECT i, 2 FROM w WHERE i < a.i ORDER BY 2, 1));
WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM w WHERE i < 5) SELECT * FROM (SELECT i FROM w AS a WHERE (i, 1) <= (SELECT i, 2 FROM w WHERE i >= a.i) LIMIT 9);
WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT s.id + 1 FROM w JOIN step AS s ON s.id = w.i) SELECT * FROM (SELECT sum(i) FROM w AS a WHERE (i, 1) IS NOT (SELECT i, 2 FROM w WHERE i < a.i ORDER BY 2, 1));
WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM w WHERE i < 4) SELECT (SELECT max(id) FILTER (WHERE (n, id) IN (SELECT b.n, c.i FROM w AS c WHERE c.i = b.id)) FROM step AS b WHERE id < a.i) AS m FROM (SELECT coalesce(x.i, 0) AS i FROM (SELECT id AS i FROM step) AS x JOIN w AS y ON y.i = x.i) AS a ORDER BY 1 DESC;
CREATE TABLE counted(n);
CREATE TRIGGER count_steps AFTER INSERT ON step BEGIN INSERT INTO counted SELECT * FROM (WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM w WHERE i < 3) SELECT * FROM (SELECT count(*) FROM w AS a WHERE (i, 1) IS NOT (SELECT i, 2 FROM w WHERE i < a.i ORDER BY 2, 1))); END;
INSERT INTO step VALUES (4, 0), (5, 0); SELECT * FROM counted;
-- @ a join without an index in the WHEN of a trigger that fires for several rows
CREATE TABLE seat(guest); CREATE TABLE guest(name); CREATE TABLE request(id); CREATE TABLE log(id);
INSERT INTO guest VALUES ('a'), ('b'); INSERT INTO seat VALUES ('a');
CREATE TRIGGER book AFTER INSERT ON request WHEN (SELECT count(*) FROM seat JOIN guest ON name = guest) < 3 BEGIN INSERT INTO seat VALUES ('b'); INSERT INTO log VALUES (NEW.id); END;
INSERT INTO request VALUES (1), (2), (3), (4); SELECT id FROM log ORDER BY id;
CREATE VIEW seated AS SELECT name FROM seat LEFT JOIN guest ON name = guest;
CREATE TRIGGER cancel BEFORE UPDATE ON request WHEN 'b' IN (SELECT name FROM seated) BEGIN DELETE FROM seat; INSERT INTO log VALUES (-1); END;
UPDATE request SET id = id + 10; SELECT id FROM log ORDER BY id;
INSERT INTO seat VALUES ('a');
CREATE TRIGGER leave AFTER DELETE ON request WHEN (SELECT count(*) FROM guest JOIN seat ON name = guest) BEGIN DELETE FROM guest; INSERT INTO log VALUES (-2); END;
CREATE TABLE command(n); CREATE TRIGGER clear AFTER INSERT ON command BEGIN DELETE FROM request WHERE id > 0; END;
INSERT INTO command VALUES (1); SELECT id FROM log ORDER BY id;
