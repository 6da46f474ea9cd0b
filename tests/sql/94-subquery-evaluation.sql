-- @ CREATE TABLE AS takes the type of a scalar subquery in a compound SELECT
CREATE TABLE t(i INT, r REAL, n NUMERIC, s TEXT); INSERT INTO t VALUES (1, 3, 4, '5');
CREATE TABLE a AS SELECT (SELECT n FROM t) AS c UNION ALL SELECT r FROM t;
CREATE TABLE b AS SELECT (SELECT r FROM t) AS c, (SELECT s FROM t) AS d UNION ALL SELECT 7, 'x';
CREATE TABLE c AS SELECT * FROM (SELECT i AS c FROM t UNION SELECT (SELECT r FROM t));
CREATE TABLE d AS SELECT (SELECT r FROM t WHERE 0 UNION SELECT i FROM t) AS c UNION ALL SELECT r FROM t;
SELECT * FROM a; SELECT * FROM b; SELECT * FROM c; SELECT * FROM d;
SELECT count(*) FROM (SELECT (SELECT i FROM t) AS c UNION ALL SELECT 7) WHERE c = '1';
-- @ a nested subquery that reads the changed table runs when its condition is reached
CREATE TABLE t(id INTEGER PRIMARY KEY, a INT); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3);
CREATE TABLE u(id INTEGER PRIMARY KEY, k INT); INSERT INTO u VALUES (1, 1), (2, 2);
UPDATE t SET a = 100 + (SELECT count(*) FROM u WHERE u.k = t.id - 1 AND (SELECT max(a) FROM t) > 99); SELECT a FROM t;
UPDATE t SET a = 200 + (SELECT count(*) FROM u WHERE (SELECT max(a) FROM t) > 199 AND t.id > 1); SELECT a FROM t;
UPDATE t SET a = 300 + (SELECT count(*) FROM u WHERE 300 IN (SELECT a FROM t) AND u.id = t.id - 1); SELECT a FROM t;
UPDATE t SET a = 400 + (SELECT count(*) FROM u WHERE u.k + 399 IN (SELECT a FROM t) AND u.k < t.id); SELECT a FROM t;
UPDATE t SET a = 500 + (SELECT iif(t.id > 1 AND (SELECT max(a) FROM t) > 499, 1, 0)); SELECT a FROM t;
UPDATE t SET a = 600 + (SELECT count(*) FILTER (WHERE u.k < t.id AND (SELECT max(a) FROM t) > 599) FROM u); SELECT a FROM t;
UPDATE t SET a = 700 + iif((id > 1 AND (SELECT max(a) FROM t) > 699) IS TRUE, 1, 0); SELECT a FROM t;
UPDATE t SET a = 800 + iif((id > 1 AND (SELECT max(a) FROM t) > 799) IS FALSE, 0, 1); SELECT a FROM t;
-- @ value of json_each keeps its subtype where SQLite flattens the subquery
CREATE TABLE t(id INTEGER PRIMARY KEY, j, o); INSERT INTO t VALUES (1, '[[1],"[2]"]', '{}'), (2, '[{"a":1}]', '{}');
CREATE VIEW v(id, x) AS SELECT t.id, value FROM t, json_each(j);
SELECT json_group_array(value) FROM (SELECT value FROM json_each('[[1],"[2]"]'));
SELECT json_array(value) FROM (SELECT value FROM json_each('[[1],"[2]"]') LIMIT 2);
SELECT json_array(x) FROM (SELECT x FROM v UNION ALL SELECT value FROM json_each('[[3]]'));
SELECT json_array(x) FROM (SELECT x FROM v ORDER BY id) ORDER BY 1;
SELECT *, json_array(x), json_array(CAST(x AS TEXT)) FROM v;
SELECT id, json_group_array(x) FROM v GROUP BY id;
WITH c(y) AS (SELECT x FROM v) SELECT json_group_array(y) FROM c;
UPDATE t SET o = (SELECT json_group_array(value) FROM (SELECT value FROM json_each(t.j))); SELECT o FROM t;
UPDATE t SET o = json_object('a', s.value) FROM (SELECT key, value FROM json_each('[0,[1],"[2]"]')) AS s WHERE s.key = t.id; SELECT o FROM t;
-- @ value of json_each loses its subtype in any other subquery
SELECT json_array(value) FROM (SELECT value FROM json_each('[[1],[2]]') ORDER BY key DESC);
SELECT json_group_array(value) FROM (SELECT value FROM json_each('[[1],[2]]') ORDER BY key DESC);
SELECT json_group_array(value) FROM (SELECT DISTINCT value FROM json_each('[[1],[2]]'));
SELECT json_group_array(value) FROM (SELECT value FROM json_each('[[1],[2]]') LIMIT 1);
SELECT json_group_array(value) FROM (SELECT value FROM json_each('[[1]]') UNION SELECT value FROM json_each('[[2]]'));
SELECT json_group_array(y) FROM (SELECT json_array(value) AS y FROM (SELECT value FROM json_each('[[1]]') LIMIT 1));
-- @ an uncorrelated subquery that an upsert compares with a column runs once
CREATE TABLE t(k INTEGER PRIMARY KEY, v INT, s TEXT); INSERT INTO t VALUES (1, 10, '10'), (2, 20, '20'), (3, 30, '30');
INSERT INTO t(k) VALUES (1), (2) ON CONFLICT DO UPDATE SET v = v + 100 WHERE v = (SELECT v FROM t ORDER BY v); SELECT v FROM t;
INSERT INTO t(k) VALUES (2), (3) ON CONFLICT DO UPDATE SET v = v + 100 WHERE (SELECT v FROM t ORDER BY v) = s; SELECT v FROM t;
INSERT INTO t(k) VALUES (3), (1) ON CONFLICT DO UPDATE SET v = 200 WHERE (v, k) = (SELECT v, k FROM t ORDER BY v); SELECT v FROM t;
INSERT INTO t(k) VALUES (1), (2) ON CONFLICT DO UPDATE SET v = k * 10 = (SELECT s FROM t ORDER BY k); SELECT v FROM t;
-- @ an uncorrelated join in RETURNING of an upsert runs once
CREATE TABLE t(k INTEGER PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 10), (2, 20); CREATE TABLE u(x); INSERT INTO u VALUES (1);
INSERT INTO t(k) VALUES (1), (2) ON CONFLICT DO UPDATE SET v = v + 100 RETURNING EXISTS (SELECT 1 FROM u, t WHERE v = 20);
-- @ a recursive reference has no type in a subquery that SQLite does not flatten
CREATE TABLE t(i INT, s TEXT COLLATE NOCASE); INSERT INTO t VALUES (1, 'a');
WITH d(x) AS (SELECT i FROM t UNION SELECT x + 1 FROM d WHERE (SELECT x = '1' FROM (SELECT d.x))) SELECT count(*) FROM d;
WITH d(x) AS (SELECT i FROM t UNION SELECT x + 1 FROM d WHERE (SELECT x = '1' FROM (SELECT d.x FROM t))) SELECT count(*) FROM d;
WITH d(x) AS (SELECT i FROM t UNION SELECT x + 1 FROM d WHERE (SELECT x = '1' FROM (SELECT d.x FROM t LIMIT 1))) SELECT count(*) FROM d;
WITH d(x) AS (SELECT i FROM t UNION SELECT x + 1 FROM d WHERE (SELECT x = '1' FROM (SELECT d.x FROM t UNION ALL SELECT d.x FROM t))) SELECT count(*) FROM d;
WITH d(x) AS (SELECT i FROM t UNION SELECT x + 1 FROM d WHERE (WITH c AS (SELECT d.x) SELECT x = '1' FROM c)) SELECT count(*) FROM d;
WITH d(x) AS (SELECT s FROM t UNION SELECT 'b' FROM d WHERE (SELECT x = 'A' FROM (SELECT d.x))) SELECT count(*) FROM d;
-- @ a row subquery that calls random() has the affinities of its columns
CREATE TABLE t(i INT, s TEXT, b); INSERT INTO t VALUES (1, '1', '1');
SELECT (b, 1) = (SELECT i, s FROM t ORDER BY random()), (SELECT i, 1 FROM t ORDER BY random()) IS ('1', 1) FROM t;
SELECT (1, 1) = (SELECT b, 1 FROM t ORDER BY random()), (SELECT b, 1 FROM t) = (SELECT i, 1 FROM t ORDER BY random());
SELECT (SELECT i, s FROM t ORDER BY random()) = (SELECT i, s FROM t ORDER BY random());
-- @ a correlated IN guards a search key in a trigger
CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, ok INT, j TEXT); CREATE INDEX t_ok ON t(ok); CREATE TABLE s(id INTEGER PRIMARY KEY); CREATE TABLE r(x);
INSERT INTO t VALUES (1, 1, 1, '[2]'), (2, 3, 1, '[1]'), (3, 3, 1, '[1]'), (4, 1, 1, 'plain'); INSERT INTO s VALUES (1), (2), (3);
CREATE TRIGGER fill AFTER DELETE ON s BEGIN
  INSERT INTO r SELECT y.id FROM t x JOIN t y ON y.id = x.j ->> 0 AND x.ok = 1 WHERE x.id < 9 AND x.a IN (SELECT s.id FROM s WHERE s.id = x.id);
