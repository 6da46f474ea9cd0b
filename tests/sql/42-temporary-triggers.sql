-- Temporary triggers, and other statements that are rewritten and then parsed again.
-- @ dropping a temporary table that hides the table of a trigger
CREATE TABLE t(a);
CREATE TABLE log(what, a);
CREATE TEMP TRIGGER Older AFTER INSERT ON t BEGIN INSERT INTO log VALUES ('older', NEW.a); END;
CREATE TEMP TABLE T(a UNIQUE);
CREATE TEMP TRIGGER qualified AFTER INSERT ON main.t BEGIN INSERT INTO log VALUES ('qualified', NEW.a); END;
CREATE TEMP TRIGGER own AFTER INSERT ON temp.t BEGIN INSERT INTO log VALUES ('own', NEW.a); END;
CREATE TEMP TRIGGER newer AFTER INSERT ON t BEGIN INSERT INTO log VALUES ('newer', NEW.a); END;
CREATE INDEX temp.older ON t(a DESC);
DROP TABLE temp.t;
SELECT type, name FROM temp.sqlite_schema WHERE tbl_name = 't' COLLATE NOCASE ORDER BY name;
INSERT INTO t VALUES (1);
SELECT * FROM log ORDER BY a, what;
DROP TRIGGER older;
INSERT INTO t VALUES (2);
SELECT * FROM log ORDER BY a, what;
-- @ the same in a transaction, and followed by DROP TRIGGER
CREATE TABLE t(a);
CREATE TABLE log(a);
CREATE TEMP TRIGGER r AFTER INSERT ON main.t BEGIN INSERT INTO log VALUES (NEW.a); END;
CREATE TEMP TABLE t(b);
BEGIN;
DROP TABLE temp.t;
INSERT INTO main.t VALUES (1);
SELECT * FROM log;
ROLLBACK;
INSERT INTO main.t VALUES (2);
DROP TABLE temp.t;
CREATE TEMP TRIGGER r AFTER DELETE ON t BEGIN SELECT 1; END;
DROP TRIGGER r;
INSERT INTO t VALUES (3);
SELECT * FROM log;
-- @ the same, and the temporary table is created again
CREATE TABLE t(a);
CREATE TABLE log(a);
CREATE TEMP TRIGGER r AFTER INSERT ON main.t BEGIN INSERT INTO log VALUES (NEW.a); END;
CREATE TEMP TABLE t(b);
DROP TABLE temp.t;
CREATE TEMP TABLE t(b);
INSERT INTO main.t VALUES (1);
INSERT INTO temp.t VALUES (2);
SELECT * FROM log;
-- @ a negated AND whose first operand can fail
CREATE TABLE t(k PRIMARY KEY, v);
CREATE TABLE u(a, j, b);
CREATE TABLE log(n);
INSERT INTO t VALUES (1, 'old');
INSERT INTO u VALUES (0, '{"x":1}', 0);
INSERT INTO t VALUES (1, 'new') ON CONFLICT DO UPDATE SET v = (SELECT count(*) FROM u WHERE a AND NOT (j ->> 'x' = 1 AND b));
SELECT * FROM t;
CREATE TEMP TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO log SELECT count(*) FROM u WHERE NOT (abs(a) = 1 AND b) AND a; END;
CREATE TEMP TRIGGER s AFTER DELETE ON t BEGIN INSERT INTO log SELECT CASE WHEN NOT (abs(a) = 1 AND b) AND a THEN 1 ELSE 0 END FROM u; END;
INSERT INTO t VALUES (2, 'new');
DELETE FROM t WHERE k = 2;
SELECT * FROM log;
