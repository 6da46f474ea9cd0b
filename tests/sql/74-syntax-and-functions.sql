-- @ long chains of operators
CREATE TABLE t(a, s); INSERT INTO t VALUES (3, 'x'); SELECT a-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1; SELECT a-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1-1 FROM t;
SELECT length(s||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a||a) AS n, 0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1+0.1 = 11.0 AS exact FROM t;
UPDATE t SET a = a*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7*3%7 WHERE a-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2-a*2 < 0 RETURNING a;
CREATE TABLE u AS SELECT 1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1<<1>>1 AS v; SELECT v FROM u ORDER BY -v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v+v;
-- @ constraint names that name nothing
CREATE TABLE t(a CONSTRAINT x CONSTRAINT y CHECK (a > 0) CONSTRAINT z, b, CONSTRAINT one, CONSTRAINT two CONSTRAINT three CHECK (b > 0), UNIQUE (a) CONSTRAINT four, CONSTRAINT five);
INSERT INTO t VALUES (0, 1); INSERT INTO t VALUES (1, 0); INSERT INTO t VALUES (1, 1), (1, 2); INSERT INTO t VALUES (1, 1);
ALTER TABLE t ADD COLUMN c CONSTRAINT six CONSTRAINT seven CHECK (c > 0); UPDATE t SET c = 0; SELECT * FROM t;
CREATE TABLE u(a, CONSTRAINT x); CREATE TABLE v(a, CONSTRAINT);
-- @ the conflict clause of a CHECK has no effect
CREATE TABLE t(a, CHECK (a <> 1) ON CONFLICT IGNORE CHECK (a <> 2) ON CONFLICT REPLACE); INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); INSERT INTO t VALUES (3); SELECT a FROM t;
CREATE TABLE u(a CHECK (a <> 1) ON CONFLICT IGNORE);
-- @ DEFERRABLE belongs to the last foreign key before it
PRAGMA foreign_keys = ON; CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE n(a DEFERRABLE, b UNIQUE NOT DEFERRABLE INITIALLY IMMEDIATE);
CREATE TABLE a(x REFERENCES p(id) NOT NULL DEFERRABLE INITIALLY DEFERRED); CREATE TABLE b(x REFERENCES p ON DELETE NO ACTION, y DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE c(x REFERENCES p DEFERRABLE INITIALLY DEFERRED UNIQUE NOT DEFERRABLE); ALTER TABLE n ADD COLUMN x REFERENCES p DEFAULT NULL DEFERRABLE INITIALLY DEFERRED;
BEGIN; INSERT INTO a VALUES (1); INSERT INTO b VALUES (1, 1); INSERT INTO c VALUES (1); INSERT INTO n VALUES (1, 1, 1); INSERT INTO p VALUES (1); COMMIT;
SELECT (SELECT count(*) FROM a) AS a, (SELECT count(*) FROM b) AS b, (SELECT count(*) FROM c) AS c, (SELECT count(*) FROM n) AS n;
-- @ a schema name in a CHECK
CREATE TABLE t(a CONSTRAINT x CHECK (main.t.a > 0), CONSTRAINT y CHECK (other . t . a < 9.5)); INSERT INTO t VALUES (0); INSERT INTO t VALUES (10); INSERT INTO t VALUES (1);
SELECT a FROM t; CREATE TABLE u(a CHECK (main.t.a > 0));
-- @ VACUUM with a string in double quotes in a table
CREATE TABLE t(a CHECK (a <> "no"), b AS (a || "!")); INSERT INTO t VALUES ('yes'); VACUUM; INSERT INTO t VALUES ('no'); SELECT * FROM t; SELECT sql FROM sqlite_schema;
-- @ the width of a character of several bytes
SELECT printf('[%3c]', 'é') AS a, printf('[%-4.2c]', '€uro') AS b, printf('[%*.*c]', -3, 2, 'ß') AS c, format('%c%c|%5s', 'é', 65, 'é') AS d, hex(printf('%2c', '')) AS e;
-- @ percent signs with flags, and the end of a format
SELECT printf('[%3%|%-3%]%d', 7) AS a, printf('%c %', 'x') AS b, printf('%c %y z', 'x') AS c, printf('a' || char(0) || 'b') AS d;
-- @ misplaced digit separators
SELECT 1e_4; SELECT 2.5E-_1; SELECT 3._5; SELECT 1 AS t1e_4, '3._5' AS b;
-- @ hexadecimal column positions
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 'z'), (2, 'Y'), (3, 'z'); SELECT a, b FROM t ORDER BY 0x2 COLLATE NOCASE, 0X01 DESC; SELECT b, count(*) FROM t GROUP BY 0x1 ORDER BY 1;
SELECT a FROM t UNION SELECT 0 ORDER BY 0x1 DESC; SELECT a FROM t ORDER BY 0x10;
-- @ deeply nested JSON is valid
SELECT column1 AS depth, json_valid(printf('%.*c"]\""%.*c', column1, '[', column1, ']')) AS valid FROM (VALUES (499), (500), (501), (1000), (2001));
SELECT json_valid(replace(printf('%.700c1%.700c', '[', '}'), '[', '{"a":')) AS objects, json_valid(printf('%.700c1,%.700c', '[', ']')) AS comma, json_valid(printf('%.700c%.699c', '[', ']')) AS unclosed;
-- @ escapes in the keys of json_each and json_tree
SELECT key FROM json_each('{"caf\u00e9":1,"a\\b":2,"\"q\\\"":3,"tab\t":4,"\ud83d\ude00":5}');
CREATE TABLE t AS SELECT key AS k FROM json_each('{"a\nb":1}'); SELECT k FROM t;
SELECT key, atom FROM json_tree('{"a\/b":[{"\u0041":1}]}') WHERE key IN ('a/b', 'A', 0);
-- @ match() exists, but cannot be called
CREATE TABLE t(a); SELECT match(a, 'x') FROM t; INSERT INTO t VALUES (1); SELECT match(a, 'x') FROM t; SELECT match(a) FROM t;
-- @ a table with an empty name
CREATE TABLE ""(a INT UNIQUE); PRAGMA table_info(""); SELECT name FROM pragma_table_xinfo(''); SELECT count(*) FROM pragma_index_list('');
-- @ names in sqlite_stat1
CREATE TABLE Invoice(Total); CREATE INDEX ByTotal ON Invoice(Total); CREATE TABLE Line(n); INSERT INTO Invoice VALUES (1); INSERT INTO Line VALUES (1);
ANALYZE; SELECT * FROM sqlite_stat1 ORDER BY 1; INSERT INTO Invoice VALUES (2); DELETE FROM Line; BEGIN; ANALYZE invoice; ANALYZE LINE; COMMIT; SELECT * FROM sqlite_stat1 ORDER BY 1;
SELECT changes(); ANALYZE missing;
-- @ integrity_check while CHECK constraints are ignored
CREATE TABLE t(a CHECK (a > 0)); PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (0); PRAGMA integrity_check; SELECT * FROM pragma_quick_check;
PRAGMA ignore_check_constraints = OFF; PRAGMA main.integrity_check; DELETE FROM t;
-- @ the arguments of json_each as columns
CREATE TABLE t(doc); INSERT INTO t VALUES ('[1]'), ('{"a":[2]}'); SELECT json, root FROM t, json_each(doc); SELECT e.json, e.root, value FROM t LEFT JOIN json_each(doc, '$.a') AS e;