END;
DELETE FROM s WHERE id = 2; SELECT x FROM r ORDER BY x;
-- @ a correlated subquery and the query around it read the same common table expression
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 1), (0, 1), (3, 2), (4, 2);
SELECT b FROM t GROUP BY b HAVING max((WITH w AS (SELECT 5 UNION SELECT 6) SELECT (SELECT a FROM w) FROM w)) IN (SELECT 4);
SELECT a FROM (SELECT a FROM t) WHERE (WITH w(x) AS (SELECT 1 UNION SELECT 3) SELECT x FROM w WHERE x IN (SELECT x FROM w WHERE x = a)) ORDER BY a;
UPDATE t SET (a, b) = (WITH w(x) AS (SELECT 3 UNION SELECT 4) SELECT x, (SELECT max(x) FROM w WHERE x <= t.a) FROM w UNION SELECT 9, 9);
SELECT a, b FROM t ORDER BY rowid;
-- @ the rowid is added to a correlated subquery in an aggregate
CREATE TABLE t(a); INSERT INTO t VALUES (10), (20); CREATE TABLE u(x); INSERT INTO u VALUES (1); CREATE VIEW v AS SELECT 1 FROM u GROUP BY x;
SELECT sum((SELECT t.a FROM v) + rowid) AS total FROM t;
SELECT max((SELECT max(t.a) OVER () FROM u)) FILTER (WHERE _rowid_ = 1) AS first FROM t;
