-- @ DROP deletes the statistics of its object
CREATE TABLE Item(a, b); CREATE INDEX ByA ON Item(a); CREATE INDEX by_b ON Item(b); CREATE TABLE u(a UNIQUE); INSERT INTO Item VALUES (1, 2); INSERT INTO u VALUES (1); ANALYZE;
DROP INDEX bya; SELECT tbl, idx FROM sqlite_stat1 ORDER BY 1, 2; SELECT changes(), total_changes();
BEGIN; DROP TABLE item; SELECT tbl FROM sqlite_stat1; ROLLBACK; SELECT count(*) FROM sqlite_stat1;
DROP TABLE IF EXISTS absent; DROP INDEX IF EXISTS absent; DROP TABLE main.ITEM; SELECT tbl FROM sqlite_stat1; DROP TABLE sqlite_stat1; DROP TABLE u;
-- @ a temporary table does not share the statistics of the table that it hides
CREATE TABLE t(a); CREATE INDEX i ON t(a); INSERT INTO t VALUES (1); ANALYZE; CREATE TEMP TABLE t(a); CREATE INDEX temp.i ON t(a);
DROP INDEX i; DROP TABLE t; SELECT tbl, idx FROM main.sqlite_stat1;
-- @ the statistics of a temporary table
CREATE TEMP TABLE t(a); CREATE INDEX i ON t(a); CREATE INDEX j ON t(a); INSERT INTO t VALUES (1); ANALYZE temp;
DROP INDEX i; SELECT idx FROM temp.sqlite_stat1; DROP TABLE t; SELECT count(*) FROM temp.sqlite_stat1;
-- @ the statistics of a parent table
PRAGMA foreign_keys = ON; CREATE TABLE p(a UNIQUE); CREATE TABLE c(a REFERENCES p(a)); CREATE TABLE tree(a UNIQUE, up REFERENCES tree(a));
INSERT INTO p VALUES (1); INSERT INTO c VALUES (1); INSERT INTO tree VALUES (1, NULL), (2, 1); ANALYZE;
DROP TABLE p; DROP TABLE tree; SELECT changes(); SELECT DISTINCT tbl FROM sqlite_stat1 ORDER BY 1; DELETE FROM c; DROP TABLE p; SELECT DISTINCT tbl FROM sqlite_stat1;
-- @ DROP TABLE counts the rows of a parent table
PRAGMA foreign_keys = ON; CREATE TABLE p(a PRIMARY KEY); CREATE TABLE c(a REFERENCES p); INSERT INTO p VALUES (1), (2), (3); INSERT INTO c VALUES (NULL);
DROP TABLE p; SELECT changes(), total_changes(); DROP TABLE c; SELECT changes(), total_changes();
CREATE TABLE p(a PRIMARY KEY); CREATE TABLE c(a REFERENCES p ON DELETE CASCADE); INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1), (1), (2);
BEGIN; DROP TABLE p; SELECT changes(), total_changes(); COMMIT;
CREATE TABLE d(a REFERENCES c DEFERRABLE INITIALLY DEFERRED); DROP TABLE d; SELECT changes(), total_changes();
-- @ a generated column of NEW before the rowid is assigned
CREATE TABLE t(id INTEGER PRIMARY KEY, a, g AS (id * 2), h AS (typeof(id) || g || id)); CREATE TABLE log(id, g, h);
CREATE TRIGGER r BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (NEW.id, NEW.g, NEW.h); END;
INSERT INTO t(a) VALUES (1), (2); INSERT INTO t DEFAULT VALUES; INSERT INTO t VALUES (NULL, 1), (10, 1), ('20', 1), (NULL, 1); INSERT INTO t(a) SELECT a FROM t WHERE id < 3;
CREATE TABLE u(a); CREATE TRIGGER s AFTER INSERT ON u BEGIN INSERT INTO t(id) VALUES (NEW.a); END; INSERT INTO u VALUES (NULL), (50); SELECT * FROM log; SELECT * FROM t;
-- @ integrity_check includes temporary tables
CREATE TABLE main.m(a CHECK (a > 0)); CREATE TEMP TABLE t(a CHECK (a > 0)); PRAGMA integrity_check;
PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (0); PRAGMA integrity_check; PRAGMA ignore_check_constraints = OFF;
PRAGMA integrity_check; PRAGMA quick_check; PRAGMA main.integrity_check; PRAGMA integrity_check(t); PRAGMA integrity_check(m); SELECT * FROM pragma_integrity_check;
PRAGMA ignore_check_constraints = ON; INSERT INTO m VALUES (0); PRAGMA ignore_check_constraints = OFF; PRAGMA integrity_check; PRAGMA integrity_check(1); DELETE FROM m;
-- @ NOT NULL on a generated column under ignore_check_constraints
CREATE TABLE t(a, g AS (a) NOT NULL); CREATE TABLE u(g AS (a) NOT NULL, a); INSERT INTO u VALUES (1); PRAGMA ignore_check_constraints = ON;
INSERT INTO t VALUES (1); INSERT INTO t VALUES (NULL); UPDATE t SET a = NULL; UPDATE t SET a = 2; DELETE FROM u; SELECT * FROM t;
-- @ the smallest integer in parentheses as a default
CREATE TABLE t(a); INSERT INTO t VALUES (1); ALTER TABLE t ADD b DEFAULT (-(9223372036854775808)); ALTER TABLE t ADD c INT DEFAULT -'3.0'; INSERT INTO t(a) VALUES (2); SELECT typeof(b), quote(c) FROM t;
-- @ a default that negates a string with an integral REAL
-- differs: rejected, because SQLite gives old and new rows different types
CREATE TABLE t(a); INSERT INTO t VALUES (1); ALTER TABLE t ADD b TEXT DEFAULT -'3.0';
-- @ ignore_check_constraints where a generated NOT NULL column precedes its source
-- differs: rejected, because NOT NULL would not be checked
CREATE TABLE t(g AS (a) NOT NULL, a); PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (1);
