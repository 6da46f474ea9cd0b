-- @ integrity_check of one table
CREATE TABLE good(x CHECK (x > 0), y UNIQUE); CREATE TABLE Bad(x CHECK (x > 0)); CREATE INDEX by_x ON Bad(x); CREATE VIEW v AS SELECT * FROM Bad;
INSERT INTO good VALUES (1, 1); PRAGMA ignore_check_constraints = ON; INSERT INTO Bad VALUES (-1), (-2); PRAGMA ignore_check_constraints = OFF;
PRAGMA integrity_check(good); PRAGMA quick_check = 'GOOD'; PRAGMA integrity_check(v); PRAGMA integrity_check(sqlite_master);
SELECT lower(integrity_check) FROM pragma_integrity_check('bad'); SELECT * FROM pragma_quick_check('good'); SELECT count(*) FROM pragma_integrity_check(1);
PRAGMA integrity_check(missing); PRAGMA integrity_check(by_x);
DELETE FROM Bad; PRAGMA integrity_check(0);
-- @ integrity_check of a table that a temporary one hides
CREATE TABLE main.t(x CHECK (x > 0)); CREATE TABLE main.other(x); CREATE TEMP TABLE t(x CHECK (x > 0));
PRAGMA ignore_check_constraints = ON; INSERT INTO temp.t VALUES (0); PRAGMA ignore_check_constraints = OFF;
PRAGMA integrity_check(t); PRAGMA main.integrity_check(t); PRAGMA temp.quick_check(t); PRAGMA integrity_check(other); PRAGMA temp.integrity_check(other);
PRAGMA main.integrity_check; PRAGMA temp.integrity_check; PRAGMA integrity_check; PRAGMA integrity_check(sqlite_temp_master);
-- @ pragma_integrity_check anywhere in a statement, after a write to a view
CREATE TABLE t(x); CREATE TABLE report(line); CREATE VIEW v AS SELECT * FROM t;
CREATE TRIGGER write INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.x); END;
INSERT INTO v VALUES (1); SELECT * FROM t, pragma_integrity_check;
INSERT INTO v VALUES (2); SELECT (SELECT * FROM pragma_quick_check);
INSERT INTO v VALUES (3); SELECT * FROM pragma_integrity_check;
INSERT INTO report SELECT * FROM pragma_integrity_check; SELECT * FROM report;
INSERT INTO v VALUES (4); PRAGMA temp.integrity_check; PRAGMA integrity_check;
