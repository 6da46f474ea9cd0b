-- @ RENAME TO, where a partial index names its table
CREATE TABLE job(id, done); CREATE INDEX waiting ON job(id) WHERE job.done = 0; ALTER TABLE job RENAME TO task; SELECT sql FROM sqlite_schema WHERE name = 'waiting';
-- @ renames and DROP COLUMN beside an INSTEAD OF trigger
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(a, b, spare); CREATE VIEW v AS SELECT a AS x, b AS y FROM t;
CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t(a, b) VALUES (NEW.x, (SELECT count(b) FROM t)); END;
ALTER TABLE t RENAME b TO c; INSERT INTO v VALUES (1, 1); ALTER TABLE t RENAME TO u; INSERT INTO v VALUES (2, 2);
ALTER TABLE u DROP spare; INSERT INTO v VALUES (3, 3); SELECT * FROM u; SELECT sql FROM sqlite_schema ORDER BY name;
-- @ an INSTEAD OF trigger uses the column of the view that would be renamed
CREATE TABLE t(a, b); CREATE VIEW v AS SELECT a FROM t; CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t(a) VALUES (NEW.a); END;
ALTER TABLE t RENAME a TO c; INSERT INTO v VALUES (2); SELECT a FROM t;
-- @ VACUUM beside INSTEAD OF triggers
CREATE TABLE t(a); CREATE VIEW v AS SELECT a FROM t;
CREATE TRIGGER One INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a); END;
CREATE TRIGGER two AFTER DELETE ON t BEGIN INSERT INTO v VALUES (OLD.a + 1); END;
CREATE TRIGGER three INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (-NEW.a); END;
VACUUM; INSERT INTO v VALUES (1); DELETE FROM t WHERE a = 1; SELECT a FROM t; VACUUM; SELECT name, tbl_name, sql FROM sqlite_schema ORDER BY name;
-- @ VACUUM of tables with strings in double quotes
CREATE TABLE t(kind CHECK (kind <> "none"), label AS (kind || "!")); INSERT INTO t VALUES ('a'); VACUUM; INSERT INTO t VALUES ('none'); SELECT * FROM t;
-- @ VACUUM beside views whose tables are gone or come later
CREATE TABLE gone(a); CREATE VIEW early AS SELECT * FROM late; CREATE VIEW broken AS SELECT a FROM gone; CREATE TABLE late(b); DROP TABLE gone;
INSERT INTO late VALUES (1); VACUUM; SELECT * FROM early; SELECT name FROM sqlite_schema ORDER BY name;
-- @ triggers with WITH
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(a, b, spare); CREATE TABLE log(n); CREATE TABLE other(x); INSERT INTO log VALUES (0);
CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE log SET n = (WITH c AS (SELECT sum(a) AS a FROM t) SELECT a FROM c); END;
CREATE TRIGGER h BEFORE UPDATE ON t BEGIN INSERT INTO other WITH RECURSIVE r(a) AS (SELECT a FROM t UNION ALL SELECT a + 1 FROM r WHERE a < 3) SELECT a FROM r; END;
ALTER TABLE other RENAME TO renamed; ALTER TABLE t RENAME a TO z; ALTER TABLE t DROP spare; ALTER TABLE t RENAME TO u;
INSERT INTO u VALUES (2, 0); UPDATE u SET b = 1; SELECT * FROM log, renamed; SELECT sql FROM sqlite_schema WHERE type = 'trigger' ORDER BY name;
-- @ a common table expression or an alias has the name of the renamed table
CREATE TABLE t(a); CREATE TABLE other(a); INSERT INTO t VALUES (1); INSERT INTO other VALUES (2);
CREATE VIEW hidden AS WITH t AS (SELECT 3 AS a) SELECT t.a FROM t;
CREATE VIEW aliased AS SELECT t.a, (SELECT max(t.a) FROM t) AS b FROM other AS t;
CREATE VIEW same AS SELECT t.*, t.a AS b FROM t AS t;
CREATE VIEW starred AS SELECT t.* FROM t;
ALTER TABLE t RENAME TO u; SELECT * FROM hidden, aliased, same, starred; SELECT sql FROM sqlite_schema WHERE type = 'view' ORDER BY name;
-- @ the renamed table is called new
CREATE TABLE new(a); CREATE TABLE log(n);
CREATE TRIGGER g AFTER INSERT ON new BEGIN INSERT INTO log VALUES (new.a); INSERT INTO log SELECT count(new.a) FROM new; END;
ALTER TABLE new RENAME TO t; INSERT INTO t VALUES (7); SELECT * FROM log; SELECT sql FROM sqlite_schema WHERE name = 'g';
-- @ the renamed column is also a keyword, a function, a string and a blob prefix
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(id INTEGER PRIMARY KEY, key TEXT DEFAULT 'key', "desc", x DEFAULT x'00', max, UNIQUE (key, "desc" DESC));
CREATE VIEW v AS SELECT max(max) AS m, x'01' AS b, t.x AS y, 'x' AS s FROM t GROUP BY key ORDER BY "desc" DESC;
ALTER TABLE t RENAME key TO k; ALTER TABLE t RENAME "desc" TO d; ALTER TABLE t RENAME x TO "x y"; ALTER TABLE t RENAME max TO top;
SELECT sql FROM sqlite_schema WHERE sql NOT NULL ORDER BY name;
-- @ aliases and the renamed column
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 9), (2, 8);
CREATE VIEW simple AS SELECT b AS a, a AS c FROM t WHERE a > 0 GROUP BY a HAVING a < 5 ORDER BY a, a + 1;
CREATE VIEW first_arm AS SELECT a FROM t UNION SELECT b FROM t ORDER BY a;
CREATE VIEW second_arm AS SELECT b FROM t UNION SELECT a FROM t ORDER BY a;
CREATE VIEW named AS SELECT a AS a FROM t UNION SELECT 0 ORDER BY a;
CREATE VIEW windowed AS SELECT sum(a) FILTER (WHERE a > 1) OVER w AS s FROM t WINDOW w AS (PARTITION BY a ORDER BY a);
ALTER TABLE t RENAME a TO z; SELECT sql FROM sqlite_schema ORDER BY name; SELECT * FROM simple;
-- @ a rename that would break a view or a trigger
-- differs when quoted: SQLite 3.40 lets the name in the view become a string; the node refuses, like SQLite 3.55
CREATE TABLE t(a, b, c, d); CREATE TABLE u(b, e); CREATE VIEW nested AS SELECT a FROM (SELECT a FROM t);
CREATE TRIGGER g AFTER INSERT ON u BEGIN SELECT e FROM t JOIN u USING (b); END;
ALTER TABLE t RENAME a TO z; ALTER TABLE t RENAME b TO z; ALTER TABLE t RENAME c TO e; ALTER TABLE t RENAME d TO y; SELECT sql FROM sqlite_schema ORDER BY name;
-- @ upserts and UPDATE FROM in a trigger
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(k PRIMARY KEY, n); CREATE TABLE feed(k, n);
CREATE TRIGGER g AFTER INSERT ON feed BEGIN INSERT INTO t(k, n) VALUES (NEW.k, NEW.n) ON CONFLICT (k) DO UPDATE SET n = n + NEW.n WHERE t.n < 9; END;
CREATE TRIGGER h AFTER UPDATE OF n ON t BEGIN UPDATE feed SET n = t.n FROM t WHERE t.k = feed.k AND OLD.n <> NEW.n; END;
ALTER TABLE t RENAME n TO total; ALTER TABLE t RENAME k TO id; ALTER TABLE t RENAME TO sums;
INSERT INTO feed VALUES (1, 2), (1, 3); SELECT * FROM sums, feed; SELECT sql FROM sqlite_schema WHERE type = 'trigger' ORDER BY name;
-- @ a column is renamed to its own name
CREATE TABLE t(a, b CHECK (b > a)); CREATE INDEX i ON t(a); ALTER TABLE t RENAME a TO a; ALTER TABLE t RENAME COLUMN b TO B; SELECT sql FROM sqlite_schema ORDER BY name;
-- @ repeated RENAME under legacy_alter_table, where a trigger names a table to come
PRAGMA legacy_alter_table = ON; CREATE TABLE t(a); ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME TO t;
CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO later VALUES (NEW.a); END; ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME TO w;
CREATE TABLE later(a); INSERT INTO w VALUES (1); SELECT * FROM later; SELECT name, tbl_name, sql FROM sqlite_schema ORDER BY name;
-- @ a trigger that names a missing table or column prevents renames
CREATE TABLE t(a); CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM missing; END; ALTER TABLE t RENAME TO u; DROP TRIGGER g;
CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT missing FROM t; END; ALTER TABLE t RENAME a TO b; ALTER TABLE t ADD missing; ALTER TABLE t RENAME a TO b; SELECT sql FROM sqlite_schema ORDER BY name;
-- @ a view with an unused circular definition
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(a); CREATE VIEW v(n) AS WITH unused AS (SELECT * FROM v) SELECT a FROM t; ALTER TABLE t RENAME a TO b; SELECT sql FROM sqlite_schema ORDER BY name;
-- @ temporary triggers and views on a permanent table
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(a, b, spare); CREATE TEMP TABLE log(n); CREATE TEMP VIEW v AS WITH c AS (SELECT a AS x FROM t) SELECT x FROM c;
CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log SELECT x + NEW.a FROM v; END;
CREATE TEMP TRIGGER h INSTEAD OF DELETE ON v BEGIN DELETE FROM t WHERE a = OLD.x; END;
ALTER TABLE t RENAME a TO z; ALTER TABLE t DROP spare; ALTER TABLE t RENAME TO u; INSERT INTO u VALUES (1, 2); SELECT * FROM log, v; DELETE FROM v; SELECT * FROM u;
SELECT name, tbl_name, sql FROM sqlite_temp_schema ORDER BY name;
-- @ ALTER TABLE is rolled back
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE, b); CREATE TRIGGER g AFTER INSERT ON t BEGIN UPDATE t SET b = a WHERE id = NEW.id; END;
BEGIN; ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME a TO c; INSERT INTO u(c) VALUES (1); SAVEPOINT s; ALTER TABLE u ADD d DEFAULT 4; SELECT * FROM u; ROLLBACK TO s; SELECT * FROM u; ROLLBACK;
INSERT INTO t(a) VALUES (2); SELECT * FROM t; SELECT name, tbl_name FROM sqlite_schema ORDER BY name;
-- @ ALTER TABLE leaves the counters alone
CREATE TABLE t(a, b); CREATE TABLE u(a); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); INSERT INTO u VALUES (1), (2);
ALTER TABLE t DROP b; ALTER TABLE t ADD c; ALTER TABLE t RENAME TO w; SELECT changes(), total_changes(), last_insert_rowid();
-- @ a table-valued function cannot be renamed
ALTER TABLE json_tree RENAME TO tree; SELECT count(*) FROM json_tree('[1]');
-- @ signs and casts in the default of a new column
CREATE TABLE t(id); INSERT INTO t VALUES (1);
ALTER TABLE t ADD a DEFAULT -'12'; ALTER TABLE t ADD b DEFAULT -'word'; ALTER TABLE t ADD c DEFAULT -9223372036854775808;
ALTER TABLE t ADD d DEFAULT (-(-9223372036854775808)); ALTER TABLE t ADD e DEFAULT (-(-4)); ALTER TABLE t ADD f DEFAULT -x'37';
ALTER TABLE t ADD g DEFAULT (CAST('12 apples' AS INT)); ALTER TABLE t ADD h TEXT DEFAULT (CAST(5 AS TEXT)); ALTER TABLE t ADD i DEFAULT -NULL;
ALTER TABLE t ADD j REAL NOT NULL DEFAULT -'1.5'; ALTER TABLE t ADD k DEFAULT (CAST('ab' AS BLOB)); ALTER TABLE t ADD l DEFAULT (+(+3)); ALTER TABLE t ADD m DEFAULT (~1);
INSERT INTO t(id) VALUES (2); SELECT * FROM t; CREATE INDEX by_all ON t(a, b, c, d, e, f, g); SELECT id FROM t WHERE a = -12; SELECT dflt_value FROM pragma_table_info('t');
-- @ constraints of a new column
CREATE TABLE t(a INT) STRICT; INSERT INTO t VALUES (1), (2);
ALTER TABLE t ADD b; ALTER TABLE t ADD b INT CHECK (b IS NOT NULL); ALTER TABLE t ADD b INT CHECK (t.missing > 0);
ALTER TABLE t ADD b INT AS (nullif(a, 2)) NOT NULL; ALTER TABLE t ADD b INT DEFAULT 2 CHECK (t.b > a); ALTER TABLE t ADD b INT DEFAULT '3' CHECK (t.b > a); SELECT * FROM t;
-- @ STORED columns are reported as they were declared
CREATE TABLE t(a INT, b INT GENERATED ALWAYS AS (a * 2) STORED NOT NULL, c AS (a + 1) VIRTUAL, d AS (a || ') STORED')stored, e AS (a), spare);
SELECT name, hidden FROM pragma_table_xinfo('t'); SELECT * FROM sqlite_schema WHERE 0; SELECT name, sql FROM sqlite_schema WHERE sql LIKE '%(a * 2) STORED NOT%';
ALTER TABLE t ADD f AS (a - 1) STORED; ALTER TABLE t RENAME a TO z; ALTER TABLE t DROP spare; ALTER TABLE t RENAME TO u; INSERT INTO u VALUES (1); ALTER TABLE u ADD g AS (z) STORED;
CREATE TABLE other(a); DROP TABLE other; VACUUM; SELECT * FROM u; SELECT name, hidden FROM pragma_table_xinfo('u'); SELECT sql FROM sqlite_schema;
-- @ a CHECK of a STRICT table compares values of different types
CREATE TABLE t(a INT CHECK (a <> '' AND a <> 1), b TEXT, CHECK (b IN (1, 2))) STRICT; INSERT INTO t VALUES (1, '1'); INSERT INTO t VALUES (2, '3'); INSERT INTO t VALUES (2, '2');
ALTER TABLE t ADD c TEXT DEFAULT '5' CHECK (c BETWEEN 1 AND 6); VACUUM; UPDATE t SET c = '7'; SELECT * FROM t; SELECT sql FROM sqlite_schema;
-- @ a comment after a new column
CREATE TABLE t(a); ALTER TABLE t ADD b /* type */ TEXT /* one; two */ /* three */; ALTER TABLE t ADD c; ALTER TABLE t DROP a; SELECT sql FROM sqlite_schema;
-- @ DROP COLUMN beside a temporary trigger that reads a temporary view
CREATE TABLE t(a); CREATE TABLE log(a, b); CREATE TEMP VIEW v AS SELECT 1 AS a;
CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log(a) SELECT a FROM v; END; ALTER TABLE log DROP COLUMN b; INSERT INTO t VALUES (5); SELECT * FROM log;
-- @ a temporary INSTEAD OF trigger on a permanent view follows renames
-- differs when temporary: SQLite 3.40 cannot rename a column that a temporary view or trigger uses
-- accepts when temporary: the node renames the column, like SQLite 3.55
CREATE TABLE t(a, spare); CREATE VIEW v AS SELECT a AS x FROM t; CREATE TEMP TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t(a) VALUES (NEW.x); END; INSERT INTO v VALUES (1);
ALTER TABLE t DROP spare; INSERT INTO v VALUES (2); ALTER TABLE t RENAME TO u; INSERT INTO v VALUES (3); ALTER TABLE u RENAME a TO b; INSERT INTO v VALUES (4); VACUUM; INSERT INTO v VALUES (5); SELECT * FROM u;
