-- Statements that fail, and what SQLite says of each: its extended code, and its words. `make` writes them behind the `=>`.
-- A case begins with `@` and has a database of its own. What has no `=>` succeeds. Where a cluster says something else all the same,
-- that stands behind `but`.

@ names that nothing has
CREATE TABLE t(a, b)
CREATE TABLE u(a, c)
CREATE VIEW v AS SELECT a FROM t
SELECT * FROM nope => 1 no such table: nope
SELECT * FROM main.nope => 1 no such table: main.nope
SELECT * FROM nope.t => 1 no such table: nope.t
SELECT nope FROM t => 1 no such column: nope
SELECT t.nope FROM t => 1 no such column: t.nope
SELECT x.a FROM t => 1 no such column: x.a
SELECT main.t.nope FROM t => 1 no such column: main.t.nope
SELECT x.* FROM t => 1 no such table: x
UPDATE t SET [nope] = 1 => 1 no such column: nope
UPDATE t SET (a, "nope") = (1, 2) => 1 no such column: nope
DELETE FROM t WHERE [x].[nope] => 1 no such column: x.nope
DELETE FROM t WHERE t.[nope] => 1 no such column: t.nope
INSERT INTO t(a) VALUES ([nope]) => 1 no such column: nope
CREATE TABLE k(a, UNIQUE((a + 1))) => 1 expressions prohibited in PRIMARY KEY and UNIQUE constraints
SELECT a FROM t ORDER BY nope => 1 no such column: nope
SELECT a FROM t GROUP BY nope => 1 no such column: nope
SELECT a FROM t WHERE nope = 1 => 1 no such column: nope
SELECT a FROM t HAVING nope => 1 HAVING clause on a non-aggregate query
SELECT count(*) FROM t LIMIT nope => 1 no such column: nope
SELECT nope(a) FROM t => 1 no such function: nope
SELECT nope(*) FROM t => 1 no such function: nope
SELECT a FROM t ORDER BY a COLLATE nope => 257 no such collation sequence: nope
SELECT * FROM t INDEXED BY nope => 1 no such index: nope
SELECT * FROM t JOIN u USING (b) => 1 cannot join using column b - column not present in both tables
SELECT * FROM t JOIN u USING (nope) => 1 cannot join using column nope - column not present in both tables
SELECT * FROM t JOIN u ON t.a = nope.a => 1 no such column: nope.a
SELECT a FROM v WHERE b = 1 => 1 no such column: b
SELECT sum(a) OVER nope FROM t => 1 no such window: nope
INSERT INTO nope VALUES (1) => 1 no such table: nope
INSERT INTO t(nope) VALUES (1) => 1 table t has no column named nope
INSERT INTO t(a, nope) VALUES (1, 2) => 1 table t has no column named nope
INSERT INTO t SELECT nope FROM u => 1 no such column: nope
INSERT INTO t VALUES (nope, 1) => 1 no such column: nope
INSERT INTO t(a) VALUES (1) ON CONFLICT(nope) DO NOTHING => 1 no such column: nope
INSERT INTO t(a) VALUES (1) ON CONFLICT(a) DO NOTHING => 1 ON CONFLICT clause does not match any PRIMARY KEY or UNIQUE constraint
INSERT INTO t(a) VALUES (1) RETURNING nope => 1 no such column: nope
UPDATE nope SET a = 1 => 1 no such table: nope
UPDATE t SET nope = 1 => 1 no such column: nope
UPDATE t SET a = nope => 1 no such column: nope
UPDATE t SET a = 1 WHERE nope => 1 no such column: nope
DELETE FROM nope => 1 no such table: nope
DELETE FROM t WHERE nope = 1 => 1 no such column: nope
DROP TABLE nope => 1 no such table: nope
DROP TABLE main.nope => 1 no such table: main.nope
DROP INDEX nope => 1 no such index: nope
DROP VIEW nope => 1 no such view: nope
DROP TRIGGER nope => 1 no such trigger: nope
CREATE INDEX i ON nope(a) => 1 no such table: main.nope
CREATE INDEX i ON t(nope) => 1 no such column: nope
CREATE TRIGGER g AFTER INSERT ON nope BEGIN SELECT 1; END => 1 no such table: main.nope
CREATE TABLE nope.t(a) => 1 unknown database nope
ALTER TABLE nope RENAME TO x => 1 no such table: nope
ALTER TABLE nope ADD COLUMN x => 1 no such table: nope
ALTER TABLE t RENAME COLUMN nope TO x => 1 no such column: "nope"
ALTER TABLE t DROP COLUMN nope => 1 no such column: "nope"
REINDEX nope => 1 unable to identify the object to be reindexed
ANALYZE nope => 1 no such table: nope
PRAGMA nope.table_info(t) => 1 unknown database nope

@ names that several have
CREATE TABLE t(a, b)
CREATE TABLE u(a, c)
SELECT a FROM t, u => 1 ambiguous column name: a
SELECT * FROM t, u WHERE a = 1 => 1 ambiguous column name: a
SELECT t.a FROM t, t => 1 ambiguous column name: t.a
SELECT * FROM t JOIN u ON a = c => 1 ambiguous column name: a
SELECT b FROM t, u ORDER BY a => 1 ambiguous column name: a

