-- @ EXISTS of a compound query
CREATE TABLE owner(who); CREATE TABLE guest(who); INSERT INTO guest VALUES (1), (2); INSERT INTO owner VALUES (2), (3);
SELECT EXISTS (SELECT 1 FROM owner WHERE who = 1 UNION ALL SELECT 1 FROM guest WHERE who = 1);
SELECT EXISTS (SELECT who FROM owner EXCEPT SELECT who FROM guest) AS a, NOT EXISTS (SELECT who, who FROM owner INTERSECT SELECT 7, 7) AS b;
SELECT who FROM guest AS g WHERE NOT EXISTS (SELECT g.who EXCEPT SELECT who FROM owner);
SELECT who FROM guest AS g WHERE EXISTS (SELECT 1 FROM owner WHERE who = g.who UNION SELECT 1 WHERE g.who > 5);
SELECT EXISTS (SELECT 1 UNION SELECT 1 LIMIT 1 OFFSET 1) AS a, EXISTS (SELECT 1 UNION ALL SELECT 1 LIMIT 1 OFFSET 1) AS b, EXISTS (VALUES (1) UNION SELECT 2 LIMIT 0) AS c;
SELECT EXISTS (SELECT 1 UNION SELECT 1, 2);
-- @ one value of a compound query
CREATE TABLE a(at); CREATE TABLE b(at); INSERT INTO a VALUES (3), (9); INSERT INTO b VALUES (8);
SELECT (SELECT at FROM a UNION SELECT at FROM b ORDER BY 1 DESC LIMIT 1);
SELECT (SELECT at FROM a UNION SELECT at FROM b) AS least, (SELECT at FROM b UNION ALL SELECT at FROM a) AS first, (SELECT at FROM b INTERSECT SELECT at FROM a) AS none;
SELECT at, (SELECT at FROM b WHERE b.at > a.at UNION ALL SELECT -a.at) AS next FROM a ORDER BY (SELECT -a.at UNION SELECT 0);
SELECT a.at, b.at FROM a LEFT JOIN b ON b.at = (SELECT a.at - 1 UNION SELECT 50);
SELECT count(*) FROM a GROUP BY (SELECT a.at % 3 UNION SELECT 5) HAVING (SELECT 1 UNION SELECT 2);
SELECT (SELECT (SELECT a.at UNION SELECT 5 ORDER BY 1) UNION ALL SELECT 0) AS nested FROM a LIMIT (SELECT 2 UNION SELECT 3);
WITH w AS MATERIALIZED (SELECT at FROM b) SELECT (SELECT at FROM w UNION SELECT a.at ORDER BY 1) AS v, (WITH x AS (SELECT a.at AS k) SELECT k FROM x EXCEPT SELECT 3) AS k FROM a;
SELECT (SELECT 1 UNION ALL SELECT abs(-9223372036854775807 - 1)) AS stops;
SELECT (SELECT 2, 2 UNION SELECT 1, 1 ORDER BY 2) = (1, 1) AS same, (8, 0) < (SELECT at, at FROM b UNION ALL SELECT 0, 0) AS less;
SELECT (SELECT 1, 2 UNION SELECT 3, 4);
CREATE VIEW v AS SELECT at, (SELECT max(at) FROM b UNION ALL SELECT 0) AS top FROM a WHERE EXISTS (SELECT 1 UNION SELECT 2); SELECT * FROM v WHERE top > at;
-- @ a compound subquery has the affinity of its last arm, and converts no value
CREATE TABLE t(n INT, s TEXT, r REAL, x); INSERT INTO t VALUES (7, '7', 7, 7);
SELECT (SELECT n FROM t UNION ALL SELECT 1) = '7' AS a, (SELECT 7 UNION ALL SELECT n FROM t) = '7' AS b, (SELECT abs(7) UNION ALL SELECT n FROM t) = '7' AS c;
SELECT (SELECT s FROM t UNION ALL SELECT 'z') = 7 AS a, (SELECT n FROM t UNION ALL SELECT s FROM t) = '7' AS b, (SELECT s FROM t UNION ALL SELECT n FROM t) = 7 AS c;
SELECT (SELECT 7 UNION ALL SELECT x FROM t) = s AS a, (SELECT x FROM t UNION ALL SELECT 1) = s AS b, (SELECT rowid FROM t UNION SELECT 5 ORDER BY 1) = '1' AS c FROM t;
SELECT (SELECT r FROM t WHERE 0 UNION ALL SELECT 3) AS a, (SELECT '08' UNION ALL SELECT n FROM t) AS b, (SELECT n + 1 FROM t UNION ALL SELECT s FROM t) AS c;
-- @ compound subqueries in changes and triggers
CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); CREATE TABLE log(x); INSERT INTO t VALUES (1, 5, 0), (2, 50, 0), (3, 7, 0);
CREATE TRIGGER g AFTER UPDATE ON t WHEN EXISTS (SELECT 1 WHERE NEW.id = 1 UNION SELECT 1 WHERE OLD.id = 2) BEGIN INSERT INTO log VALUES ((SELECT OLD.a UNION SELECT 6 ORDER BY 1)); END;
UPDATE t SET a = (SELECT t.a UNION SELECT 10 ORDER BY 1 DESC) RETURNING id, (SELECT t.a UNION SELECT 20 ORDER BY 1) AS least; SELECT * FROM log;
UPDATE t SET (a, b) = (SELECT x, x FROM log WHERE x = t.id + 4 UNION ALL SELECT -1, -2);
DELETE FROM t WHERE NOT EXISTS (SELECT t.a INTERSECT SELECT x FROM log); SELECT * FROM t;
INSERT INTO t VALUES (9, (SELECT 1 UNION SELECT 2), EXISTS (SELECT 1 EXCEPT SELECT 1)); SELECT * FROM t;
-- @ the LIMIT of a compound query is an expression
CREATE TABLE t(id INTEGER PRIMARY KEY, a INT); INSERT INTO t VALUES (1, 30), (2, 10), (3, 20);
SELECT a FROM t UNION ALL SELECT a FROM t LIMIT (SELECT 1);
SELECT a, a, t.id, a + 1 FROM t UNION SELECT 1, 2, 3, 4 ORDER BY a DESC LIMIT 1 + (SELECT min(id) FROM t) OFFSET EXISTS (SELECT 1 FROM t);
WITH page AS MATERIALIZED (SELECT 2 AS size) SELECT a FROM t UNION SELECT size FROM page ORDER BY 1 LIMIT (SELECT size FROM page);
SELECT a FROM t UNION SELECT 0 LIMIT 0x2 OFFSET 0x1; SELECT * FROM (SELECT a FROM t EXCEPT SELECT 10 LIMIT (SELECT 1)) WHERE a = '20';
SELECT id FROM t WHERE a IN (SELECT a FROM t UNION SELECT 0 LIMIT (SELECT 2)); SELECT (SELECT 1 UNION SELECT 2 LIMIT 1 OFFSET (SELECT 1)) AS second;
WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT (SELECT count(*) FROM t) OFFSET (SELECT 1)) SELECT i FROM c;
WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT (SELECT 2)) DELETE FROM t WHERE id IN c; SELECT * FROM t;
SELECT 1 UNION SELECT 2 LIMIT (SELECT NULL);
-- @ UNION and EXCEPT after IN
CREATE TABLE t(n INT, s TEXT); INSERT INTO t VALUES (1, '1'), (2, '2'), (3, '3');
SELECT n FROM t WHERE n IN (SELECT 1 UNION SELECT 2 LIMIT 1); SELECT n FROM t WHERE n NOT IN (SELECT n FROM t EXCEPT SELECT 2 LIMIT 1 OFFSET 1);
SELECT n FROM t WHERE n IN (SELECT 2 UNION SELECT 1 UNION ALL SELECT 3 LIMIT 2 OFFSET 1); SELECT n FROM t WHERE (n, s) IN (SELECT 3, '3' UNION SELECT 1, '1' UNION SELECT 1, '0' UNION SELECT 2, '2' LIMIT 2);
SELECT n FROM t WHERE n IN (SELECT '1' EXCEPT SELECT 5); SELECT n FROM t WHERE s IN (SELECT 1 EXCEPT SELECT 5 UNION ALL SELECT 3);
SELECT n FROM t WHERE n IN (SELECT '1' UNION SELECT 2 EXCEPT SELECT 1); SELECT n FROM t WHERE n IN (SELECT n FROM t EXCEPT SELECT s FROM t);
-- @ a REAL column of a compound query
CREATE TABLE sale(price REAL, units INT); INSERT INTO sale VALUES (2.5, 3), (4, 'many');
CREATE VIEW amount AS SELECT price AS v, 'price' AS kind FROM sale UNION ALL SELECT units, 'units' FROM sale UNION ALL SELECT 1, 'fee';
SELECT v, v / 2, kind FROM amount; SELECT kind FROM amount WHERE v = 3; SELECT sum(v) FROM amount WHERE kind = 'fee';
WITH c(v) AS (SELECT price FROM sale UNION SELECT 1) SELECT v FROM c ORDER BY v; SELECT * FROM (SELECT * FROM sale UNION SELECT 1, 1 ORDER BY price LIMIT 2);
CREATE VIEW listed AS SELECT rowid AS id, price AS v FROM sale UNION ALL SELECT rowid, units FROM sale; SELECT l.v FROM sale AS s JOIN listed AS l ON l.id = s.rowid;
SELECT l.v FROM sale AS s JOIN (SELECT rowid AS id, price AS v FROM sale UNION ALL SELECT rowid, units + 1 FROM sale) AS l ON l.id = s.rowid;
SELECT s.units, a.v FROM sale AS s JOIN amount AS a ON a.v = s.units; SELECT price FROM sale UNION ALL SELECT 1;
-- @ a column that is a scalar subquery keeps its affinity
CREATE TABLE t(n INT, s TEXT); INSERT INTO t VALUES (7, '8');
CREATE VIEW v AS SELECT DISTINCT (SELECT n FROM t) AS n, (SELECT s FROM t AS i WHERE i.n = t.n) AS s, (SELECT max(n) FROM t) AS m FROM t;
SELECT n = '7' AS a, s = 8 AS b, m = '7' AS c FROM v; SELECT (SELECT (SELECT n FROM t)) = '7' AS a, '7' IN (SELECT (SELECT n FROM t)) AS b;
CREATE TABLE copied AS SELECT (SELECT n FROM t) AS n, (SELECT s FROM t) AS s; SELECT name, type FROM pragma_table_info('copied');
-- @ a sorted subquery as an arm of UNION ALL
CREATE TABLE news(id, at); INSERT INTO news VALUES (1, 10), (2, 30), (3, 20);
SELECT 0, 99 UNION ALL SELECT * FROM (SELECT id, at FROM news ORDER BY at DESC) LIMIT 2;
CREATE VIEW feed AS SELECT * FROM (SELECT * FROM news WHERE id > 1 ORDER BY at) UNION ALL SELECT * FROM (SELECT * FROM news ORDER BY at DESC);
SELECT * FROM feed LIMIT 1; SELECT * FROM feed LIMIT 1 OFFSET 2; SELECT group_concat(id) FROM feed WHERE at > 10;
-- @ a column of the enclosing query on the right of a LEFT JOIN that finds nothing
CREATE TABLE one(x); INSERT INTO one VALUES (1);
SELECT (SELECT s.v FROM one AS a LEFT JOIN (SELECT o.x AS v FROM one AS b LIMIT 5) AS s ON s.v = 9) AS v FROM one AS o;
SELECT (SELECT count(s.v) FROM one AS a LEFT JOIN (SELECT o.x + 0 AS v FROM one AS b) AS s ON s.v = 9) AS v FROM one AS o;
-- @ IS with a column that is TRUE
CREATE TABLE t(n); INSERT INTO t VALUES (7), (1);
SELECT n IS flag FROM (SELECT n, TRUE AS flag FROM t);
CREATE VIEW v AS SELECT n, (TRUE) AS yes, FALSE AS no FROM t; SELECT n IS NOT yes, 'x' IS no, n IS TRUE FROM v; SELECT n FROM v WHERE n IS yes;
SELECT * FROM (SELECT DISTINCT TRUE AS f FROM t) WHERE 7 IS NOT f; SELECT * FROM (SELECT 1 AS f FROM t UNION ALL SELECT TRUE FROM t) WHERE 7 IS NOT f;
-- @ columns named TRUE and FALSE
CREATE TABLE quiz(id, "true", "false"); INSERT INTO quiz VALUES (1, 5, 9), (2, 0, 8);
SELECT id, true + 1 AS t FROM quiz ORDER BY false; SELECT id FROM quiz WHERE true; SELECT (SELECT false) AS f, 5 IS true AS same FROM quiz;
UPDATE quiz SET id = false WHERE NOT true; SELECT id FROM quiz; SELECT true AS t, false AS f;
-- @ terms of ORDER BY and GROUP BY that refer to result columns
CREATE TABLE t(id INTEGER PRIMARY KEY, n INT); CREATE TABLE u(id INTEGER PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 20), (2, 10), (3, 30); INSERT INTO u VALUES (1, 3), (2, 2), (3, 1);
SELECT u.* FROM t JOIN u ON u.id = t.id ORDER BY n; SELECT * FROM t JOIN u ON u.id = t.id ORDER BY n DESC LIMIT 2; SELECT * FROM t JOIN u USING (id) ORDER BY n COLLATE NOCASE;
SELECT *, -n AS n FROM t ORDER BY n; SELECT -n AS n, * FROM t ORDER BY n; SELECT * FROM (SELECT n FROM t), u WHERE id = 1 ORDER BY n;
SELECT -n AS n FROM t ORDER BY (n); SELECT -n AS n FROM t ORDER BY ((n) COLLATE NOCASE) DESC;
SELECT n FROM t ORDER BY 0x1; SELECT n FROM t ORDER BY - -1; SELECT n FROM t ORDER BY +(1) DESC; SELECT n > 10, count(*) FROM t GROUP BY 0x01; SELECT n FROM t ORDER BY 0x2; SELECT n FROM t ORDER BY -(1);
SELECT n AS k FROM t UNION SELECT n FROM u ORDER BY (k) DESC; SELECT n FROM t UNION SELECT n FROM u ORDER BY +1 DESC;
SELECT count(*) FROM t UNION ALL SELECT id FROM u ORDER BY rowid; SELECT * FROM t UNION ALL SELECT 0, 0 ORDER BY t.oid DESC;
SELECT 3 AS n FROM t, u ORDER BY +n; SELECT t.n FROM t, u ORDER BY n;
-- @ an empty IN list as a term of ORDER BY and GROUP BY
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 9), (2, 8);
SELECT a FROM t ORDER BY a IN (), b; SELECT a FROM t ORDER BY (a NOT IN ( )) ASC, b; SELECT count(*) FROM t GROUP BY b NOT IN ();
SELECT * FROM (SELECT a, a IN () AS no FROM t ORDER BY (SELECT 1) NOT IN (), b LIMIT 1);
-- @ aggregates and window functions in VALUES
VALUES (count(*), max(4)); SELECT * FROM (VALUES (1, 2), (row_number() OVER (), 5), (3, 4));
CREATE TABLE t(a); INSERT INTO t VALUES (7), (rank() OVER ()); SELECT * FROM t; INSERT INTO t VALUES (count(*));
-- @ the rowid of an enclosing query
CREATE TABLE t(a); INSERT INTO t VALUES (7), (8); SELECT (SELECT rowid) AS r, (SELECT (SELECT oid + 1)) AS next FROM t;
SELECT (SELECT max(rowid) FROM t AS i) AS r FROM t; DELETE FROM t WHERE (SELECT _rowid_) = 1; SELECT * FROM t;
-- @ an unused common table expression names its own view
CREATE TABLE t(a); INSERT INTO t VALUES (4);
CREATE VIEW v AS WITH unused AS (SELECT * FROM v), also AS (SELECT * FROM unused), used AS (SELECT a FROM t) SELECT a FROM used; SELECT * FROM v;
CREATE VIEW w AS WITH c AS (WITH d AS (SELECT * FROM w) SELECT a FROM t) SELECT a FROM c; SELECT * FROM w;
CREATE VIEW circle AS WITH c AS (SELECT * FROM circle) SELECT * FROM c; SELECT * FROM circle;
-- @ a common table expression uses a column of the query around its use
CREATE TABLE t(n, m); INSERT INTO t VALUES (1, 0), (3, 0);
WITH twice AS (SELECT t.n * 2 AS v) SELECT (SELECT v FROM twice) AS v FROM t;
WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < t.n), total AS (SELECT sum(i) AS s FROM c) SELECT n FROM t WHERE 6 IN (SELECT s FROM total);
WITH c AS (SELECT i.n + 1 AS v) SELECT (SELECT sum((SELECT v FROM c)) FROM t AS i) AS v;
WITH c AS (SELECT t.n + 1 AS v) UPDATE t SET m = (SELECT v FROM c); SELECT * FROM t;
WITH c AS (SELECT t.n AS v) SELECT * FROM t, c; WITH c AS (SELECT other.n AS v) SELECT (SELECT v FROM c) FROM t;
-- @ common table expressions in LIMIT, in arguments and in UPDATE FROM
CREATE TABLE t(id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (1, 0), (2, 0);
WITH c AS MATERIALIZED (SELECT 1 AS k) SELECT id FROM t LIMIT (SELECT k FROM c) OFFSET (SELECT k FROM c);
WITH c AS (SELECT '[4, 5]' AS list) SELECT value FROM json_each((SELECT list FROM c));
WITH c AS (SELECT '[6]' AS list) UPDATE t SET n = value FROM json_each((SELECT list FROM c)) WHERE t.id = 1;
WITH c AS (SELECT 2 AS k) UPDATE t SET n = 7 FROM t AS a JOIN t AS b ON b.id IN (SELECT k FROM c) AND a.id = b.id WHERE t.id = a.id; SELECT * FROM t;
-- @ the column list of a view does not change the meaning of its query
CREATE TABLE a(id, n); CREATE TABLE b(id, m); INSERT INTO a VALUES (1, 20), (2, 10); INSERT INTO b VALUES (3, 5);
CREATE VIEW swapped(id, n) AS SELECT n, id FROM a ORDER BY id DESC; SELECT * FROM swapped LIMIT 1;
CREATE VIEW twins(p, q) AS SELECT id AS k, n AS k FROM a UNION SELECT 0, 99 ORDER BY k DESC; SELECT * FROM twins LIMIT 1;
CREATE VIEW starred(p, q) AS SELECT * FROM (SELECT id, n AS id FROM a); SELECT * FROM starred;
CREATE VIEW merged(k, x, y) AS SELECT * FROM a FULL JOIN b USING (id); SELECT k FROM merged;
WITH c(id, n) AS (SELECT n, id FROM a UNION SELECT 0, 0 ORDER BY id DESC LIMIT 1) SELECT * FROM c, (SELECT m FROM b);
-- @ clauses that a view does not take
CREATE TABLE t(a); CREATE INDEX i ON t(a); CREATE VIEW v AS SELECT a FROM t;
SELECT * FROM v INDEXED BY i; SELECT * FROM v NOT INDEXED; SELECT * FROM v(1);
CREATE VIEW w(a DESC) AS SELECT 1; CREATE VIEW w(a COLLATE NOCASE) AS SELECT 1;
-- @ the columns of a view
CREATE VIEW early AS SELECT * FROM event; CREATE TABLE event(at DATETIME NOT NULL, title VARCHAR(20) DEFAULT 'x'); PRAGMA table_info(early);
ALTER TABLE event ADD COLUMN size double; PRAGMA table_xinfo(early);
CREATE VIEW computed AS SELECT rowid, at, at, (SELECT title FROM event) AS first, size+1, max(size) FROM event; PRAGMA table_info(computed);
CREATE VIEW both AS SELECT at, title FROM early UNION SELECT at, title FROM event; PRAGMA table_info(both);
CREATE VIEW listed AS VALUES (1, 'a'); PRAGMA table_info(listed);
-- @ a result alias in ON
CREATE TABLE a(n); CREATE TABLE b(m); INSERT INTO a VALUES (1); INSERT INTO b VALUES (2); SELECT n + 1 AS following, m FROM a JOIN b ON m = following;
-- @ a common table expression has the name of an outer table
CREATE TABLE t(a); INSERT INTO t VALUES (7), (8);
SELECT (WITH t AS (SELECT 1 AS b) SELECT a + t.b FROM t) AS v FROM t;
WITH c(n) AS (SELECT 2) SELECT (WITH c AS MATERIALIZED (WITH c AS (SELECT n AS m) SELECT m + n AS m FROM c) SELECT m + c.n FROM c) AS v FROM c;
SELECT (WITH RECURSIVE t(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM t WHERE i < a) SELECT sum(i) + (SELECT count(*) FROM main.t) FROM t) AS v FROM t;
WITH c AS MATERIALIZED (SELECT a FROM t) SELECT c.a, t.a FROM c JOIN t ON t.a IN (SELECT i.a FROM c AS i WHERE i.a > c.a);
-- @ NEW and OLD name the columns of a subquery
CREATE TABLE t(a, b); CREATE TABLE log(x, y); INSERT INTO t VALUES (1, 2);
CREATE TRIGGER g AFTER UPDATE ON t BEGIN INSERT INTO log SELECT a, s.b FROM (SELECT NEW.a, OLD.b) AS s; INSERT INTO log WITH c AS (SELECT OLD.a) SELECT a, 0 FROM c; END;
UPDATE t SET a = 5, b = 6; SELECT * FROM log;
-- @ a number in the result does not become the position of a column
CREATE TABLE t(id, s); INSERT INTO t VALUES (1, 'B'), (2, 'c'), (3, 'a');
SELECT id, s FROM (SELECT 2 AS k, id, s FROM t ORDER BY 1, id DESC) LIMIT 2; SELECT id, s FROM (SELECT s, id FROM t ORDER BY 1 COLLATE NOCASE) LIMIT 1;
SELECT 2 AS k, max(id) FROM (SELECT * FROM t) GROUP BY k; SELECT 2 AS k, id FROM (SELECT * FROM t) ORDER BY k COLLATE NOCASE DESC, id; SELECT 2 AS k, id FROM (SELECT * FROM t) ORDER BY +k DESC, id;
SELECT s, 0 AS k, -1 AS m, count(*) FROM t GROUP BY s, k, (m) ORDER BY k, -m DESC, s; SELECT 2 AS id, count(*) FROM t GROUP BY id; SELECT 2 AS s, id FROM t ORDER BY s DESC, id;
SELECT 2, max(id), s FROM t GROUP BY 1; SELECT 2, count(*) FROM t GROUP BY 1 HAVING (SELECT 1);
SELECT (SELECT count(*) FROM (SELECT o.id AS k FROM t) GROUP BY k) AS n FROM t AS o;
-- @ compound subqueries in DO UPDATE
CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, b); INSERT INTO t VALUES (9, 2, 0);
INSERT INTO t VALUES (9, 0, 0) ON CONFLICT (id) DO UPDATE SET a = 1 + (SELECT excluded.a UNION SELECT 4), b = EXISTS (SELECT t.a UNION SELECT 1); SELECT * FROM t;
WITH c AS (SELECT 8 AS k) INSERT INTO t VALUES (9, 0, 0) ON CONFLICT (id) DO UPDATE SET b = (SELECT k + (SELECT a FROM c UNION ALL SELECT 0) FROM c) WHERE NOT EXISTS (SELECT a EXCEPT SELECT 1); SELECT * FROM t;
-- @ the LIMIT of a UNION ALL counts aggregates and VALUES
CREATE TABLE t(a); INSERT INTO t VALUES (7), (8), (9);
SELECT count(*) FROM t UNION ALL SELECT a FROM t LIMIT 2; SELECT sum(a), sum(a) FROM t UNION ALL SELECT a, 0 FROM t LIMIT 2 OFFSET 2;
SELECT a FROM t UNION SELECT 7 UNION ALL SELECT max(a) + 1 FROM t HAVING count(*) > 1 UNION ALL SELECT 0 LIMIT 1 OFFSET 3;
SELECT * FROM (SELECT 1 AS v UNION ALL VALUES (2), (3) UNION ALL SELECT 4 LIMIT 2 OFFSET 2); SELECT 4 IN (SELECT count(*) FROM t UNION ALL SELECT 4 LIMIT 1) AS found;
SELECT * FROM (SELECT count(*) AS n FROM t UNION ALL SELECT a FROM t) LIMIT 1;
WITH RECURSIVE c(i) AS (SELECT min(a) FROM t UNION ALL SELECT (SELECT min(a) FROM t WHERE a > i) FROM c LIMIT 3) SELECT i FROM c;
-- @ an aggregate of a subquery's column that is a constant or an outer column
CREATE TABLE t(n); INSERT INTO t VALUES (1), (5);
SELECT (SELECT sum(v) FROM (SELECT o.n AS v FROM t)) AS s FROM t AS o; SELECT (SELECT sum(o.n * w) FROM (SELECT 2 AS w FROM t)) AS s FROM t AS o;
-- @ a column that a FULL JOIN merges
CREATE TABLE a(id, x); CREATE TABLE b(id, y); INSERT INTO a VALUES (1, 10); INSERT INTO b VALUES (1, 5), (2, 6);
SELECT max(y), * FROM a FULL JOIN b USING (id); SELECT y AS id FROM a FULL JOIN b USING (id) ORDER BY +id DESC;
SELECT id AS id, count(*) FROM a NATURAL RIGHT JOIN b GROUP BY id HAVING id > 1;
SELECT 0, 0 UNION SELECT max(id), y FROM b ORDER BY b.y DESC; SELECT y, id FROM b UNION SELECT x, a.id FROM a ORDER BY a.id DESC, y;
-- @ a string is compared with a numeric subquery, with and without an index
CREATE TABLE account(id INTEGER PRIMARY KEY); CREATE TABLE note(owner TEXT, ref); CREATE TABLE draft(owner TEXT); CREATE INDEX by_owner ON note(owner); CREATE INDEX by_ref ON note(ref);
INSERT INTO account VALUES (10), (11); INSERT INTO note VALUES ('10', '10'), ('010', 10), ('x', 11); INSERT INTO draft SELECT owner FROM note;
SELECT owner FROM note WHERE owner = (SELECT id FROM account); SELECT ref FROM note WHERE ((SELECT * FROM account)) IS ref;
SELECT owner FROM note WHERE owner BETWEEN (SELECT id FROM account) AND (SELECT rowid FROM account); SELECT owner FROM note WHERE (owner, 1) = (SELECT id, 1 FROM account);
SELECT owner FROM note WHERE owner = (SELECT id, id FROM account); SELECT * FROM (SELECT DISTINCT (SELECT id, id FROM account));
SELECT a.id, d.owner FROM account AS a LEFT JOIN draft AS d ON d.owner = (SELECT a.id);
SELECT owner FROM (SELECT owner, (SELECT id FROM account) AS first FROM note) WHERE owner = first;
DELETE FROM note WHERE owner = (SELECT 99 UNION SELECT id FROM account ORDER BY 1); SELECT * FROM note;
-- @ a bare column of a table inside a parenthesized join with an alias
CREATE TABLE a(id, s COLLATE NOCASE, k INT); CREATE TABLE b(id, n); CREATE TABLE c(id, s);
INSERT INTO a VALUES (1, 'x', 1), (2, 'y', 2), (3, 'z', 1); INSERT INTO b VALUES (1, 5), (2, 9), (3, 7); INSERT INTO c VALUES (1, 'p'), (2, 'q'), (3, 'r');
SELECT max(b.n), a.s FROM (a JOIN b USING (id)) AS j; SELECT max(b.n), a.s, c.s FROM c JOIN (a JOIN b USING (id)) AS j ON j.id = c.id;
SELECT max(b.n), (SELECT a.s) AS s, b.id AS id, a.s = 'Y' AS same, a.k = '2' AS two FROM (a JOIN b ON a.id = b.id) AS j;
SELECT a.k, max(b.n), a.s FROM (a JOIN b USING (id)) AS j GROUP BY a.k HAVING a.s > 'X' ORDER BY a.s;
SELECT (SELECT a.s || max(b.n) FROM (a JOIN b USING (id)) AS j) AS s FROM c AS a;
SELECT a.k, (SELECT count(*) FROM c WHERE c.id < sum(a.id)) AS n FROM (a JOIN b USING (id)) AS j GROUP BY a.k;
-- @ an index on a column with a unary plus in an aggregate query
CREATE TABLE t(a, b, n COLLATE NOCASE); CREATE INDEX plus ON t(+a); CREATE INDEX size ON t(abs(a)); CREATE INDEX name ON t(+n); CREATE INDEX next ON t(+(a + 1));
INSERT INTO t VALUES (1, 5, 'a'), (2, 9, 'B'), (3, 1, 'c'), (2, 4, 'b');
SELECT +a, count(*) FROM t WHERE +a > 0 GROUP BY b; SELECT abs(a) FROM t WHERE +a > 0 GROUP BY b; SELECT +(a + 1) FROM t WHERE +(a + 1) > 0 GROUP BY b;
SELECT b FROM t WHERE +a > 0 GROUP BY b HAVING +a > 1 ORDER BY +a DESC, b; SELECT +a, count(*) FROM t GROUP BY +a; SELECT +a, max(b) FROM t WHERE +a > 0;
SELECT +n = 'b' AS same FROM t WHERE +n > '' GROUP BY b; SELECT b FROM t WHERE +n > '' GROUP BY b ORDER BY +n, b;
-- @ the last row after IN determines affinity and collation
CREATE TABLE t(i INT, s TEXT, n COLLATE NOCASE); INSERT INTO t VALUES (1, '2', 'a'), (NULL, NULL, NULL);
SELECT ('1', 0) IN ((i, 0), (7, 0)) AS p, ('7', 0) IN ((7, 0), (i, 0)) AS q, (7, 0) NOT IN (('7', 0), (i, 0)) AS r, (s, 0) IN (('02', 0), (i, 0)) AS u FROM t;
SELECT ('A', 0) IN ((n, 0), (s, 0)) AS p, ('A', 0) IN (('a', 0), (n, 0)) AS q FROM t;
SELECT '1' IN (VALUES (i)) AS p, '1' IN (VALUES (7), (i)) AS q, ('1', 0) IN (VALUES (s, 0), (i, 0)) AS r, '1' IN (VALUES (i), (7)) AS u FROM t;
SELECT i, ('1', '2') IN ((1, max(s)), (i, 0)) AS p FROM t GROUP BY i;
SELECT t.i, u.i FROM t LEFT JOIN t AS u ON ('7', t.i) IN ((7, u.i), (u.i, 0));
CREATE TABLE log(v); CREATE TRIGGER g AFTER UPDATE ON t WHEN (NEW.s, 0) IN ((OLD.s, 0), (OLD.i, 0)) BEGIN INSERT INTO log VALUES (NEW.i); END;
UPDATE t SET n = 'b' WHERE ('7', 0) IN ((7, 0), (i, 0)); SELECT * FROM log;
DELETE FROM t WHERE ('1', 0) IN ((i, 0), (7, 0)); SELECT * FROM t;
-- @ a quoted column named TRUE in definitions
CREATE TABLE t("true" DEFAULT true, x CHECK (x <> "true" AND NOT false), y AS ("true" + 1)); CREATE UNIQUE INDEX i ON t(x) WHERE "true" > 5;
INSERT INTO t VALUES (5, 1), (5, 1), (6, 1); INSERT INTO t VALUES (7, 1); INSERT INTO t VALUES (5, 5); SELECT * FROM t;
ALTER TABLE t ADD COLUMN z DEFAULT false; SELECT * FROM t;
-- @ an unquoted column named TRUE in definitions
-- differs: refused, because existing definitions read the word as the constant
CREATE TABLE t("true", x CHECK (x <> true));
-- @ a correlated common table expression with a name in double quotes
CREATE TABLE t(a); INSERT INTO t VALUES (2), (1);
WITH c AS (SELECT "a" AS v) SELECT (SELECT v FROM c) AS v FROM t; WITH c AS NOT MATERIALIZED (SELECT "a" AS v) SELECT (SELECT v FROM c) AS w, v FROM t, c;
WITH c AS (SELECT "a" + 1 AS v) UPDATE t SET a = (SELECT v FROM c); SELECT * FROM t;
-- @ an empty IN in the ORDER BY of a view that is loaded again
CREATE TABLE t(a, b, c); INSERT INTO t VALUES (1, 9, 0), (2, 8, 0);
CREATE VIEW v AS SELECT a FROM t ORDER BY a NOT IN (), b LIMIT 1; CREATE VIEW w AS SELECT count(*) AS n FROM t GROUP BY a IN ();
SELECT * FROM v; ALTER TABLE t RENAME c TO d; SELECT * FROM v; SELECT * FROM w;
-- @ a column of a subquery is not named TRUE or FALSE
CREATE TABLE q("true", b); INSERT INTO q VALUES (5, 6), (4, 7);
CREATE TABLE c AS SELECT true, 5 AS false, b FROM q; SELECT * FROM c; CREATE TABLE d AS SELECT * FROM q; SELECT * FROM d;
SELECT * FROM (SELECT b, false FROM q); SELECT column1 FROM (SELECT * FROM q); SELECT * FROM (SELECT -b AS "false" FROM q ORDER BY "false" LIMIT 1);
SELECT * FROM (SELECT * FROM (SELECT b, true FROM q UNION SELECT 1, 2)); SELECT true, "true" FROM q;
WITH RECURSIVE r AS (SELECT 1 AS n, true UNION ALL SELECT n + 1, false FROM r WHERE n < 2) SELECT * FROM r; WITH w("false") AS (SELECT 5) SELECT * FROM w;
CREATE VIEW v AS SELECT b, true FROM q; CREATE VIEW u("true") AS SELECT 5; SELECT * FROM v, u; SELECT name FROM pragma_table_info('v');
CREATE TRIGGER g INSTEAD OF DELETE ON v BEGIN DELETE FROM q WHERE b = OLD.b; END; DELETE FROM v WHERE b = 6; SELECT * FROM q;
-- @ a compound row value has the affinities of its last part
CREATE TABLE t(i INT, s TEXT); INSERT INTO t VALUES (1, '2');
SELECT ('1', 0) = (SELECT i, 0 FROM t UNION ALL SELECT s, 0 FROM t) AS p, (2, 0) = (SELECT s, 0 FROM t UNION ALL SELECT i, 0 FROM t) AS q;
SELECT ('1', 0) = (SELECT 1, 0 UNION ALL SELECT i, 0 FROM t) AS p, ((SELECT i, 0 FROM t UNION ALL SELECT 1, 0)) = ('1', 0) AS q;
SELECT (SELECT s, 0 FROM t UNION ALL SELECT i, 0 FROM t) IN (SELECT 2, 0) AS p, (2, 0) BETWEEN (SELECT s, 0 FROM t UNION ALL SELECT i, 0 FROM t) AND (3, 0) AS q;
-- @ collations of a compound query after IN with a subquery in LIMIT
CREATE TABLE t(s TEXT, n COLLATE NOCASE); INSERT INTO t VALUES ('a', 'A');
SELECT 'A' COLLATE NOCASE IN (SELECT s FROM t UNION ALL SELECT n FROM t LIMIT (SELECT 1)) AS p, 'a' IN (SELECT n FROM t UNION ALL SELECT n FROM t LIMIT (SELECT 1)) AS q;
SELECT n IN (SELECT s FROM t UNION ALL SELECT n FROM t LIMIT (SELECT 1)) AS p, s IN (SELECT n FROM t UNION ALL SELECT s FROM t LIMIT (SELECT 1)) AS q FROM t;
-- @ the last part's collation after IN with a subquery in LIMIT
-- differs: refused, because the nested query would have the collation of its first part
SELECT 'A' IN (SELECT 'a' UNION ALL SELECT 'b' COLLATE NOCASE LIMIT (SELECT 1)) AS p;
-- @ the affinity of a scalar subquery before IN
CREATE TABLE a(n INT, s TEXT, c TEXT COLLATE NOCASE); CREATE TABLE b(id INTEGER PRIMARY KEY); INSERT INTO a VALUES (1, '01', 'A'), (2, '2', 'b'); INSERT INTO b VALUES (1);
SELECT (SELECT id FROM b) IN (SELECT s FROM a), (SELECT id FROM b) NOT IN (VALUES ('01')), (SELECT s FROM a WHERE n = 2) IN (SELECT 2), (SELECT id FROM b WHERE 0) IN (SELECT s FROM a);
SELECT n FROM a WHERE (n, (SELECT id FROM b)) IN (SELECT n, s FROM a);
SELECT n FROM a WHERE (SELECT id FROM b WHERE id = n) IN (SELECT s FROM a);
SELECT (SELECT 'a') IN (SELECT c FROM a), (SELECT CAST('a' AS TEXT)) IN (SELECT c FROM a), (SELECT c FROM a WHERE n = 1) IN (SELECT 'a');
SELECT count(*), (SELECT id FROM b) IN (SELECT s FROM a) FROM a GROUP BY n HAVING (SELECT id FROM b) IN (SELECT s FROM a);
DELETE FROM a WHERE (SELECT id FROM b WHERE id = n) IN (SELECT s FROM a) RETURNING n;
