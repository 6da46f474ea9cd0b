-- @ quoted columns of a temporary table
CREATE TEMP TABLE pick(id, label); INSERT INTO pick VALUES (1, 'one'); SELECT "id", "label", "neither" FROM pick;
SELECT "label" FROM temp.pick; SELECT "rowid" FROM pick; UPDATE pick SET label = "label" || "!" WHERE "id" = 1 RETURNING "label";
DELETE FROM pick WHERE "id" != 1; SELECT * FROM pick; SELECT "name" FROM sqlite_temp_master; SELECT "name" FROM temp.sqlite_master;
-- @ a DELETE that asks a temporary table which rows stay
CREATE TABLE account(id INTEGER PRIMARY KEY); INSERT INTO account VALUES (1), (2); CREATE TEMP TABLE stay(ref INT); INSERT INTO stay VALUES (1);
DELETE FROM "account" WHERE "id" NOT IN (SELECT "ref" FROM "stay"); SELECT * FROM account;
-- @ the row of the maximum, in a temporary table
CREATE TEMP TABLE reading(device, at, v); INSERT INTO reading VALUES (1, 1, 'old'), (1, 3, 'new'), (1, 2, 'mid'); SELECT device, max(at), v FROM reading GROUP BY device;
-- @ a view keeps its table when a temporary one has that name
CREATE TABLE price(n); INSERT INTO price VALUES (1); CREATE VIEW listed AS SELECT * FROM price; CREATE TEMP TABLE IF NOT EXISTS price(n); INSERT INTO temp.price VALUES (2); SELECT * FROM listed;
CREATE VIEW nested AS SELECT "n", n IN price AS found, (SELECT max(n) FROM price) AS most FROM listed; SELECT * FROM nested;
CREATE TEMP VIEW own AS SELECT * FROM price UNION ALL SELECT * FROM listed; SELECT * FROM own; WITH price(n) AS (SELECT 3) SELECT * FROM own, price;
SELECT 1 IN listed, 2 IN listed;
-- @ a quoted column of a temporary view
CREATE TABLE item(weight); INSERT INTO item VALUES (4); CREATE TEMP VIEW heavy AS SELECT weight AS kg FROM item; SELECT "kg" FROM heavy;
CREATE TEMP VIEW whole AS SELECT * FROM item; SELECT "weight" FROM whole; UPDATE item SET weight = "kg" + 1 FROM heavy; SELECT * FROM item;
-- @ ON names a temporary table further right
CREATE TEMP TABLE a(x); CREATE TEMP TABLE b(y); CREATE TEMP TABLE c(z); INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1); SELECT * FROM a JOIN b ON z = y JOIN c ON z = x;
-- @ qualifiers choose between two tables of one name
CREATE TABLE main.t(a, b); INSERT INTO t VALUES (1, 'x'), (3, 'y'), (2, 'z'); CREATE TABLE temp.t(c, a); INSERT INTO t VALUES ('p', 8), ('q', 9);
SELECT "a", "b", "c" FROM t; SELECT "a", "b", "c" FROM main.t; SELECT "a", "b", "c" FROM TEMP.t; SELECT max(a), * FROM main.t; SELECT max(a), * FROM t;
SELECT * FROM (SELECT * FROM main.t) AS m, (SELECT * FROM t) AS s WHERE m.a = 1;
UPDATE main.t SET b = "b" || "c"; DELETE FROM main.t WHERE "a" = 2; UPDATE t SET c = "b" || "c"; SELECT * FROM main.t; SELECT * FROM t;
CREATE INDEX main.by_b ON t("b"); CREATE INDEX by_c ON t("c"); SELECT name FROM pragma_index_info('by_b'); SELECT name FROM pragma_index_info('by_c');
DROP TABLE t; SELECT "a", "b", "c" FROM t;
-- @ a temporary table hides a view and its triggers
CREATE TABLE log(a); CREATE VIEW main.v AS SELECT 1 AS a;
CREATE TRIGGER main.g INSTEAD OF UPDATE ON v BEGIN INSERT INTO log VALUES (NEW.a); END;
CREATE TEMP TABLE v(a); INSERT INTO v VALUES (5); UPDATE v SET a = a + 1; UPDATE main.v SET a = a + 1;
SELECT * FROM v; SELECT * FROM main.v; SELECT * FROM log; DROP VIEW v; DROP TABLE v;
CREATE TEMP VIEW v AS SELECT a + 10 AS a FROM main.v; SELECT * FROM v; UPDATE v SET a = 0; DROP VIEW v; UPDATE v SET a = 7; SELECT * FROM log;
-- @ a permanent trigger reads and writes permanent tables
CREATE TABLE t(a); CREATE TABLE rate(n); CREATE TABLE total(k PRIMARY KEY, n); INSERT INTO rate VALUES (1); INSERT INTO total VALUES (0, 0);
CREATE TRIGGER g AFTER INSERT ON t BEGIN
  INSERT INTO total VALUES (0, 0) ON CONFLICT(k) DO UPDATE SET n = n + (SELECT "n" FROM rate) + (SELECT count(*) FROM json_each('[1]'));