@ names that are taken
CREATE TABLE t(a, b)
CREATE INDEX i ON t(a)
CREATE VIEW v AS SELECT a FROM t
CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END
CREATE TABLE t(c) => 1 table t already exists
CREATE TABLE T(c) => 1 table T already exists
CREATE TABLE v(c) => 1 view v already exists
CREATE TABLE i(c) => 1 there is already an index named i
CREATE VIEW t AS SELECT 1 => 1 table t already exists
CREATE VIEW v AS SELECT 1 => 1 view v already exists
CREATE INDEX i ON t(b) => 1 index i already exists
CREATE INDEX t ON t(b) => 1 there is already a table named t
CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END => 1 trigger g already exists
CREATE TABLE x(a, A) => 1 duplicate column name: A
CREATE TABLE sqlite_x(a) => 1 object name reserved for internal use: sqlite_x
CREATE INDEX sqlite_x ON t(a) => 1 object name reserved for internal use: sqlite_x
ALTER TABLE t RENAME TO v => 1 there is already another table or index with this name: v
ALTER TABLE t RENAME TO i => 1 there is already another table or index with this name: i
ALTER TABLE t ADD COLUMN a => 1 duplicate column name: a
ALTER TABLE t RENAME COLUMN a TO b => 1 error in table t after rename: duplicate column name: b
ALTER TABLE t RENAME TO sqlite_x => 1 object name reserved for internal use: sqlite_x

@ things of another kind
CREATE TABLE t(a, b, c AS (a + 1))
CREATE VIEW v AS SELECT a FROM t
CREATE INDEX i ON t(a)
INSERT INTO v VALUES (1) => 1 cannot modify v because it is a view
UPDATE v SET a = 1 => 1 cannot modify v because it is a view
DELETE FROM v => 1 cannot modify v because it is a view
DROP TABLE v => 1 use DROP VIEW to delete view v
DROP VIEW t => 1 use DROP TABLE to delete table t
DROP TABLE sqlite_schema => 1 table sqlite_master may not be dropped
DROP TABLE i => 1 no such table: i
CREATE INDEX j ON v(a) => 1 views may not be indexed
CREATE TRIGGER g BEFORE INSERT ON v BEGIN SELECT 1; END => 1 cannot create BEFORE trigger on view: v
CREATE TRIGGER g INSTEAD OF INSERT ON t BEGIN SELECT 1; END => 1 cannot create INSTEAD OF trigger on table: t
ALTER TABLE v ADD COLUMN x => 1 Cannot add a column to a view
ALTER TABLE v RENAME TO x => 1 view v may not be altered
ALTER TABLE sqlite_schema ADD COLUMN x => 1 table sqlite_master may not be altered
INSERT INTO sqlite_schema VALUES (1, 2, 3, 4, 5) => 1 table sqlite_master may not be modified
DELETE FROM sqlite_schema => 1 table sqlite_master may not be modified
UPDATE sqlite_schema SET sql = '' => 1 table sqlite_master may not be modified
CREATE INDEX j ON sqlite_schema(name) => 1 table sqlite_master may not be indexed
-- but: 1 object name reserved for internal use: j
INSERT INTO t(c) VALUES (1) => 1 cannot INSERT into generated column "c"
UPDATE t SET c = 1 => 1 cannot UPDATE generated column "c"

@ numbers of columns and values
CREATE TABLE t(a, b)
INSERT INTO t VALUES (1) => 1 table t has 2 columns but 1 values were supplied
INSERT INTO t VALUES (1, 2, 3) => 1 table t has 2 columns but 3 values were supplied
INSERT INTO t(a) VALUES (1, 2) => 1 2 values for 1 columns
INSERT INTO t(a, b) VALUES (1) => 1 1 values for 2 columns
INSERT INTO t VALUES (1, 2), (3) => 1 all VALUES must have the same number of terms
INSERT INTO t SELECT 1 => 1 table t has 2 columns but 1 values were supplied
INSERT INTO t(a) SELECT 1, 2 => 1 2 values for 1 columns
VALUES (1, 2), (3) => 1 all VALUES must have the same number of terms
SELECT 1 UNION SELECT 1, 2 => 1 SELECTs to the left and right of UNION do not have the same number of result columns
SELECT 1, 2 UNION ALL SELECT 1 => 1 SELECTs to the left and right of UNION ALL do not have the same number of result columns
SELECT 1 INTERSECT SELECT 1, 2 => 1 SELECTs to the left and right of INTERSECT do not have the same number of result columns
SELECT 1 EXCEPT SELECT 1, 2 => 1 SELECTs to the left and right of EXCEPT do not have the same number of result columns
SELECT a FROM t WHERE a IN (SELECT 1, 2) => 1 sub-select returns 2 columns - expected 1
SELECT a FROM t WHERE (a, b) IN (SELECT 1) => 1 sub-select returns 1 columns - expected 2
SELECT (SELECT 1, 2) => 1 sub-select returns 2 columns - expected 1
SELECT (1, 2) => 1 row value misused
SELECT (1, 2) = 1 => 1 row value misused
SELECT (1, 2) = (1, 2, 3) => 1 row value misused
SELECT (1, 2) + 1 => 1 row value misused
SELECT a FROM t WHERE (1, 2) => 1 row value misused
UPDATE t SET (a, b) = (1, 2, 3) => 1 2 columns assigned 3 values
UPDATE t SET (a, b) = 1 => 1 2 columns assigned 1 values
SELECT 1 FROM t ORDER BY 2 => 1 1st ORDER BY term out of range - should be between 1 and 1
SELECT 1 FROM t ORDER BY 0 => 1 1st ORDER BY term out of range - should be between 1 and 1
SELECT a FROM t GROUP BY 2 => 1 1st GROUP BY term out of range - should be between 1 and 1
SELECT a FROM t UNION SELECT b FROM t ORDER BY 3 => 1 1st ORDER BY term out of range - should be between 1 and 1
SELECT a FROM t UNION SELECT b FROM t ORDER BY a + 1 => 1 1st ORDER BY term does not match any column in the result set
WITH x(a) AS (SELECT 1, 2) SELECT * FROM x => 1 table x has 2 values for 1 columns

