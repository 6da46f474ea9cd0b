-- @ joins
CREATE TABLE a(x, y); CREATE TABLE b(x, z); CREATE TABLE c(z, w); INSERT INTO a VALUES (1,1),(2,2),(3,NULL); INSERT INTO b VALUES (1,10),(1,11),(4,40); INSERT INTO c VALUES (10,'p'),(40,'q'),(50,'r');
SELECT * FROM a JOIN b USING (x); SELECT * FROM a NATURAL JOIN b; SELECT * FROM a LEFT JOIN b USING (x) ORDER BY 1,2,3; SELECT * FROM a RIGHT JOIN b USING (x) ORDER BY 1,2,3; SELECT * FROM a FULL JOIN b USING (x) ORDER BY 1,2,3; SELECT x, a.x, b.x FROM a FULL JOIN b USING (x) ORDER BY 1,2,3; SELECT * FROM a LEFT JOIN b ON a.x = b.x AND b.z > 10 ORDER BY 1,2,3; SELECT * FROM a LEFT JOIN b ON a.x = b.x WHERE b.z IS NULL ORDER BY 1; SELECT * FROM a, b WHERE a.x = b.x; SELECT * FROM a CROSS JOIN b ORDER BY 1,2,3,4 LIMIT 4; SELECT * FROM a LEFT JOIN (b JOIN c ON b.z = c.z) ON a.x = b.x ORDER BY 1; SELECT * FROM (a LEFT JOIN b ON a.x = b.x) LEFT JOIN c ON b.z = c.z ORDER BY 1,4; SELECT * FROM a LEFT JOIN b ON a.x=b.x LEFT JOIN c ON c.z=b.z WHERE c.w='p' OR c.w IS NULL ORDER BY 1,4; SELECT count(*) FROM a FULL JOIN b ON a.x=b.x FULL JOIN c ON b.z=c.z; SELECT a.*, c.w FROM a, b, c WHERE a.x=b.x AND b.z=c.z; SELECT * FROM a AS p, a AS q WHERE p.x < q.x ORDER BY 1,3; SELECT * FROM b NATURAL LEFT JOIN c ORDER BY 1,2; SELECT * FROM a JOIN b ON a.x = b.x JOIN c ON c.z = b.z AND a.y = 1; SELECT 1 FROM a JOIN b ON 1 LIMIT 1; SELECT x FROM a JOIN b USING (x) WHERE x = 1 GROUP BY x; SELECT * FROM a LEFT JOIN b USING (x) WHERE x > 1 ORDER BY x; SELECT max(b.z), a.y FROM a LEFT JOIN b USING (x);
-- @ subqueries
CREATE TABLE t(a, b); INSERT INTO t VALUES (1,2),(3,4),(5,NULL),(NULL,6); SELECT a, (SELECT max(b) FROM t u WHERE u.a < t.a) FROM t; SELECT a IN (SELECT b FROM t), a NOT IN (SELECT b FROM t WHERE b IS NOT NULL), (a, b) IN (SELECT a, b FROM t) FROM t; SELECT EXISTS (SELECT 1 FROM t WHERE a > 10), NOT EXISTS (SELECT 1 FROM t WHERE a > 10); SELECT (SELECT a FROM t WHERE 0), (SELECT a, b FROM t LIMIT 1) = (1, 2), (1, 2) < (1, 3), (1, NULL) = (1, 2), (1, 2) IS (1, 2); SELECT * FROM (SELECT a x FROM t) WHERE x > 1; SELECT * FROM (VALUES (1, 'a'), (2, 'b')) v; SELECT column1, column2 FROM (VALUES (1, 'a'), (2, 'b')); SELECT * FROM t WHERE a = (SELECT min(a) FROM t); SELECT (SELECT count(*) FROM t WHERE b > o.a) FROM t o ORDER BY 1; SELECT a FROM t WHERE (SELECT count(*) FROM t u WHERE u.a <= t.a) = 2; SELECT 1 IN (), 1 NOT IN (), NULL IN (), NULL IN (1), 1 IN (NULL), 1 IN (1, NULL), 2 NOT IN (1, NULL); SELECT sum((SELECT b)) FROM t; SELECT a, sum(b) OVER (ORDER BY a) FROM t ORDER BY a; SELECT * FROM t ORDER BY (SELECT -a); SELECT a FROM t UNION ALL SELECT b FROM t ORDER BY 1 LIMIT 3 OFFSET 2; SELECT a FROM t INTERSECT SELECT b - 1 FROM t; SELECT a FROM t EXCEPT SELECT 1; SELECT a FROM t UNION SELECT b FROM t ORDER BY a DESC NULLS LAST; SELECT count(*) FROM (SELECT 1 UNION SELECT 1 UNION ALL SELECT 1);
-- @ with
WITH RECURSIVE f(a, b) AS (VALUES (0, 1) UNION ALL SELECT b, a + b FROM f WHERE b < 50) SELECT group_concat(a) FROM f; WITH a AS (SELECT 1 AS x), b AS (SELECT x + 1 AS y FROM a) SELECT * FROM a, b; WITH RECURSIVE t(n, p) AS (SELECT 1, '1' UNION ALL SELECT n + 1, p || '/' || (n + 1) FROM t LIMIT 4) SELECT * FROM t; CREATE TABLE e(id, up); INSERT INTO e VALUES (1, NULL), (2, 1), (3, 1), (4, 2), (5, 4); WITH RECURSIVE s(id, d) AS (SELECT id, 0 FROM e WHERE up IS NULL UNION ALL SELECT e.id, d + 1 FROM e JOIN s ON e.up = s.id ORDER BY 2 DESC) SELECT * FROM s; WITH x AS (SELECT id FROM e WHERE id > 3) DELETE FROM e WHERE id IN x; SELECT * FROM e; WITH x(i) AS (SELECT 9) INSERT INTO e SELECT i, i FROM x; WITH x(i) AS (SELECT 8) UPDATE e SET up = (SELECT i FROM x) WHERE id = 9; SELECT * FROM e; WITH a AS NOT MATERIALIZED (SELECT 1 AS q) SELECT q, (WITH a AS (SELECT 2 AS q) SELECT q FROM a) FROM a; WITH RECURSIVE u(x) AS (SELECT 1 UNION SELECT (x * 2) % 7 FROM u) SELECT x FROM u; WITH t(a, b) AS (SELECT 1) SELECT * FROM t;
-- @ update forms
CREATE TABLE t(id INTEGER PRIMARY KEY, a, b UNIQUE); INSERT INTO t VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3); UPDATE t SET a = b, b = a + 10; SELECT * FROM t; UPDATE t SET (a, b) = (SELECT x, y FROM (SELECT 7 AS x, 8 AS y)) WHERE id = 1; SELECT * FROM t; UPDATE t SET a = s.v FROM (SELECT 2 AS k, 'new' AS v) AS s WHERE t.id = s.k; SELECT * FROM t; UPDATE OR IGNORE t SET b = 8; SELECT * FROM t; UPDATE OR REPLACE t SET b = 8 WHERE id = 3; SELECT * FROM t; UPDATE t SET id = id + 1; SELECT * FROM t; UPDATE t AS x SET a = x.a || '!' WHERE x.id > 3; SELECT * FROM t; UPDATE t SET a = (SELECT count(*) FROM t); SELECT changes(); UPDATE t SET nope = 1; UPDATE t SET a = 1, a = 2; SELECT * FROM t; DELETE FROM t WHERE a = 2 AND id IN (SELECT id FROM t); SELECT changes(), count(*) FROM t; INSERT INTO t(id) SELECT 5 WHERE EXISTS (SELECT 1); INSERT INTO t VALUES (6, 1, 2), (7, 1); INSERT INTO t(a, a) VALUES (1, 2); REPLACE INTO t VALUES (5, 'r', 'r'); SELECT * FROM t;
-- @ group and order
CREATE TABLE t(a, b, c); INSERT INTO t VALUES (1, 'x', 5), (1, 'y', 3), (2, 'x', NULL), (NULL, 'z', 1), (2, 'X', 2); SELECT a, count(*), sum(c) FROM t GROUP BY a; SELECT a AS b, count(*) FROM t GROUP BY b ORDER BY 1, 2; SELECT b, count(*) FROM t GROUP BY lower(b) ORDER BY lower(b); SELECT a, b FROM t ORDER BY a DESC, b; SELECT a FROM t ORDER BY a NULLS LAST; SELECT a, b FROM t ORDER BY 2, 1; SELECT DISTINCT a FROM t ORDER BY a DESC; SELECT a, b FROM t ORDER BY a + c, b; SELECT a, sum(c) s FROM t GROUP BY a HAVING s > 1 ORDER BY s; SELECT a, b, count(*) FROM t GROUP BY 1, 2 HAVING count(*) = 1 ORDER BY a, b; SELECT a FROM t GROUP BY a HAVING max(c) > 2; SELECT sum(c) FROM t GROUP BY a ORDER BY sum(c) DESC; SELECT count(*) FROM t GROUP BY 1 + 1; SELECT a, c FROM t ORDER BY -c LIMIT 2; SELECT a FROM t LIMIT -1 OFFSET 3; SELECT a FROM t LIMIT 1, 2; SELECT a FROM t ORDER BY nope; SELECT a FROM t ORDER BY 5; SELECT a x, a + 1 y FROM t WHERE y = 2 ORDER BY x; SELECT -a AS a FROM t ORDER BY a; SELECT -a AS a FROM t ORDER BY +a; SELECT a, a FROM t GROUP BY a ORDER BY 2 DESC;
-- @ views with names
CREATE TABLE t("my col", [b c], `d`); INSERT INTO t VALUES (1, 2, 3); CREATE VIEW v AS SELECT "my col", [b c] + 1, d AS "D D", count(*) OVER () FROM t; SELECT * FROM v; SELECT "my col" FROM v; SELECT v.`D D` FROM v; CREATE VIEW w(p, q) AS SELECT 1, 2 UNION SELECT 3, 4; SELECT q FROM w WHERE p = 3; CREATE VIEW IF NOT EXISTS w AS SELECT 1; CREATE VIEW w AS SELECT 1; DROP VIEW w; SELECT * FROM w; CREATE TEMP VIEW tv AS SELECT * FROM t; SELECT * FROM tv; SELECT name FROM sqlite_temp_schema; INSERT INTO v VALUES (1); DELETE FROM v;
-- @ names of columns
CREATE TABLE t(g, k, s); INSERT INTO t VALUES (1,2,3); CREATE VIEW v AS SELECT count(*), max(k), s||'x', count(*) OVER (), Sum( k ) FROM t; SELECT * FROM v; CREATE VIEW v2 AS SELECT count(*) FROM t; SELECT * FROM v2; CREATE VIEW v3 AS SELECT count(*) OVER () FROM t; SELECT * FROM v3; SELECT * FROM (SELECT count(*) OVER () FROM t);
SELECT (SELECT max(k) FROM t u WHERE u.g = t.g) FROM t; SELECT (SELECT max(k) FROM t u WHERE u.g = t.g) FROM t ORDER BY 1;  SELECT (SELECT max(k) FROM t u WHERE u.g = t.g), s FROM t; SELECT (SELECT k FROM t), s, T.S, "k", [k], t.k AS q, max(t.K), k+1, - k FROM t; SELECT t.* FROM t; SELECT x.K FROM t x; SELECT * FROM t a, t b; SELECT a.k, b.k FROM t a JOIN t b USING (g); WITH w AS (SELECT k, K+1 FROM t) SELECT * FROM w; SELECT x FROM (SELECT k AS X FROM t); SELECT rowid, oid FROM t; SELECT v FROM (SELECT k v, max(s) FROM t); SELECT k, max(s), * FROM t;
-- @ order by alias details
CREATE TABLE t(a, b, c); INSERT INTO t VALUES (1, 'b', 3), (2, 'a', 2), (3, 'C', 1); SELECT a AS x, -c AS a FROM t ORDER BY a; SELECT a AS x, -c AS a FROM t ORDER BY a COLLATE NOCASE; SELECT a AS x, -c AS a FROM t ORDER BY (a); SELECT a AS x, -c AS a FROM t ORDER BY a + 0; SELECT upper(b) AS b FROM t ORDER BY lower(b) DESC; SELECT b AS q FROM t ORDER BY lower(q); SELECT max(a) AS a FROM t GROUP BY b ORDER BY a * -1; SELECT a, b AS a FROM t ORDER BY a; SELECT -a AS a FROM t WHERE a > 1 GROUP BY a HAVING a > 1 ORDER BY abs(a); SELECT count(*) AS c FROM t GROUP BY c ORDER BY c; SELECT x.a AS c FROM t x ORDER BY c || ''; SELECT a AS b FROM (SELECT a, b FROM t) ORDER BY b || ''; SELECT a AS b FROM t UNION SELECT c FROM t ORDER BY b; WITH w AS (SELECT a, b FROM t) SELECT a AS b FROM w ORDER BY lower(b); SELECT a AS b, (SELECT b) FROM t ORDER BY length(b), a; SELECT a AS rowid FROM t ORDER BY rowid + 0 DESC; SELECT substr(b,1,1) AS b, count(*) FROM t GROUP BY b ORDER BY lower(b);
-- @ in table
CREATE TABLE t(a); INSERT INTO t VALUES (1), (2); CREATE TABLE u(b); INSERT INTO u VALUES (2), (3); CREATE VIEW v AS SELECT b + 1 AS c FROM u; SELECT a IN u, a NOT IN u, a IN v FROM t; SELECT 2 IN json_each('[1,2]'); CREATE TABLE two(x, y); SELECT 1 IN two; SELECT (1, 2) IN two; CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.a IN u BEGIN DELETE FROM u WHERE b IN t; END; INSERT INTO t VALUES (3); SELECT * FROM u; SELECT 1 IN nope;
-- @ unaliased
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 2), (1, 3); SELECT * FROM (SELECT a, count(*), sum(b) OVER (), max(b) FROM t GROUP BY a); CREATE TABLE n AS SELECT count(*), (SELECT 5), a+1 FROM t; PRAGMA table_info(n); SELECT "count(*)" FROM (SELECT count(*) FROM t); SELECT "a+1" FROM (SELECT a+1 FROM t); INSERT INTO t SELECT (SELECT 7), (SELECT 8); SELECT (SELECT a) FROM t GROUP BY 1 ORDER BY 1; SELECT (SELECT 1) UNION SELECT (SELECT 2) ORDER BY 1; SELECT DISTINCT (SELECT max(a) FROM t) FROM t; SELECT (SELECT max(b) FROM t u WHERE u.a = t.a) AS m, (SELECT 2) FROM t ORDER BY m;