END;
CREATE TEMP TABLE rate(m, n); CREATE TEMP TABLE total(k PRIMARY KEY, n); INSERT INTO rate VALUES (100, 200);
INSERT INTO t VALUES (1); SELECT * FROM main.total; SELECT * FROM total;
-- @ the body of a temporary trigger
CREATE TABLE t(a); CREATE TEMP TABLE reading(at, v); CREATE TABLE log(x, y); INSERT INTO reading VALUES (1, 'old'), (3, 'new'), (2, 'mid');
CREATE TEMP TRIGGER g AFTER INSERT ON t WHEN NEW.a != "no" BEGIN INSERT INTO log SELECT max("at"), "v" FROM reading; INSERT INTO log VALUES ("text", NEW.a IN t); END;
INSERT INTO t VALUES ('no'), ('yes'); SELECT * FROM log;
-- @ changes of a temporary table leave the permanent one of that name alone
CREATE TABLE main.tree(id INTEGER PRIMARY KEY, up REFERENCES tree, note); INSERT INTO tree VALUES (1, NULL, 'a'), (2, 1, 'b'); CREATE VIEW main.notes AS SELECT note FROM tree;
CREATE TEMP TABLE tree(id, up, note); INSERT INTO tree VALUES (1, 2, 3); DELETE FROM tree; ALTER TABLE tree DROP up; ALTER TABLE tree DROP note;
ALTER TABLE tree ADD extra; ALTER TABLE tree RENAME id TO key; INSERT INTO tree VALUES (1, 2); SELECT * FROM tree; DROP TABLE tree;
SELECT * FROM tree; SELECT * FROM notes; SELECT * FROM pragma_foreign_key_list('tree');
-- @ temporary tables without rowid, with stored columns and with AUTOINCREMENT
CREATE TABLE main.w(k, v); CREATE TEMP TABLE w(k TEXT PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO main.w VALUES ('b', 1), ('a', 2); INSERT INTO w VALUES ('d', 1), ('c', 2), ('e', 3);
SELECT last_insert_rowid(); SELECT group_concat(k) FROM main.w; SELECT k FROM w LIMIT 1; SELECT k FROM main.w LIMIT 1; SELECT rowid FROM main.w; SELECT "rowid" FROM w;
CREATE TEMP TABLE s(a, b AS ("a" * 2) STORED); INSERT INTO s VALUES (4); SELECT "b" FROM s;
CREATE TEMP TABLE c(id INTEGER PRIMARY KEY AUTOINCREMENT); CREATE TABLE main.Invoice(id INTEGER PRIMARY KEY AUTOINCREMENT);
INSERT INTO c VALUES (5); DELETE FROM c; INSERT INTO c VALUES (NULL); INSERT INTO Invoice VALUES (NULL);
SELECT "id" FROM c; SELECT * FROM main.sqlite_sequence; SELECT * FROM temp.sqlite_sequence;
-- @ column names of a view over VALUES
CREATE VIEW level(id, name) AS VALUES (1, 'low'), (2, 'high'); SELECT "name" FROM level; SELECT name FROM level WHERE id = 2; SELECT * FROM level;
CREATE VIEW bare AS VALUES (1, 'low'); SELECT "column2" FROM bare; CREATE VIEW mixed(n) AS VALUES (2) UNION SELECT 1; SELECT "n" FROM mixed ORDER BY n;
CREATE TABLE t(id, label); INSERT INTO t VALUES (2, NULL); UPDATE t SET label = "name" FROM level WHERE level.id = t.id; SELECT * FROM t;
-- @ a view with column names uses its own aliases
CREATE TABLE t(a); INSERT INTO t VALUES (1), (2), (3);
CREATE VIEW v(n) AS SELECT a * 2 AS twice FROM t WHERE "twice" < 5 ORDER BY "twice" DESC; SELECT "n" FROM v ORDER BY 1;
CREATE VIEW u(n) AS SELECT a FROM t UNION SELECT 0 ORDER BY a LIMIT 2; SELECT n FROM u;
-- @ quoted names that are not found and still are columns
CREATE TABLE t(a); INSERT INTO t VALUES (1); CREATE VIEW early AS SELECT * FROM late; CREATE TABLE late(x); INSERT INTO late VALUES (7);
SELECT "x" FROM early; UPDATE t SET a = "x" FROM early; SELECT * FROM t;
WITH one AS (SELECT * FROM two), two AS (SELECT 5 AS y) SELECT "y" FROM one;
WITH t AS (SELECT * FROM late), late AS (SELECT 6 AS z) SELECT "z" FROM t;
SELECT "a:1" FROM (SELECT a, a + 1 AS a FROM t); SELECT "value", "rowid" + 0 = "rowid" FROM json_each('[4]');
SELECT a FROM t UNION SELECT x + 1 AS y FROM late ORDER BY "y" DESC;
-- @ quoted names in the checks of a new table and a new column
CREATE TABLE t(a, CHECK ("rowid" < 3)); INSERT INTO t VALUES (1); ALTER TABLE t ADD n DEFAULT 1 CHECK ("n" < 5);
INSERT OR IGNORE INTO t VALUES (2, 9); INSERT INTO t VALUES (3, 4); INSERT OR IGNORE INTO t VALUES (4, 4); SELECT * FROM t;
-- @ a temporary view outlives its tables
CREATE TEMP TABLE a(k, x); CREATE TEMP TABLE b(k, y); CREATE TEMP VIEW both_ AS SELECT * FROM a JOIN b USING (k); DROP TABLE b; SELECT "x" FROM a; SELECT * FROM both_;
CREATE TEMP TABLE b(k, z); INSERT INTO a VALUES (1, 2); INSERT INTO b VALUES (1, 3); SELECT "z" FROM both_;
-- @ the column list of a WITH keeps its letter case
WITH RECURSIVE n(Nth, Twice) AS (VALUES (1, 2) UNION ALL SELECT nth + 1, twice + 2 FROM n WHERE nth < 2) SELECT *, nth, N.TWICE + 1 FROM n ORDER BY Nth DESC;
-- @ a temporary view joins permanent tables
CREATE TABLE a(k, x); CREATE TABLE b(k, y); INSERT INTO a VALUES (1, 2); INSERT INTO b VALUES (1, 3);
CREATE TEMP VIEW alike AS SELECT * FROM a NATURAL JOIN b; SELECT * FROM alike; SELECT "y" FROM alike;
-- @ an alias of the result in ON
CREATE TABLE a(k, x); CREATE TABLE b(j); INSERT INTO a VALUES (1, 2), (3, 4); INSERT INTO b VALUES (2), (3);
SELECT x AS z FROM a JOIN b ON "z" = j; SELECT x + 1 AS z, j FROM a LEFT JOIN b ON z = j; SELECT x AS k FROM a JOIN b ON k = j;
-- @ names of columns with COLLATE, in parentheses, and of the rowid
CREATE TABLE a(id INTEGER PRIMARY KEY, k); INSERT INTO a VALUES (4, 1);
SELECT "k" FROM (SELECT k COLLATE nocase FROM a); SELECT "k" FROM (SELECT (k) FROM a); SELECT "oid" FROM (SELECT oid FROM a);
CREATE VIEW v AS SELECT rowid, k COLLATE nocase FROM a; SELECT "id", "k" FROM v; SELECT * FROM v;
-- @ a temporary trigger names a table and a column that are added later
CREATE TABLE t(a); CREATE TABLE s(a); CREATE TABLE log(x);
CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log SELECT "b" FROM s; INSERT INTO log SELECT "c" FROM later; END;
CREATE TABLE later(c); ALTER TABLE s ADD b; INSERT INTO s VALUES (1, 2); INSERT INTO later VALUES (3); INSERT INTO t VALUES (0); SELECT * FROM log;
-- @ foreign keys act on a table that a temporary one hides
CREATE TABLE main.p(id INTEGER PRIMARY KEY); CREATE TABLE main.c(p REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE);
INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1), (2); CREATE TEMP TABLE c(p); INSERT INTO c VALUES (1), (2);
DELETE FROM p WHERE id = 1; UPDATE p SET id = 5; SELECT * FROM c; SELECT * FROM main.c;
-- @ a column that a CHECK names in double quotes is not dropped
CREATE TABLE t(a, b CHECK (b > "a"), c CHECK ("c" > 0)); INSERT INTO t VALUES (1, 2, 3); ALTER TABLE t DROP a; ALTER TABLE t DROP c; SELECT * FROM t;