@ functions
CREATE TABLE t(a, b)
SELECT abs() => 1 wrong number of arguments to function abs()
SELECT abs(1, 2) => 1 wrong number of arguments to function abs()
SELECT length() => 1 wrong number of arguments to function length()
SELECT substr('a') => 1 wrong number of arguments to function substr()
SELECT substr('a', 1, 2, 3) => 1 wrong number of arguments to function substr()
SELECT replace('a', 'b') => 1 wrong number of arguments to function replace()
SELECT coalesce(1) => 1 wrong number of arguments to function coalesce()
SELECT ifnull(1) => 1 wrong number of arguments to function ifnull()
SELECT nullif(1) => 1 wrong number of arguments to function nullif()
SELECT round(1, 2, 3) => 1 wrong number of arguments to function round()
SELECT count(1, 2) FROM t => 1 wrong number of arguments to function count()
SELECT sum() FROM t => 1 wrong number of arguments to function sum()
SELECT sum(a, b) FROM t => 1 wrong number of arguments to function sum()
SELECT upper(*) FROM t => 1 wrong number of arguments to function upper()
SELECT json_object('a') => 1 json_object() requires an even number of arguments
SELECT json_object(1, 2) => 1 json_object() labels must be TEXT
SELECT json('bad') => 1 malformed JSON
SELECT json_extract('bad', '$.a') => 1 malformed JSON
SELECT json_set('{}', '$.a') => 1 json_set() needs an odd number of arguments
SELECT abs(-9223372036854775808) => 1 integer overflow
SELECT 'a' LIKE 'b' ESCAPE 'cc' => 1 ESCAPE expression must be a single character
SELECT sum(a) FROM (SELECT 9223372036854775807 AS a UNION ALL SELECT 1) => 1 integer overflow
SELECT a FROM t WHERE count(*) > 1 => 1 misuse of aggregate function count()
SELECT a FROM t WHERE sum(a) > 1 => 1 misuse of aggregate function sum()
SELECT a FROM t GROUP BY count(*) => 1 aggregate functions are not allowed in the GROUP BY clause
-- but: 1 misuse of aggregate function count()
SELECT sum(sum(a)) FROM t => 1 misuse of aggregate function sum()
SELECT sum(count(*)) FROM t => 1 misuse of aggregate function count()
SELECT row_number() FROM t => 1 misuse of window function row_number()
SELECT a FROM t WHERE row_number() OVER () => 1 misuse of window function row_number()
SELECT abs(1) OVER () => 1 abs() may not be used as a window function
SELECT abs(1) FILTER (WHERE 1) => 1 FILTER may not be used with non-aggregate abs()
SELECT count(DISTINCT a, b) FROM t => 1 wrong number of arguments to function count()
SELECT group_concat(DISTINCT a, b) FROM t => 1 DISTINCT aggregates must have exactly one argument
SELECT RAISE(ABORT, 'no') => 1 RAISE() may only be used within a trigger-program
-- but: 1811 no
SELECT ntile(0) OVER () FROM (SELECT 1) => 1 argument of ntile must be a positive integer
SELECT load_extension('x') => 1 not authorized

