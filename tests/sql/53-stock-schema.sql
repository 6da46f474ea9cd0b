-- @ renames reach the condition of a partial index
CREATE TABLE job(id, done); CREATE INDEX waiting ON job(id) WHERE job.done = 0; INSERT INTO job VALUES (1, 0);
ALTER TABLE job RENAME TO task; ALTER TABLE task RENAME done TO finished; UPDATE task SET id = 2; SELECT * FROM task WHERE finished = 0;
-- @ renames reach a CHECK that names its table
CREATE TABLE job(id, done, CHECK (job.done >= 0)); ALTER TABLE job RENAME TO task; ALTER TABLE task RENAME done TO finished;
INSERT INTO task VALUES (1, -1); INSERT INTO task VALUES (1, 1); SELECT * FROM task;
-- @ renames reach key columns in single quotes
CREATE TABLE t(a, b, UNIQUE ('a')); CREATE INDEX i ON t(b, 'a' DESC); ALTER TABLE t RENAME a TO c; INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (1, 2); SELECT c FROM t;
-- @ a column that another column's CHECK needs
CREATE TABLE t(a, b CHECK (b > a)); INSERT INTO t VALUES (1, 2); ALTER TABLE t DROP a; SELECT * FROM t;
-- @ a type may end in empty brackets
CREATE TABLE t(tags TEXT[] DEFAULT '[]', grid int[][]); ALTER TABLE t ADD r REAL[]; INSERT INTO t VALUES (1, '2', 3), ('{a}', '{}', NULL); INSERT INTO t DEFAULT VALUES; SELECT quote(tags), quote(grid), quote(r) FROM t ORDER BY rowid;
-- @ an integer key with a length is not the rowid
-- The `+` hides the declared type, which is stored as INT(11).
CREATE TABLE t(id INTEGER(11) PRIMARY KEY, v); INSERT INTO t VALUES (7, 'a'), ('x', 'b'); SELECT rowid, +id FROM t ORDER BY v;
CREATE TABLE u(id INTEGER (11), v, PRIMARY KEY (id)) WITHOUT ROWID; INSERT INTO u VALUES (7, 'a'), ('x', 'b'); SELECT +id, v FROM u;
-- @ an integer key with a quoted type is the rowid
CREATE TABLE t(id"INTEGER"PRIMARY KEY, v); INSERT INTO t(v) VALUES ('a'); SELECT * FROM t;
-- @ definitions that SQLite cannot load are not stored
CREATE TABLE t(a, b); CREATE INDEX n ON t(a NULLS LAST); CREATE TABLE n(a TEXT(40)) STRICT; CREATE TABLE n(a CHECK (a IN (1,)));
CREATE TABLE n(a CHECK (uuid_str(a))); CREATE TABLE n(a COLLATE de UNIQUE); CREATE VIEW n AS SELECT * FROM t, LATERAL (SELECT a); CREATE TABLE n(z); SELECT z FROM n;
-- @ a table-valued function cannot be altered
ALTER TABLE json_tree RENAME TO tree; SELECT count(*) FROM json_tree('[1]');
-- @ a column is renamed beside an INSTEAD OF trigger
CREATE TABLE t(a, b); CREATE VIEW v AS SELECT a FROM t; CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t(a) VALUES (NEW.a); END;
ALTER TABLE t RENAME b TO c; INSERT INTO v VALUES (1); SELECT * FROM t;
-- @ tables are altered beside triggers with WITH and a table-valued function
CREATE TABLE t(a, b); CREATE TABLE log(n); CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log SELECT value FROM json_each('[1]'); END;
CREATE TRIGGER h AFTER DELETE ON t BEGIN UPDATE log SET n = (WITH c AS (SELECT a AS x FROM t) SELECT max(x) FROM c); END;
ALTER TABLE t RENAME TO u; ALTER TABLE u DROP b; INSERT INTO u VALUES (5), (6); DELETE FROM u WHERE a = 6; SELECT * FROM log;
-- @ an added generated column concatenates
CREATE TABLE t(a, b); INSERT INTO t VALUES ('x', 'y'); ALTER TABLE t ADD d AS (a || b); SELECT * FROM t;
