-- @ renumbering and aggregates of the changed table
CREATE TABLE t(id INTEGER PRIMARY KEY, k INT, a INT); INSERT INTO t VALUES (1, 1, 10), (2, 1, 20), (3, 2, 30), (4, 2, 45), (5, NULL, 7);
UPDATE t SET a = a - (SELECT m FROM (SELECT k, min(a) AS m FROM t GROUP BY k) AS g WHERE g.k = t.k); SELECT * FROM t;
UPDATE t SET a = (SELECT r FROM (SELECT id AS n, row_number() OVER (ORDER BY a DESC, id) AS r FROM t) WHERE id = n); SELECT * FROM t;
WITH g AS (SELECT id, row_number() OVER (ORDER BY a DESC) AS r FROM t) UPDATE t SET a = (SELECT r FROM g WHERE g.id = t.id); SELECT * FROM t;
UPDATE t SET (k, a) = (WITH g AS (SELECT id, rank() OVER (ORDER BY a DESC) AS r FROM t) SELECT * FROM g WHERE g.id = t.id + 0); SELECT * FROM t;
CREATE VIEW ranked AS SELECT id, row_number() OVER (ORDER BY a DESC) AS r FROM t;
UPDATE t SET a = (SELECT r FROM ranked WHERE ranked.id = t.id); SELECT * FROM t;
UPDATE t SET a = -a WHERE EXISTS (SELECT * FROM ranked WHERE ranked.id = t.id AND r < 3); SELECT * FROM t;

-- @ a derived table beside another table
CREATE TABLE t(id INTEGER PRIMARY KEY, k INT, a INT); INSERT INTO t VALUES (1, 1, 10), (2, 1, 20), (3, NULL, 30), (4, NULL, 45);
UPDATE t SET a = (SELECT r FROM (SELECT id, row_number() OVER (ORDER BY a DESC, id) AS r FROM t) AS g JOIN t AS u ON u.id = g.id WHERE g.id = t.id); SELECT * FROM t;

-- @ a derived table that is correlated, or in a trigger that fires twice
CREATE TABLE t(id INTEGER PRIMARY KEY, k INT, a INT); INSERT INTO t VALUES (1, 1, 10), (2, 1, 20), (3, 2, 30), (4, 2, 45);
CREATE TABLE u(k INT, b INT); INSERT INTO u VALUES (1, 1), (1, 2), (1, 3), (2, 3), (2, 9);
UPDATE t SET a = a + (SELECT s FROM (SELECT k, sum(b) AS s FROM u WHERE b >= t.id GROUP BY k) AS g WHERE g.k = t.k); SELECT * FROM t;
CREATE TRIGGER totals AFTER INSERT ON u BEGIN UPDATE t SET a = (SELECT s FROM (SELECT k, sum(b) AS s FROM u GROUP BY k) AS g WHERE g.k = t.k); END;
INSERT INTO u VALUES (1, 100), (2, 1000); SELECT * FROM t;

-- @ a search by IS
CREATE TABLE t(id INTEGER PRIMARY KEY, k INT, a INT); INSERT INTO t VALUES (1, 1, 10), (2, 1, 20), (3, NULL, 30), (4, NULL, 45);
UPDATE t SET a = a - (SELECT m FROM (SELECT k, min(a) AS m FROM t GROUP BY k) AS g WHERE g.k IS t.k); SELECT * FROM t;
WITH g AS (SELECT k AS n, max(a) AS m FROM t GROUP BY k) UPDATE t SET a = a + (SELECT m FROM g WHERE k IS NOT DISTINCT FROM n); SELECT * FROM t;
CREATE TABLE u(k INT, b INT, s TEXT COLLATE NOCASE); INSERT INTO u VALUES (1, 1, 'a'), (1, 2, 'a'), (1, 3, 'b'), (NULL, 3, 'b'), (NULL, 9, '1');
UPDATE t SET a = (SELECT n FROM (SELECT k, sum(b) AS n FROM u WHERE b >= t.id GROUP BY k) AS g WHERE g.k IS t.k); SELECT * FROM t;
UPDATE t SET a = (SELECT n FROM (SELECT s, sum(b) AS n FROM u GROUP BY s) WHERE s IS char(64 + id)); SELECT * FROM t;
UPDATE t SET a = (SELECT n FROM (SELECT k AS j, sum(b) AS n FROM u GROUP BY k) WHERE j IS id || ''); SELECT * FROM t;
CREATE TRIGGER totals AFTER INSERT ON u BEGIN UPDATE t SET a = (SELECT n FROM (SELECT k, sum(b) AS n FROM u GROUP BY k) AS g WHERE g.k IS t.k); END;
INSERT INTO u VALUES (1, 100, 'c'), (NULL, 1000, 'c'); SELECT * FROM t;