-- @ names of a result in its conditions and in queries within them
CREATE TABLE t(a INTEGER, b INTEGER);
CREATE TABLE u(x INTEGER, b INTEGER);
INSERT INTO t VALUES (1, 2), (3, 4), (5, 6);
INSERT INTO u VALUES (4, 1), (8, 2);
SELECT a, a + b AS total FROM t WHERE EXISTS (SELECT 1 FROM u WHERE x < total) ORDER BY a;
SELECT a, b + 1 AS next FROM t WHERE next IN (SELECT next FROM u WHERE x > next) ORDER BY a;
SELECT a AS x FROM t WHERE x IN (SELECT x FROM u WHERE b < 3) ORDER BY (SELECT -x);
SELECT b, a + 1 AS next, min(a) AS least FROM t WHERE next > 2 GROUP BY b ORDER BY b;
SELECT b, a + 1 AS next, max(a) AS most FROM t WHERE next > 2;
SELECT a AS c, count(*) FROM t GROUP BY (SELECT c) ORDER BY 1;

-- @ having with queries about the group
CREATE TABLE t(a INTEGER, b TEXT);
CREATE TABLE u(c INTEGER);
INSERT INTO t VALUES (1, 'x'), (1, 'y'), (2, 'z'), (3, NULL);
INSERT INTO u VALUES (1), (3);
SELECT count(*) FROM t GROUP BY a HAVING a IN (SELECT c FROM u);
SELECT max(b) FROM t GROUP BY a HAVING EXISTS (SELECT 1 FROM u WHERE c = a + 1);
SELECT count(b), (SELECT max(c) FROM u WHERE c <= a) AS m FROM t GROUP BY a HAVING m = a ORDER BY 1;
SELECT * FROM t GROUP BY a, b HAVING a NOT IN (SELECT c FROM u);
-- @ columns of subqueries are called as they were written, those of views as in the table
CREATE TABLE "Par"("Id" INTEGER PRIMARY KEY, "Uu" TEXT, lo); INSERT INTO par VALUES (1, 'a', 2); CREATE VIEW v AS SELECT id, uu, LO FROM par; SELECT * FROM (SELECT id, par.UU, LO FROM par); SELECT * FROM (SELECT rowid, OID, (lo), uu COLLATE nocase FROM par); WITH c AS (SELECT id, uu FROM par) SELECT * FROM c; WITH c(Aa, BB) AS (SELECT id, uu FROM par) SELECT * FROM c; SELECT s.* FROM (SELECT ID, 1 FROM v) AS s; SELECT * FROM v; SELECT * FROM (SELECT * FROM par); SELECT * FROM (SELECT id, uu FROM par UNION ALL SELECT LO, id FROM par);
-- @ a view in a join is built anew for each run of a trigger
CREATE TABLE item(id INTEGER PRIMARY KEY, kind INT);
CREATE TABLE seen(id, n);
CREATE VIEW counted AS SELECT kind, count(*) AS n FROM item GROUP BY kind;
CREATE TRIGGER noted AFTER INSERT ON item BEGIN INSERT INTO seen SELECT i.id, c.n FROM item AS i LEFT JOIN counted AS c ON c.kind = i.kind WHERE i.id > 1; END;
INSERT INTO item(kind) VALUES (1), (1), (2), (1);
SELECT * FROM seen ORDER BY 1, 2;
DROP TRIGGER noted;
INSERT INTO item(kind) SELECT c.n FROM item AS i LEFT JOIN counted AS c ON c.kind = i.kind WHERE i.id > 1;
SELECT * FROM item ORDER BY id;
CREATE TABLE copied AS SELECT i.id, c.kind, c.n FROM item AS i LEFT JOIN counted AS c ON c.kind = i.kind WHERE i.id > 1;
SELECT name, type FROM pragma_table_info('copied');
SELECT * FROM copied ORDER BY id;
SELECT i.id, c.n FROM item AS i LEFT JOIN counted AS c ON c.kind = i.kind WHERE i.id > 5 UNION SELECT c.n, d.n FROM counted AS c JOIN counted AS d ON d.n = c.kind ORDER BY 1, 2;
-- @ texts of a union compare as those of its first part
CREATE TABLE plain(name TEXT UNIQUE);
CREATE TABLE loose(name TEXT COLLATE NOCASE UNIQUE);
INSERT INTO plain VALUES ('a'), ('A'), ('b');
INSERT INTO loose VALUES ('A'), ('B');
SELECT name FROM (SELECT name FROM plain UNION ALL SELECT name FROM loose) WHERE name = 'a';
SELECT name FROM (SELECT name FROM plain UNION ALL SELECT name FROM loose) WHERE name < 'a';
SELECT name FROM (SELECT name FROM loose UNION ALL SELECT name FROM plain) WHERE name IN ('a', 'c');
-- @ a view is asked for values that are worked out
CREATE TABLE t(id INTEGER PRIMARY KEY, n INT, s TEXT, r REAL, b, c TEXT COLLATE NOCASE);
CREATE INDEX t_n ON t(n); CREATE INDEX t_s ON t(s); CREATE INDEX t_r ON t(r); CREATE INDEX t_b ON t(b);
INSERT INTO t VALUES (1, 1, '1', 1, 1, 'a'), (2, 2, '2.0', 2, '2', 'A'), (3, 'a', 'a', 2.5, 1.0, 'b'), (4, NULL, 'A', 'a', x'61', NULL), (5, 1, '1.0', 1, 'a', '1');
CREATE TABLE given(k INTEGER PRIMARY KEY, v);
INSERT INTO given VALUES (1, 1), (2, '1'), (3, 1.0), (4, '2'), (5, 2.0), (6, 'a'), (7, 'A'), (8, x'61'), (9, NULL), (10, '2.5');
CREATE VIEW last AS SELECT k, max(v) AS v, max(v COLLATE NOCASE) AS w FROM given GROUP BY k;
CREATE VIEW joined AS SELECT t.*, u.id AS other FROM t JOIN t AS u ON u.id = t.id;
CREATE VIEW counted AS SELECT s, count(*) AS rows FROM t GROUP BY s;
SELECT k, other FROM last LEFT JOIN joined AS j ON j.id = last.v ORDER BY 1, 2;
SELECT k, other FROM last LEFT JOIN joined AS j ON j.n = last.v ORDER BY 1, 2;
SELECT k, other FROM last LEFT JOIN joined AS j ON j.s = last.v ORDER BY 1, 2;
SELECT k, other FROM last LEFT JOIN joined AS j ON last.v = j.r ORDER BY 1, 2;
SELECT k, other FROM last LEFT JOIN joined AS j ON j.b = last.v ORDER BY 1, 2;
SELECT k, other FROM last LEFT JOIN joined AS j ON last.w = j.s ORDER BY 1, 2;
SELECT k, rows FROM last LEFT JOIN counted AS c ON c.s = last.v WHERE k IN (1, 2, 3, 5, 7) ORDER BY 1, 2;
SELECT k, rows FROM last JOIN counted AS c ON c.s = last.v WHERE k = 3;
