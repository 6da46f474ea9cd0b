-- @ a column in parentheses does not refer to the outer table
CREATE TABLE tag(name TEXT);
CREATE TABLE used(name TEXT);
INSERT INTO tag VALUES ('a'), ('b'), ('c'), ('d');
INSERT INTO used VALUES ('a');
SELECT name FROM tag WHERE name IN (SELECT name FROM (SELECT DISTINCT(name) FROM used));
SELECT name FROM tag WHERE name IN (SELECT name FROM (SELECT name COLLATE NOCASE FROM used));
SELECT name FROM tag NATURAL JOIN (SELECT DISTINCT(name) FROM used);
SELECT name FROM tag JOIN (SELECT ((used.name) COLLATE RTRIM) FROM used) USING (name);
SELECT count(name) AS n FROM (SELECT DISTINCT(name) FROM used);
UPDATE tag SET name = 'b' WHERE name IN (SELECT name FROM (SELECT (name) FROM used UNION SELECT 'x'));
UPDATE tag SET name = 'a' FROM (SELECT (name) FROM tag WHERE name = 'c') AS s WHERE s.name = tag.name;
SELECT * FROM tag ORDER BY 1;
WITH s AS (SELECT DISTINCT(name) FROM used) DELETE FROM tag WHERE name IN (SELECT name FROM s);
SELECT * FROM tag ORDER BY 1;
DELETE FROM tag WHERE name IN (SELECT name FROM (SELECT DISTINCT(name) FROM used));
SELECT * FROM tag ORDER BY 1;

-- @ a rowid has the name that the subquery gives it
CREATE TABLE t(id INTEGER PRIMARY KEY, a);
CREATE TABLE u(a);
INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c');
INSERT INTO u VALUES ('a'), ('b'), ('c');
SELECT a FROM u WHERE _rowid_ IN (SELECT _rowid_ FROM (SELECT _rowid_ FROM u LIMIT 1));
SELECT a FROM u WHERE oid IN (SELECT oid FROM (SELECT (u.oid) FROM u ORDER BY oid DESC LIMIT 1));
SELECT rowid FROM (SELECT t.rowid FROM t, u WHERE t.rowid IN (SELECT rowid FROM u WHERE a = 'b')) LIMIT 1;
WITH old AS (SELECT rowid FROM t LIMIT 1) DELETE FROM t WHERE rowid IN (SELECT rowid FROM old);
SELECT * FROM t;

-- @ naming a column does not change the order of its query
CREATE TABLE t(a TEXT);
CREATE TABLE u(b TEXT);
INSERT INTO t VALUES ('a'), ('B');
INSERT INTO u VALUES ('z');
SELECT a FROM (SELECT a COLLATE NOCASE FROM t ORDER BY a LIMIT 1);
SELECT a FROM (SELECT a COLLATE NOCASE FROM (SELECT a FROM t) ORDER BY (a) LIMIT 1);
SELECT a FROM (SELECT a COLLATE NOCASE, count(*) OVER () FROM t ORDER BY a LIMIT 1);
SELECT a FROM (SELECT (a), -unicode(a) AS a FROM t ORDER BY a LIMIT 1);
SELECT (SELECT a FROM (SELECT a COLLATE NOCASE FROM u WHERE a = 'b')) AS x FROM t;

-- @ subqueries inside views and triggers
CREATE TABLE tag(name TEXT);
CREATE TABLE used(name TEXT);
CREATE TABLE log(name);
INSERT INTO tag VALUES ('a'), ('b'), ('c');
INSERT INTO used VALUES ('a');
CREATE VIEW v AS SELECT name FROM tag WHERE name IN (SELECT name FROM (SELECT DISTINCT(name) FROM used));
CREATE VIEW hinted AS SELECT likely(name) FROM used;
SELECT * FROM v;
SELECT name FROM tag WHERE name IN (SELECT name FROM hinted);
CREATE TRIGGER g AFTER INSERT ON used BEGIN DELETE FROM tag WHERE name IN (SELECT name FROM (SELECT (NEW.name))); INSERT INTO log SELECT name FROM (SELECT NEW.name COLLATE NOCASE); END;
INSERT INTO used VALUES ('b');
SELECT * FROM tag;
SELECT * FROM log;

