-- @ BETWEEN of rows in every position
CREATE TABLE t(year INT, month INT); INSERT INTO t VALUES (2026, 3), (2026, 9), (2025, NULL), (2026, NULL), (NULL, 1);
SELECT (year, month) BETWEEN (2026, 1) AND (2026, 6), (year, month) NOT BETWEEN ('2026', 1) AND (2026, '6') FROM t ORDER BY rowid;
SELECT rowid FROM t WHERE (year, month) BETWEEN (SELECT min(year), 1 FROM t) AND (SELECT 2026, 6) ORDER BY rowid;
SELECT rowid FROM t ORDER BY (year, month) BETWEEN (2026, 4) AND (2027, 0), rowid;
SELECT year FROM t GROUP BY year HAVING (count(*), max(month)) BETWEEN (2, 0) AND (3, 9);
SELECT (SELECT year, month FROM t ORDER BY month DESC) BETWEEN (2026, 9) AND (2026, 9);
UPDATE t SET month = (year, month) BETWEEN (2026, 1) AND (2026, 6) WHERE rowid < 3; SELECT * FROM t ORDER BY rowid;
-- @ CASE of rows
CREATE TABLE t(n INT, s TEXT COLLATE NOCASE); INSERT INTO t VALUES (1, 'a'), (2, 'B'), (3, NULL);
SELECT CASE (n, s) WHEN ('1', 'A') THEN 'one' WHEN (SELECT 2, 'b') THEN 'two' WHEN (3, NULL) THEN 'three' ELSE 'other' END FROM t ORDER BY n;
SELECT CASE (SELECT i.n, i.n * 2 FROM t i WHERE i.n = o.n + 1) WHEN (2, 4) THEN 'x' WHEN (3, 6) THEN 'y' END FROM t o ORDER BY n;
SELECT CASE (SELECT * FROM t WHERE n = 2) WHEN ('2', 'B') THEN 1 END;
SELECT CASE (n, s) WHEN 1 THEN 1 END FROM t;
SELECT CASE n WHEN (1, 2) THEN 1 END FROM t;
-- @ rows in a CHECK and a generated column
CREATE TABLE t(x, y, inside AS ((x, y) BETWEEN (1, 1) AND (2, 2)), CHECK (CASE (x, y) WHEN (3, 3) THEN 0 ELSE 1 END));
INSERT INTO t VALUES (1, 2), (1, 9), (4, 4); INSERT INTO t VALUES (3, 3); INSERT INTO t VALUES (1, 3); SELECT * FROM t ORDER BY rowid;
-- @ each column of a subquery has its own affinity
CREATE TABLE l(n INTEGER, s TEXT); INSERT INTO l VALUES (7, '7'); CREATE TABLE r(p BLOB, q BLOB); INSERT INTO r VALUES (7, 7);
SELECT count(*) FROM l WHERE (n, s) = (SELECT p, q FROM r);
SELECT count(*) FROM l WHERE (n, s) = (SELECT p, +q FROM r);
SELECT ('7', 7) = (SELECT n, s FROM l), (SELECT * FROM l) IS ('7', 7), (SELECT s, n FROM l) = (SELECT 7, '7'), (SELECT n, s FROM l) > (SELECT p, q FROM r);
SELECT (s, s) = (SELECT n, CAST(p AS REAL) FROM r WHERE p = n), (n, s) <> (SELECT p, q FROM r WHERE p > n) FROM l;
CREATE VIEW v AS SELECT n, s FROM l; SELECT ('7', 7) = (SELECT * FROM v); WITH w AS (SELECT * FROM l) SELECT ('7', 7) = (SELECT * FROM w);
-- @ all columns come from the same row of a subquery
CREATE TABLE t(a, b); CREATE INDEX ta ON t(a); CREATE INDEX tb ON t(b); INSERT INTO t VALUES (2, 2), (1, 3), (3, 1);
SELECT (2, 2) = (SELECT a, b FROM t), (1, 3) = (SELECT a, b FROM t ORDER BY 2 DESC), (3, 1) = (SELECT a, b FROM t ORDER BY a LIMIT 5 OFFSET 2), (3, 1) = (SELECT max(a), b FROM t);
SELECT (SELECT a, b FROM t LIMIT 0) IS (NULL, NULL), (1, 1) = (SELECT a, a FROM t ORDER BY a), (1, 2) = (VALUES (1, 2), (3, 4));
SELECT count(*) FROM t WHERE (4, 0) = (SELECT a + b, 0 FROM t ORDER BY random());
-- @ a row subquery beside groups
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 'x'), (2, 'y');
SELECT (a, b) = (SELECT 1, 'x'), (a, b) = (SELECT i.a, 'y' FROM t i WHERE i.a = t.a), count(*) FROM t GROUP BY a ORDER BY a;
SELECT (a, 1) = (SELECT 1, 1), row_number() OVER (ORDER BY a) FROM t ORDER BY a;
-- @ a subquery before IN
CREATE TABLE t(a INT, b); INSERT INTO t VALUES (1, 'x'), (2, 'y'); CREATE TABLE u(p, q); INSERT INTO u VALUES (2, 'y');
SELECT (SELECT a, b FROM t) IN (SELECT '1', 'x'), (SELECT a, b FROM t WHERE 0) IN (SELECT 1, 2), (SELECT a, b FROM t WHERE 0) NOT IN (SELECT 1, 2 WHERE 0);
SELECT a FROM t o WHERE (SELECT * FROM t WHERE a = o.a) IN u;
SELECT (SELECT a, b FROM t) IN (SELECT 1);
-- @ NULL on either side of IN
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 1), (NULL, 2), (NULL, 1), (1, NULL), (2, NULL), (NULL, NULL), (2, 2), (3, 3);
CREATE TABLE u(p, q); INSERT INTO u VALUES (1, 1);
SELECT (a, b) IN (SELECT * FROM u), (a, b) NOT IN u, (a, b) IN (VALUES (1, 1), (2, NULL)), a IN (SELECT p FROM u) FROM t ORDER BY rowid;
SELECT rowid FROM t WHERE (a, b) NOT IN (SELECT * FROM u) ORDER BY rowid;
SELECT (9, 9) IN (SELECT i.a, i.b FROM t i WHERE i.rowid = t.rowid), 9 NOT IN (SELECT i.a FROM t i WHERE i.rowid = t.rowid) FROM t ORDER BY rowid;
CREATE TABLE log(x); CREATE TRIGGER g AFTER INSERT ON u BEGIN INSERT INTO log VALUES ((new.p, 7) IN (SELECT p, q FROM u)); END;
INSERT INTO u VALUES (NULL, 1), (5, 5), (6, NULL); SELECT * FROM log ORDER BY rowid;
-- @ rows are looked up in an index
CREATE TABLE t(a INT, b TEXT COLLATE NOCASE, PRIMARY KEY (a, b)); INSERT INTO t VALUES (1, 'a'), (1, 'B'), (2, 'a'), (2, NULL), (NULL, 'c'), (3, '4');
SELECT * FROM t WHERE (a, b) > ('1', 'A') ORDER BY a, b; SELECT * FROM t WHERE (2, 'b') >= (a, b) ORDER BY a, b;
SELECT * FROM t WHERE (a, b) = (1, 'b') OR (b, a) = (4, '3') ORDER BY a, b;
SELECT * FROM t WHERE (a, b) IN ((1, 'b'), (2, 'A'), (NULL, 'c')) ORDER BY a, b; SELECT * FROM t WHERE (a, b) IN (VALUES ('3', 4), (1, 'c'));
SELECT x.a, y.b FROM t x LEFT JOIN t y ON (y.a, y.b) = (x.a + 1, x.b) ORDER BY x.rowid;
DELETE FROM t WHERE (a, b) < (2, 'b'); SELECT * FROM t ORDER BY rowid;
-- @ several columns are set from one query
CREATE TABLE k(id PRIMARY KEY, a, b); INSERT INTO k VALUES (1, 0, 0), (2, 0, 0); CREATE TABLE src(id, x, y); INSERT INTO src VALUES (1, 'p', 'q');
INSERT INTO k VALUES (1, 1, 1) ON CONFLICT (id) DO UPDATE SET (a, b) = (SELECT 5, 6); SELECT * FROM k ORDER BY id;
INSERT INTO k VALUES (1, 1, 1), (2, 2, 2) ON CONFLICT (id) DO UPDATE SET (a, b) = (SELECT x, y || excluded.b || k.a FROM src WHERE src.id = excluded.id); SELECT * FROM k ORDER BY id;
INSERT INTO k VALUES (2, 1, 1) ON CONFLICT (id) DO UPDATE SET (a, b) = ((7, 8)) WHERE (k.id, 1) = (SELECT count(*) + 1, 1 FROM src); SELECT * FROM k ORDER BY id;
WITH w AS (SELECT 'm', 'n') INSERT INTO k VALUES (1, 1, 1) ON CONFLICT DO UPDATE SET (b, a) = (SELECT * FROM w); SELECT * FROM k ORDER BY id;
INSERT INTO k VALUES (1, 1, 1) ON CONFLICT DO UPDATE SET (a, b) = (SELECT 1, 2, 3);
CREATE TRIGGER g AFTER INSERT ON src BEGIN INSERT INTO k(id) VALUES (new.id) ON CONFLICT DO UPDATE SET (a, b) = (SELECT max(x), count(*) FROM src); UPDATE k SET (a, b) = (SELECT new.y, a) WHERE (id, 0) <> (SELECT new.id, 0); END;
INSERT INTO src VALUES (2, 'z', 'y'); SELECT * FROM k ORDER BY id;
-- @ misuse of a row
CREATE TABLE t(a PRIMARY KEY, b); INSERT INTO t VALUES (1, 2);
INSERT INTO t(a) VALUES ((5, 6)); UPDATE t SET (a, b) = (1, (2, 3)); INSERT INTO t VALUES (1, 1) ON CONFLICT DO UPDATE SET b = (SELECT 7, 8);
SELECT (1, (SELECT 2, 3)) = (1, 2); SELECT sum(a) OVER (PARTITION BY (a, b)) FROM t; SELECT (SELECT * FROM t) IN ((1, 2), (3, 4)); SELECT (1, 2) IN ((SELECT 1, 2), (3, 4));
SELECT (1, 2) BETWEEN 1 AND 2; SELECT (1, 2) = (SELECT 1, 2, 3); SELECT (a, b) IS NULL FROM t;
SELECT (1, 2) IN (), (SELECT * FROM t) NOT IN (), (SELECT * FROM (SELECT a FROM t)), * FROM t;
-- @ a subquery that depends on the outer rowid is not a search key
CREATE TABLE l(a INT, c); CREATE INDEX i ON l(a); INSERT INTO l VALUES (1, 1), (2, 2), (3, 3); CREATE TABLE r(x, y); INSERT INTO r VALUES (1, 1), (0, 2), (3, 3);
SELECT a FROM l WHERE (c, a) = (SELECT x, y FROM r WHERE r.rowid = l.rowid) ORDER BY a;
SELECT a FROM l WHERE a = (SELECT (SELECT x FROM r WHERE r.y = l.oid)) ORDER BY a;
SELECT a FROM l WHERE a IN (SELECT x FROM (SELECT x FROM r WHERE r.y = l._rowid_ LIMIT 1)) ORDER BY a;
SELECT l.a FROM l, r WHERE l.a = (SELECT max(n) FROM (SELECT r.rowid + 1 AS n LIMIT 1)) ORDER BY 1;
DELETE FROM l WHERE (a, c) >= (SELECT y, x + 1 FROM r WHERE r.rowid = l.rowid); SELECT * FROM l ORDER BY a;