@ syntax
CREATE TABLE t(a, b)
SELEC 1 => 1 near "SELEC": syntax error
SELECT => 1 incomplete input
SELECT 1 FROM => 1 incomplete input
SELECT 1, FROM t => 1 near "FROM": syntax error
SELECT 1 1 => 1 near "1": syntax error
SELECT a b c FROM t => 1 near "c": syntax error
SELECT * FROM t WHERE => 1 incomplete input
SELECT * FROM t WHER a = 1 => 1 near "a": syntax error
SELECT * FROM t ORDER a => 1 near "a": syntax error
SELECT * FROM t LIMIT => 1 incomplete input
SELECT (1 => 1 incomplete input
SELECT 1) => 1 near ")": syntax error
SELECT 'abc => 1 unrecognized token: "'abc"
SELECT "abc => 1 unrecognized token: ""abc"
SELECT [abc => 1 unrecognized token: "[abc"
SELECT # => 1 unrecognized token: "#"
SELECT 1a => 1 unrecognized token: "1a"
SELECT 0x => 1 unrecognized token: "0x"
SELECT x'0' => 1 unrecognized token: "x'0'"
SELECT x'zz' => 1 unrecognized token: "x'zz'"
SELECT @ => 1 unrecognized token: "@"
SELECT $ => 1 unrecognized token: "$"
SELECT * => 1 no tables specified
SELECT t.* => 1 no such table: t
INSERT INTO t => 1 incomplete input
INSERT t VALUES (1, 2) => 1 near "t": syntax error
INSERT INTO t VALUES => 1 incomplete input
INSERT INTO t VALUES () => 1 near ")": syntax error
INSERT INTO t(a, b) VALUES (1, ) => 1 near ")": syntax error
UPDATE t => 1 incomplete input
UPDATE t SET => 1 incomplete input
UPDATE t SET a => 1 incomplete input
DELETE t => 1 near "t": syntax error
DELETE FROM t WHERE a = 1 AND => 1 incomplete input
CREATE TABLE => 1 incomplete input
CREATE TABLE x => 1 incomplete input
CREATE TABLE x() => 1 near ")": syntax error
CREATE TABLE x(a, ) => 1 near ")": syntax error
CREATE TABLE x(a INTEGER PRIMARY) => 1 near ")": syntax error
CREATE TABLE select(a) => 1 near "select": syntax error
CREATE INDEX => 1 incomplete input
CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1 => 1 incomplete input
CREATE TRIGGER g AFTER INSERT ON t BEGIN END => 1 near "END": syntax error
CREATE UNIQUE TABLE x(a) => 1 near "TABLE": syntax error
DROP => 1 incomplete input
DROP t => 1 near "t": syntax error
ALTER TABLE t => 1 incomplete input
ALTER TABLE t ADD => 1 incomplete input
BEGIN nope => 1 near "nope": syntax error
PRAGMA => 1 incomplete input
PRAGMA user_version = => 1 incomplete input
EXPLAIN => 1 incomplete input
; SELECT FROM t => 1 near "FROM": syntax error
SELECT 1 LIMIT 1, 2, 3 => 1 near ",": syntax error
SELECT a FROM t UNION => 1 incomplete input
SELECT a FROM t ORDER BY a UNION SELECT 1 => 1 ORDER BY clause should come after UNION not before
SELECT a FROM t LIMIT 1 UNION SELECT 1 => 1 LIMIT clause should come after UNION not before
SELECT CASE 1 END => 1 near "END": syntax error
SELECT CASE WHEN 1 THEN 2 => 1 incomplete input
SELECT 1 BETWEEN 2 => 1 incomplete input
SELECT NOT => 1 incomplete input
SELECT 1 IS => 1 incomplete input
WITH x AS SELECT 1 SELECT * FROM x => 1 near "SELECT": syntax error

@ definitions that make no sense
CREATE TABLE t(a, b)
CREATE TABLE x(a PRIMARY KEY, b PRIMARY KEY) => 1 table "x" has more than one primary key
CREATE TABLE x(a, PRIMARY KEY (a), PRIMARY KEY (a)) => 1 table "x" has more than one primary key
CREATE TABLE x(a, PRIMARY KEY (b)) => 1 no such column: b
CREATE TABLE x(a, UNIQUE (b)) => 1 no such column: b
CREATE TABLE x(a TEXT PRIMARY KEY AUTOINCREMENT) => 1 AUTOINCREMENT is only allowed on an INTEGER PRIMARY KEY
CREATE TABLE x(a INT PRIMARY KEY AUTOINCREMENT) => 1 AUTOINCREMENT is only allowed on an INTEGER PRIMARY KEY
CREATE TABLE x(a) WITHOUT ROWID => 1 PRIMARY KEY missing on table x
CREATE TABLE x(a INTEGER PRIMARY KEY AUTOINCREMENT) WITHOUT ROWID => 1 AUTOINCREMENT not allowed on WITHOUT ROWID tables
CREATE TABLE x(a) STRICT => 1 missing datatype for x.a
CREATE TABLE x(a NOPE) STRICT => 1 unknown datatype for x.a: "NOPE"
CREATE TABLE x(a) NOPE => 1 unknown table option: NOPE
CREATE TABLE x(a CHECK (nope)) => 1 no such column: nope
CREATE TABLE x(a CHECK (a = (SELECT 1))) => 1 subqueries prohibited in CHECK constraints
CREATE TABLE x(a CHECK (count(a))) => 1 misuse of aggregate function count()
CREATE TABLE x(a DEFAULT (b)) => 1 default value of column [a] is not constant
CREATE TABLE x(a DEFAULT (SELECT 1)) => 1 near "SELECT": syntax error
CREATE TABLE x(a AS (1)) => 1 must have at least one non-generated column
CREATE TABLE x(a, b AS (nope)) => 1 no such column: nope
CREATE TABLE x(a, b AS (a) DEFAULT 1) => 1 cannot use DEFAULT on a generated column
CREATE TABLE x(a AS (b), b AS (a)) => 1 must have at least one non-generated column
CREATE TABLE x(a, b AS (a) PRIMARY KEY) => 1 generated columns cannot be part of the PRIMARY KEY
CREATE TABLE x(a REFERENCES t(a, b)) => 1 foreign key on a should reference only one column of table t
CREATE TABLE x(a, FOREIGN KEY (a) REFERENCES t(a, b)) => 1 number of columns in foreign key does not match the number of columns in the referenced table
CREATE TABLE x(a, FOREIGN KEY (nope) REFERENCES t(a)) => 1 unknown column "nope" in foreign key definition
CREATE TABLE x AS SELECT nope => 1 no such column: nope
CREATE INDEX i ON t(a, (SELECT 1)) => 1 subqueries prohibited in index expressions
CREATE INDEX i ON t(random()) => 1 non-deterministic functions prohibited in index expressions
CREATE INDEX i ON t(a) WHERE random() => 1 non-deterministic functions prohibited in partial index WHERE clauses
CREATE INDEX i ON t(a) WHERE (SELECT 1) => 1 subqueries prohibited in partial index WHERE clauses
CREATE INDEX i ON t(?) => 1 parameters prohibited in index expressions
CREATE INDEX i ON t(count(a)) => 1 misuse of aggregate function count()
CREATE VIEW v AS SELECT ? => 1 parameters are not allowed in views
CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT ?; END => 1 trigger cannot use variables
CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO main.t VALUES (1, 2); END => 1 qualified table names are not allowed on INSERT, UPDATE, and DELETE statements within triggers
-- but: 1 near ".": syntax error
CREATE TRIGGER g AFTER UPDATE OF nope ON t BEGIN SELECT 1; END
UPDATE t SET a = 1
CREATE VIRTUAL TABLE x USING nope(a) => 1 no such module: nope
ALTER TABLE t ADD COLUMN c PRIMARY KEY => 1 Cannot add a PRIMARY KEY column
ALTER TABLE t ADD COLUMN c UNIQUE => 1 Cannot add a UNIQUE column
INSERT INTO t VALUES (1, 2)
ALTER TABLE t ADD COLUMN c NOT NULL => 1 Cannot add a NOT NULL column with default value NULL
ALTER TABLE t ADD COLUMN c DEFAULT CURRENT_TIMESTAMP => 1 Cannot add a column with non-constant default
ALTER TABLE t ADD COLUMN c DEFAULT (1 + random()) => 1 Cannot add a column with non-constant default
ALTER TABLE t ADD COLUMN c AS (1) STORED => 1 cannot add a STORED column

@ columns that have to stay
CREATE TABLE t(a PRIMARY KEY, b UNIQUE, c, d, e CHECK (e > 0), f, g AS (f), h)
CREATE INDEX i ON t(c)
CREATE INDEX j ON t(h) WHERE d
CREATE TABLE one(a)
ALTER TABLE t DROP COLUMN a => 1 cannot drop PRIMARY KEY column: "a"
ALTER TABLE t DROP COLUMN b => 1 cannot drop UNIQUE column: "b"
ALTER TABLE t DROP COLUMN c => 1 error in index i after drop column: no such column: c
ALTER TABLE t DROP COLUMN d => 1 error in index j after drop column: no such column: d
-- but: 1 cannot drop column "d": indexed
ALTER TABLE t DROP COLUMN f => 1 error in table t after drop column: no such column: f
ALTER TABLE one DROP COLUMN a => 1 cannot drop column "a": no other columns exist
DROP INDEX sqlite_autoindex_t_1 => 1 index associated with UNIQUE or PRIMARY KEY constraint cannot be dropped

@ constraints
CREATE TABLE t(id INTEGER PRIMARY KEY, u UNIQUE, n NOT NULL DEFAULT 0, c CHECK (c > 0), d CONSTRAINT small CHECK (d < 10), e, f, UNIQUE (e, f))
CREATE TABLE k(a TEXT PRIMARY KEY, b, c, PRIMARY KEY (a)) => 1 table "k" has more than one primary key
CREATE TABLE k(a, b, c, PRIMARY KEY (a, b))
CREATE TABLE w(a PRIMARY KEY, b) WITHOUT ROWID
CREATE TABLE s(a INT, b TEXT, c REAL, d BLOB, e ANY) STRICT
CREATE UNIQUE INDEX x ON t(lower(f)) WHERE f <> 'z'
INSERT INTO t VALUES (1, 1, 1, 1, 1, 1, 'a')
INSERT INTO k VALUES (1, 2, 3)
INSERT INTO w VALUES (1, 2)
INSERT INTO t(id) VALUES (1) => 1555 UNIQUE constraint failed: t.id
INSERT INTO t(rowid) VALUES (1) => 1555 UNIQUE constraint failed: t.id
INSERT INTO t(u) VALUES (1) => 2067 UNIQUE constraint failed: t.u
INSERT INTO t(n) VALUES (NULL) => 1299 NOT NULL constraint failed: t.n
INSERT INTO t(c) VALUES (0) => 275 CHECK constraint failed: c > 0
INSERT INTO t(d) VALUES (11) => 275 CHECK constraint failed: small
INSERT INTO t(e, f) VALUES (1, 'a') => 2067 UNIQUE constraint failed: index 'x'
INSERT INTO t(f) VALUES ('A') => 2067 UNIQUE constraint failed: index 'x'
INSERT INTO k VALUES (1, 2, 4) => 1555 UNIQUE constraint failed: k.a, k.b
INSERT INTO w VALUES (1, 3) => 1555 UNIQUE constraint failed: w.a
INSERT INTO w VALUES (NULL, 3) => 1299 NOT NULL constraint failed: w.a
INSERT INTO s(a) VALUES ('x') => 3091 cannot store TEXT value in INT column s.a
INSERT INTO s(a) VALUES (1.5) => 3091 cannot store REAL value in INT column s.a
INSERT INTO s(b) VALUES (x'00') => 3091 cannot store BLOB value in TEXT column s.b
INSERT INTO s(c) VALUES ('x') => 3091 cannot store TEXT value in REAL column s.c
INSERT INTO s(d) VALUES (1) => 3091 cannot store INT value in BLOB column s.d
INSERT INTO t(id) VALUES ('x') => 20 datatype mismatch
INSERT INTO t(id) VALUES (1.5) => 20 datatype mismatch
INSERT INTO t(id, u) VALUES (2, 2), (3, 3)
UPDATE t SET id = 1 WHERE id = 2 => 1555 UNIQUE constraint failed: t.id
UPDATE t SET u = 1 WHERE id = 2 => 2067 UNIQUE constraint failed: t.u
UPDATE t SET n = NULL => 1299 NOT NULL constraint failed: t.n
UPDATE t SET c = -1 => 275 CHECK constraint failed: c > 0
UPDATE t SET id = 'x' => 20 datatype mismatch
UPDATE t SET id = NULL WHERE id = 2 => 20 datatype mismatch
UPDATE k SET a = NULL, b = NULL
CREATE UNIQUE INDEX y ON t(n) => 2067 UNIQUE constraint failed: t.n
SELECT 1 LIMIT 'a' => 20 datatype mismatch
SELECT 1 LIMIT 1 OFFSET 'a' => 20 datatype mismatch
SELECT 1 LIMIT 1.5 => 20 datatype mismatch

@ rowids without a column of their own
CREATE TABLE t(a)
INSERT INTO t(rowid, a) VALUES (1, 1)
INSERT INTO t(rowid, a) VALUES (1, 1) => 2579 UNIQUE constraint failed: t.rowid
INSERT INTO t(rowid, a) VALUES ('x', 1) => 20 datatype mismatch
INSERT INTO t(rowid) VALUES (9223372036854775807)
CREATE TABLE auto(a INTEGER PRIMARY KEY AUTOINCREMENT)
INSERT INTO auto VALUES (9223372036854775807)
INSERT INTO auto VALUES (NULL) => 13 database or disk is full

@ foreign keys
PRAGMA foreign_keys = ON
CREATE TABLE p(id INTEGER PRIMARY KEY, a, b UNIQUE)
CREATE TABLE c(a REFERENCES p(id), b REFERENCES p(b))
CREATE TABLE far(a REFERENCES nope(a))
CREATE TABLE later(a REFERENCES p(id) DEFERRABLE INITIALLY DEFERRED)
INSERT INTO p VALUES (1, 1, 1), (2, 2, 2)
INSERT INTO c VALUES (1, 1)
INSERT INTO c VALUES (5, 1) => 787 FOREIGN KEY constraint failed
INSERT INTO c VALUES (1, 5) => 787 FOREIGN KEY constraint failed
UPDATE c SET a = 5 => 787 FOREIGN KEY constraint failed
INSERT INTO far VALUES (1) => 1 no such table: main.nope
CREATE TABLE bad(a REFERENCES p(a))
INSERT INTO bad VALUES (1) => 1 foreign key mismatch - "bad" referencing "p"
INSERT INTO later VALUES (7) => 787 FOREIGN KEY constraint failed
BEGIN
INSERT INTO later VALUES (7)
COMMIT => 787 FOREIGN KEY constraint failed
ROLLBACK
PRAGMA foreign_key_check(bad) => 1 foreign key mismatch - "bad" referencing "p"
PRAGMA foreign_key_check(nope) => 1 no such table: nope

@ foreign keys of parents
PRAGMA foreign_keys = ON
CREATE TABLE p(id INTEGER PRIMARY KEY, a, b UNIQUE)
CREATE TABLE c(a REFERENCES p(id), b REFERENCES p(b) ON DELETE RESTRICT)
INSERT INTO p VALUES (1, 1, 1), (2, 2, 2)
INSERT INTO c VALUES (1, 2)
DELETE FROM p WHERE id = 1 => 787 FOREIGN KEY constraint failed
DELETE FROM p WHERE id = 2 => 1811 FOREIGN KEY constraint failed
UPDATE p SET id = 5 WHERE id = 1 => 787 FOREIGN KEY constraint failed
DROP TABLE p => 1811 FOREIGN KEY constraint failed
REPLACE INTO p VALUES (1, 5, 5)

@ triggers
CREATE TABLE t(a)
CREATE TRIGGER abort BEFORE INSERT ON t WHEN NEW.a = 1 BEGIN SELECT RAISE(ABORT, 'not one'); END
CREATE TRIGGER fail BEFORE INSERT ON t WHEN NEW.a = 2 BEGIN SELECT RAISE(FAIL, 'not two'); END
CREATE TRIGGER back BEFORE INSERT ON t WHEN NEW.a = 3 BEGIN SELECT RAISE(ROLLBACK, 'not three'); END
CREATE TRIGGER lost BEFORE INSERT ON t WHEN NEW.a = 4 BEGIN INSERT INTO nope VALUES (1); END
INSERT INTO t VALUES (1) => 1 no such table: main.nope
DROP TRIGGER lost
INSERT INTO t VALUES (1) => 1811 not one
INSERT INTO t VALUES (2) => 1811 not two
INSERT INTO t VALUES (3) => 1811 not three
CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT OLD.a; END
INSERT INTO t VALUES (5) => 1 no such column: OLD.a
-- but: 1 OLD references are only valid in UPDATE and DELETE triggers
DROP TRIGGER x
CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT NEW.nope; END
INSERT INTO t VALUES (5) => 1 no such column: NEW.nope
-- but: 1 no such column: new.nope

@ transactions
CREATE TABLE t(a)
COMMIT => 1 cannot commit - no transaction is active
ROLLBACK => 1 cannot rollback - no transaction is active
END => 1 cannot commit - no transaction is active
RELEASE x => 1 no such savepoint: x
ROLLBACK TO x => 1 no such savepoint: x
BEGIN
BEGIN => 1 cannot start a transaction within a transaction
BEGIN IMMEDIATE => 1 cannot start a transaction within a transaction
ROLLBACK TO x => 1 no such savepoint: x
RELEASE x => 1 no such savepoint: x
VACUUM => 1 cannot VACUUM from within a transaction
ROLLBACK
SAVEPOINT x
BEGIN => 1 cannot start a transaction within a transaction
RELEASE x

@ a database that is only to be read
CREATE TABLE t(a)
PRAGMA query_only = ON
INSERT INTO t VALUES (1) => 8 attempt to write a readonly database
CREATE TABLE u(a) => 8 attempt to write a readonly database
DROP TABLE t => 8 attempt to write a readonly database
DELETE FROM t => 8 attempt to write a readonly database

@ views that lead nowhere
CREATE TABLE t(a)
CREATE VIEW v AS SELECT nope FROM t
CREATE VIEW w AS SELECT * FROM nope
CREATE VIEW x AS SELECT * FROM y
CREATE VIEW y AS SELECT * FROM x
SELECT * FROM v => 1 no such column: nope
SELECT * FROM w => 1 no such table: main.nope
SELECT * FROM x => 1 view x is circularly defined

@ WITH
WITH x AS (SELECT * FROM x) SELECT * FROM x => 1 circular reference: x
WITH x AS (SELECT 1), x AS (SELECT 2) SELECT * FROM x => 1 duplicate WITH table name: x
WITH RECURSIVE x(a) AS (SELECT 1 UNION ALL SELECT count(*) FROM x) SELECT * FROM x => 1 recursive aggregate queries not supported
WITH RECURSIVE x(a) AS (SELECT a FROM x) SELECT * FROM x => 1 circular reference: x
WITH RECURSIVE x(a) AS (SELECT 1 UNION ALL SELECT a FROM x ORDER BY nope) SELECT * FROM x => 1 1st ORDER BY term does not match any column in the result set

@ joins
CREATE TABLE t(a, b)
CREATE TABLE u(a, c)
SELECT * FROM t NATURAL JOIN u ON t.a = u.a => 1 a NATURAL join may not have an ON or USING clause
SELECT * FROM t NATURAL JOIN u USING (a) => 1 a NATURAL join may not have an ON or USING clause
SELECT * FROM t LEFT u => 1 incomplete input
SELECT * FROM t INNER OUTER JOIN u => 1 unknown join type: INNER OUTER
SELECT * FROM t JOIN u ON t.a = u.a WHERE v.a = 1 => 1 no such column: v.a
SELECT * FROM pragma_table_info('t', 'main', 'x') => 1 too many arguments on pragma_table_info() - max 2
SELECT * FROM t(1) => 1 't' is not a function

@ foreign keys that lead to no key
PRAGMA foreign_keys = ON
CREATE TABLE p(a, b)
CREATE TABLE c(x REFERENCES p(a), y)
INSERT INTO p VALUES (1, 1)
INSERT INTO p VALUES (1, 1), (2, 2) => 1 foreign key mismatch - "c" referencing "p"
UPDATE p SET b = 5
UPDATE p SET a = 5 => 1 foreign key mismatch - "c" referencing "p"
DELETE FROM p => 1 foreign key mismatch - "c" referencing "p"
INSERT INTO c VALUES (NULL, 1) => 1 foreign key mismatch - "c" referencing "p"
UPDATE c SET y = 5
DELETE FROM c => 1 foreign key mismatch - "c" referencing "p"
CREATE TABLE t(a)
CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM p; END
INSERT INTO t VALUES (1) => 1 foreign key mismatch - "c" referencing "p"
DROP TABLE p
INSERT INTO c VALUES (1, 1) => 1 no such table: main.p
CREATE TABLE p(a PRIMARY KEY)
INSERT INTO p VALUES (1)
INSERT INTO c VALUES (1, 1)
INSERT INTO c VALUES (2, 1) => 787 FOREIGN KEY constraint failed

@ tables that are dropped all the same
PRAGMA foreign_keys = ON
CREATE TABLE p(a, b, c, PRIMARY KEY (a, b))
CREATE TABLE c(x REFERENCES p, y)
DROP TABLE p
CREATE TABLE s(a, b REFERENCES s(a))
DROP TABLE s

@ what a failed statement has counted
PRAGMA foreign_keys = ON
CREATE TABLE u(a INTEGER PRIMARY KEY)
CREATE TABLE t(a INTEGER PRIMARY KEY, b REFERENCES t(a) DEFERRABLE INITIALLY DEFERRED, c REFERENCES u(a))
INSERT OR FAIL INTO t(b, c) VALUES (6, 5) => 787 FOREIGN KEY constraint failed
BEGIN
COMMIT

@ a parent that is a child as well
PRAGMA foreign_keys = ON
CREATE TABLE top(a PRIMARY KEY)
CREATE TABLE p(a, b, c REFERENCES top(a))
CREATE TABLE c(x REFERENCES p(a))
UPDATE p SET b = 1
UPDATE p SET c = 1 => 1 foreign key mismatch - "c" referencing "p"
CREATE TABLE a(x INTEGER PRIMARY KEY, y)
CREATE TABLE b(x, y REFERENCES a(x) ON UPDATE SET NULL)
CREATE TABLE d(z REFERENCES b(x))
UPDATE a SET y = 8

@ names as they were written
CREATE TABLE "User"("Id" INTEGER PRIMARY KEY, "eMail" TEXT UNIQUE NOT NULL, a, b, UNIQUE(a, b))
CREATE TABLE "Two Words"("Key" PRIMARY KEY)
CREATE TABLE Exact(N INT) STRICT
CREATE UNIQUE INDEX Upper ON "User"(upper("eMail"))
INSERT INTO "User" VALUES (1, 'a', 1, 1)
INSERT INTO user VALUES (1, 'b', 1, 2) => 1555 UNIQUE constraint failed: User.Id
INSERT INTO user VALUES (2, 'a', 1, 2) => 2067 UNIQUE constraint failed: index 'Upper'
INSERT INTO user VALUES (2, 'A', 1, 2) => 2067 UNIQUE constraint failed: index 'Upper'
INSERT INTO user VALUES (2, 'b', 1, 1) => 2067 UNIQUE constraint failed: User.a, User.b
UPDATE USER SET email = NULL => 1299 NOT NULL constraint failed: User.eMail
INSERT INTO "two words" VALUES (1), (1) => 1555 UNIQUE constraint failed: Two Words.Key
INSERT INTO exact VALUES ('x') => 3091 cannot store TEXT value in INT column Exact.N
INSERT INTO USER VALUES (1) => 1 table USER has 4 columns but 1 values were supplied
INSERT INTO User(Nope) VALUES (1) => 1 table User has no column named Nope
SELECT * FROM "User" INDEXED BY Nope => 1 no such index: Nope
DROP INDEX Nope => 1 no such index: Nope
DROP TRIGGER "No Pe" => 1 no such trigger: No Pe
DROP VIEW Nope => 1 no such view: Nope
DROP VIEW USER => 1 use DROP TABLE to delete table User
CREATE VIEW Seen AS SELECT 1
DROP TABLE SEEN => 1 use DROP VIEW to delete view Seen

@ names in foreign keys, as they were written
PRAGMA foreign_keys = ON
CREATE TABLE "Parent"(A, B)
CREATE TABLE Child(X REFERENCES PARENT(A))
INSERT INTO parent VALUES (1, 1)
DELETE FROM parent => 1 foreign key mismatch - "Child" referencing "PARENT"
INSERT INTO CHILD VALUES (1) => 1 foreign key mismatch - "Child" referencing "PARENT"

@ constraints that have a resolution of their own
CREATE TABLE t(id INTEGER PRIMARY KEY, a UNIQUE ON CONFLICT FAIL, b NOT NULL ON CONFLICT ROLLBACK)
INSERT INTO t VALUES (1, 1, 1), (2, 2, 2)
INSERT INTO t VALUES (3, 1, 3) => 2067 UNIQUE constraint failed: t.a
INSERT INTO t VALUES (3, 3, NULL) => 1299 NOT NULL constraint failed: t.b
INSERT OR FAIL INTO t VALUES (3, 1, 3) ON CONFLICT (a) DO UPDATE SET id = 2 => 1555 UNIQUE constraint failed: t.id