-- @ names and types of a result
CREATE TABLE t(Id INTEGER PRIMARY KEY, At DATETIME, ok BOOLEAN);
INSERT INTO t VALUES (1, 0, 1);
SELECT DISTINCT(at), ((t.OK)), oid, +ok FROM t;
SELECT * FROM (SELECT (AT), ok COLLATE NOCASE, oid, likely(ok), count(*) AS n FROM t);
SELECT at, ok, count(*) OVER () AS n FROM t;
SELECT (at) AS d, (SELECT ok FROM t) AS e FROM t;
SELECT * FROM (SELECT at FROM t UNION ALL SELECT ok FROM t);
SELECT at FROM t UNION ALL SELECT ok FROM t;
WITH early AS (SELECT * FROM late), late(P, p) AS (SELECT at, ok FROM t) SELECT * FROM early;
SELECT * FROM (SELECT 1 AS a, 2 AS a, 3 AS "a:1");
UPDATE t SET ok = 0 RETURNING (at), (OK), ok + 1;

-- @ a window function beside columns of the same name
CREATE TABLE a(id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE b(id INTEGER PRIMARY KEY, a INT, name TEXT);
INSERT INTO a VALUES (1, 'x');
INSERT INTO b VALUES (2, 1, 'y');
SELECT a.name, b.name, count(*) OVER () AS total FROM a JOIN b ON b.a = a.id;
SELECT *, rank() OVER (ORDER BY b.id) AS r FROM a JOIN b ON b.a = a.id;
SELECT id FROM (SELECT a.id, rank() OVER (ORDER BY b.id) AS r FROM a JOIN b ON b.a = a.id);
SELECT id FROM (SELECT *, rank() OVER (ORDER BY b.id) AS r FROM a JOIN b ON b.a = a.id);
CREATE TABLE v AS SELECT a.id, b.id, row_number() OVER (ORDER BY b.id) AS r FROM a JOIN b ON b.a = a.id;
SELECT id FROM v;

-- @ the columns of CREATE TABLE AS
CREATE TABLE t(Id INTEGER PRIMARY KEY, Name TEXT);
INSERT INTO t VALUES (1, 'a'), (2, 'B');
CREATE TABLE n AS SELECT DISTINCT(name), name COLLATE NOCASE, oid FROM t ORDER BY name;
SELECT * FROM n;
SELECT name FROM pragma_table_info('n');
CREATE TABLE IF NOT EXISTS n AS SELECT (name) FROM t;

-- @ key columns in parentheses
CREATE TABLE t(id INTEGER, a TEXT, b TEXT, PRIMARY KEY((id)), UNIQUE(((a))), UNIQUE((b COLLATE RTRIM) COLLATE NOCASE DESC));
INSERT INTO t VALUES (NULL, 'a', 'b');
SELECT id FROM t;
INSERT INTO t VALUES (2, 'a', 'c');
INSERT INTO t VALUES (2, 'c', 'B');
INSERT INTO t VALUES (2, 'c', 'b ');
INSERT INTO t VALUES (3, 'a', 'x') ON CONFLICT((a)) DO UPDATE SET b = 'y';
SELECT * FROM t ORDER BY id;
CREATE TABLE w(a, b, PRIMARY KEY((a), (b)DESC)) WITHOUT ROWID;
INSERT INTO w VALUES (1, 2), (1, 3);
INSERT INTO w VALUES (1, 2);
CREATE UNIQUE INDEX i ON w((b));
INSERT INTO w VALUES (2, 2) ON CONFLICT(b) DO NOTHING;
SELECT * FROM w ORDER BY a, b;
CREATE TABLE e(a, UNIQUE((a + 1)));

-- @ definitions are stored as written
CREATE TABLE t(a, b DEFAULT "", c CHECK (c != "x"));
CREATE VIEW [v] AS SELECT [x].[a] FROM [t] [x], t [y] WHERE [x].a LIKE [y].[b] OR x.a IS [y].b OR x.a BETWEEN [y].a AND [y].b;
CREATE TRIGGER [g] AFTER UPDATE OF [c] ON [t] BEGIN UPDATE OR IGNORE [t] SET b = CASE [NEW].c WHEN 1 THEN 2 END; END;
SELECT sql FROM sqlite_schema WHERE name IN ('v', 'g') ORDER BY name;
DROP VIEW [v];
ALTER TABLE t RENAME COLUMN a TO z;
SELECT sql FROM sqlite_schema WHERE name = 't';

-- @ the module of a virtual table is shown as written
CREATE VIRTUAL TABLE f USING FTS5 (a);
CREATE VIRTUAL TABLE r using  Rtree(id, lo, hi);
SELECT sql FROM sqlite_schema WHERE name IN ('f', 'r') ORDER BY name;
ALTER TABLE f RENAME TO g;
INSERT INTO g VALUES ('word');
SELECT a FROM g WHERE g MATCH 'word';
SELECT sql FROM sqlite_schema WHERE name = 'g';

-- @ only the temporary database has sqlite_temp_master
CREATE TABLE t(a);
SELECT name FROM main.sqlite_temp_master;
SELECT a FROM t WHERE a IN (SELECT name FROM main.sqlite_temp_schema);
SELECT name FROM temp.sqlite_temp_master;

-- @ a trigger finds a column under the text of its expression
CREATE TABLE t(k);
CREATE TABLE log(a);
CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log SELECT "k+1" FROM (SELECT k+1 FROM t); INSERT INTO log SELECT k [b] FROM t; END;
INSERT INTO t VALUES (2);
SELECT * FROM log;

-- @ the second column of a name is numbered
CREATE TABLE t(a, b);
INSERT INTO t VALUES (1, 2);
CREATE VIEW v AS SELECT DISTINCT a, b AS a FROM t;
SELECT (SELECT max(a) FROM t) AS m, "a:1" + 0 AS second, count(*) AS n FROM v GROUP BY 1, 2;
SELECT * FROM (SELECT (true), a FROM t);

-- @ a parenthesized join returns its merged columns first
CREATE TABLE s(a);
CREATE TABLE t(b, k);
CREATE TABLE u(c, k);
INSERT INTO s VALUES ('a');
INSERT INTO t VALUES ('b', 'k');
INSERT INTO u VALUES ('c', 'k');
SELECT * FROM s, (t JOIN u USING (k));
SELECT *, max(a) AS m FROM s LEFT JOIN (t NATURAL JOIN u) ON t.b = 'b';
SELECT *, max(a) AS m FROM (t JOIN u USING (k)) AS j, s;
SELECT (SELECT u.k FROM s LEFT JOIN (t JOIN u ON 1) ON 1 UNION ALL SELECT 1) AS k;
WITH c(p, q, r, z) AS (SELECT * FROM s, (t JOIN u USING (k))) SELECT q FROM c;

-- @ a subquery of an upsert finds a column under the text of its expression
CREATE TABLE t(id INTEGER PRIMARY KEY, a);
INSERT INTO t VALUES (1, 5);
INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET a = (SELECT "max(a)+1" + excluded.a FROM (SELECT max(a)+1 FROM t));
SELECT * FROM t;

-- @ CREATE TABLE AS does not convert the values of a recursive SELECT
CREATE TABLE t(a INT); INSERT INTO t VALUES (1);
CREATE TABLE c AS WITH RECURSIVE w(n, i) AS (SELECT 1, a FROM t UNION ALL SELECT n + 1, '5' FROM w WHERE n < 2) SELECT 1 AS x UNION ALL SELECT i FROM w;
SELECT type FROM pragma_table_info('c'); SELECT quote(x) FROM c;
