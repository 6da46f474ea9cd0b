-- @ recursive trigger that fires itself after and before an INSERT
PRAGMA recursive_triggers = ON; CREATE TABLE up(n); CREATE TABLE down(n);
CREATE TRIGGER more AFTER INSERT ON up WHEN NEW.n < 6 BEGIN INSERT INTO up VALUES (NEW.n + 1); END;
CREATE TRIGGER less BEFORE INSERT ON down WHEN NEW.n > 0 BEGIN INSERT INTO down VALUES (NEW.n - 1); END;
INSERT INTO up VALUES (1), (4); SELECT changes(), total_changes(), last_insert_rowid(); SELECT rowid, n FROM up;
INSERT INTO down VALUES (3); SELECT rowid, n FROM down;
PRAGMA recursive_triggers = OFF; DELETE FROM up; INSERT INTO up VALUES (1); SELECT n FROM up;
-- @ recursive triggers that delete and update a tree
PRAGMA recursive_triggers = ON; CREATE TABLE folder(id INTEGER PRIMARY KEY, parent INT, name TEXT, path TEXT); CREATE INDEX by_parent ON folder(parent); CREATE TABLE gone(id);
INSERT INTO folder VALUES (1, NULL, 'a', '/a'), (2, 1, 'b', '/a/b'), (3, 2, 'c', '/a/b/c'), (4, 2, 'd', '/a/b/d'), (5, 4, 'e', '/a/b/d/e'), (6, 1, 'f', '/a/f');
CREATE TRIGGER moved AFTER UPDATE OF path ON folder BEGIN UPDATE folder SET path = NEW.path || '/' || name WHERE parent = OLD.id; END;
CREATE TRIGGER removed AFTER DELETE ON folder BEGIN DELETE FROM folder WHERE parent = OLD.id; INSERT INTO gone VALUES (OLD.id); END;
UPDATE folder SET path = '/z' WHERE id = 1; SELECT * FROM folder;
UPDATE folder SET _rowid_ = 7 WHERE id = 6; DELETE FROM folder WHERE id = 2 RETURNING id; SELECT * FROM folder; SELECT * FROM gone;
-- @ recursion through another trigger, a foreign key action and a view
PRAGMA recursive_triggers = ON; PRAGMA foreign_keys = ON;
CREATE TABLE ping(n); CREATE TABLE pong(n);
CREATE TRIGGER serve AFTER INSERT ON ping WHEN NEW.n < 9 BEGIN INSERT INTO pong VALUES (NEW.n + 1); END;
CREATE TRIGGER back AFTER INSERT ON pong BEGIN INSERT INTO ping VALUES (NEW.n + 1); END;
INSERT INTO ping VALUES (0); SELECT * FROM ping; SELECT * FROM pong;
CREATE TABLE box(id INTEGER PRIMARY KEY); CREATE TABLE item(box INT REFERENCES box ON DELETE CASCADE, holds INT);
INSERT INTO box VALUES (1), (2), (3), (4), (5); INSERT INTO item VALUES (1, 2), (2, 3), (3, 4);
CREATE TRIGGER unpack AFTER DELETE ON item BEGIN DELETE FROM box WHERE id = OLD.holds; END;
DELETE FROM box WHERE id = 1; SELECT * FROM box; SELECT * FROM item;
CREATE TABLE digit(d); CREATE VIEW number(n) AS SELECT 0;
CREATE TRIGGER split INSTEAD OF INSERT ON number WHEN NEW.n > 0 BEGIN INSERT INTO number VALUES (NEW.n / 10); INSERT INTO digit VALUES (NEW.n % 10); END;
INSERT INTO number VALUES (40271); SELECT * FROM digit;
-- @ recursion through a temporary trigger on a permanent table
PRAGMA recursive_triggers = ON; CREATE TABLE main.a(n); CREATE TABLE main.b(n);
CREATE TRIGGER main.forth AFTER INSERT ON a WHEN NEW.n < 7 BEGIN INSERT INTO b VALUES (NEW.n + 1); END;
CREATE TEMP TRIGGER back AFTER INSERT ON b BEGIN INSERT INTO a VALUES (NEW.n + 1); END;
INSERT INTO a VALUES (0); SELECT * FROM a; PRAGMA recursive_triggers = OFF; BEGIN; PRAGMA recursive_triggers = ON; INSERT INTO b VALUES (3); COMMIT; SELECT * FROM b;
-- @ recursive triggers inherit the conflict clause
PRAGMA recursive_triggers = ON; CREATE TABLE ring(n UNIQUE); CREATE TABLE seen(n UNIQUE, step); INSERT INTO seen VALUES (2, 'old');
CREATE TRIGGER next AFTER INSERT ON ring BEGIN INSERT INTO seen VALUES (NEW.n, 'new'); INSERT OR IGNORE INTO ring VALUES ((NEW.n + 1) % 4); END;
INSERT INTO ring VALUES (2); INSERT INTO ring VALUES (0); SELECT * FROM ring ORDER BY n; SELECT * FROM seen ORDER BY n;
DELETE FROM ring; DELETE FROM seen; INSERT OR FAIL INTO ring VALUES (0); SELECT * FROM ring ORDER BY n;
CREATE TABLE hits(k PRIMARY KEY, n);
CREATE TRIGGER spread AFTER UPDATE ON hits WHEN NEW.n < 4 BEGIN INSERT INTO hits VALUES (NEW.k, 0) ON CONFLICT DO UPDATE SET n = n + 1; END;
INSERT INTO hits VALUES ('a', 0); UPDATE hits SET n = 1; SELECT * FROM hits;
-- @ RAISE in a recursive trigger
PRAGMA recursive_triggers = ON; CREATE TABLE t(n); CREATE TABLE log(n);
CREATE TRIGGER g BEFORE INSERT ON t BEGIN
  SELECT CASE NEW.n WHEN 3 THEN RAISE(IGNORE) WHEN 13 THEN RAISE(ABORT, 'unlucky') WHEN 23 THEN RAISE(FAIL, 'enough') END;
  INSERT INTO log VALUES (NEW.n); INSERT INTO t VALUES (NEW.n + 1); END;
INSERT INTO t VALUES (0); BEGIN; INSERT INTO t VALUES (2); INSERT INTO t VALUES (10); INSERT INTO t VALUES (20); COMMIT; SELECT * FROM t; SELECT * FROM log;
-- @ a recursive trigger that is replaced, renamed and dropped
PRAGMA recursive_triggers = ON; CREATE TABLE t(n, spare);
CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.n < 4 BEGIN INSERT INTO t(n) VALUES (NEW.n + 1); END; INSERT INTO t(n) VALUES (0);
BEGIN; DROP TRIGGER g; CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.n < 40 BEGIN INSERT INTO t(n) VALUES (NEW.n + 10); END; INSERT INTO t(n) VALUES (5); COMMIT;
ALTER TABLE t RENAME TO u; INSERT INTO u(n) VALUES (6); ALTER TABLE u DROP spare; INSERT INTO u VALUES (8);
SELECT * FROM u; SELECT name FROM sqlite_schema ORDER BY name; DROP TABLE u; CREATE TABLE u(x); UPDATE u SET _rowid_ = 1;
-- @ REPLACE fires DELETE triggers if triggers are recursive
CREATE TABLE account(id INTEGER PRIMARY KEY, name TEXT UNIQUE, mail TEXT UNIQUE, score REAL, twice AS (score * 2)); CREATE INDEX by_score ON account(score); CREATE TABLE log(what);
CREATE TRIGGER early BEFORE DELETE ON account WHEN OLD.id <> 4 BEGIN INSERT INTO log SELECT 'before ' || OLD.name || OLD.twice || ' ' || count(*) FROM account; END;
CREATE TRIGGER late AFTER DELETE ON account BEGIN INSERT INTO log SELECT 'after ' || OLD.rowid || OLD.score || ' ' || count(*) FROM account WHERE score > 0; END;
INSERT INTO account VALUES (1, 'a', 'a@', 1), (2, 'b', 'b@', 2), (3, 'c', 'c@', 3), (4, 'd', 'd@', 4), (5, 'e', 'e@', 5), (6, 'f', 'f@', 6);
REPLACE INTO account VALUES (1, 'a', 'a@', 7); SELECT * FROM log; PRAGMA recursive_triggers = ON;
REPLACE INTO account VALUES (1, 'b', 'c@', 8); SELECT changes(), total_changes(), last_insert_rowid(); SELECT * FROM log; DELETE FROM log;
UPDATE OR REPLACE account SET name = 'd' WHERE id = 1; UPDATE OR REPLACE account SET id = 5 WHERE id = 1; INSERT OR REPLACE INTO account(name, score) VALUES ('f', 9), ('g', 9), ('g', 10);
INSERT INTO account VALUES (20, 'x', 'x@', 1), (21, 'y', 'y@', 1), (22, 'z', 'z@', 1); UPDATE OR REPLACE account SET id = 20, name = 'y', mail = 'x@' WHERE id = 22;
SELECT * FROM log; SELECT * FROM account;
-- @ DELETE triggers for a declared REPLACE, in a trigger, and without a rowid
PRAGMA recursive_triggers = ON; CREATE TABLE setting(k TEXT PRIMARY KEY ON CONFLICT REPLACE, v) WITHOUT ROWID; CREATE TABLE previous(k PRIMARY KEY, v); CREATE TABLE inbox(k, v);
CREATE TRIGGER keep AFTER DELETE ON setting BEGIN INSERT INTO previous VALUES (OLD.k, OLD.v); END;
CREATE TRIGGER take AFTER INSERT ON inbox BEGIN INSERT INTO setting VALUES (NEW.k, NEW.v); END;
INSERT INTO setting VALUES ('a', 1), ('a', 2), ('a', 3); SELECT * FROM previous; INSERT INTO inbox VALUES ('a', 4); SELECT * FROM previous;
DELETE FROM setting; SELECT * FROM setting;
-- @ a DELETE trigger that stops REPLACE
PRAGMA recursive_triggers = ON; CREATE TABLE doc(id INTEGER PRIMARY KEY, name UNIQUE, state); INSERT INTO doc VALUES (1, 'a', 'locked'), (2, 'b', 'kept'), (3, 'c', NULL);
CREATE TRIGGER guard BEFORE DELETE ON doc BEGIN SELECT CASE OLD.state WHEN 'locked' THEN RAISE(ABORT, 'locked') WHEN 'kept' THEN RAISE(IGNORE) END; END;
BEGIN; REPLACE INTO doc VALUES (3, 'a', NULL); REPLACE INTO doc VALUES (2, 'x', NULL); REPLACE INTO doc VALUES (9, 'b', NULL); UPDATE OR REPLACE doc SET name = 'b' WHERE id = 3; COMMIT;
SELECT * FROM doc;
-- @ DELETE triggers for REPLACE beside foreign keys
PRAGMA recursive_triggers = ON; PRAGMA foreign_keys = ON; CREATE TABLE team(id INTEGER PRIMARY KEY, name UNIQUE); CREATE TABLE log(what);
CREATE TABLE member(team INT REFERENCES team); CREATE TABLE badge(team INT REFERENCES team ON DELETE CASCADE);
INSERT INTO team VALUES (1, 'a'), (2, 'b'); INSERT INTO member VALUES (1), (2); INSERT INTO badge VALUES (1), (2);
CREATE TRIGGER late AFTER DELETE ON team BEGIN INSERT INTO log SELECT OLD.name || count(*) FROM badge; END;
REPLACE INTO team VALUES (1, 'c'); REPLACE INTO team VALUES (3, 'b');
CREATE TRIGGER early BEFORE DELETE ON team BEGIN DELETE FROM member WHERE team = OLD.id; END;
REPLACE INTO team VALUES (3, 'b'); SELECT * FROM team; SELECT * FROM member; SELECT * FROM log;
-- @ a temporary DELETE trigger for REPLACE in a permanent table
PRAGMA recursive_triggers = ON; CREATE TABLE main.t(k UNIQUE, v); CREATE TEMP TABLE undo(v); INSERT INTO t VALUES (1, 'a');
CREATE TEMP TRIGGER g BEFORE DELETE ON t BEGIN INSERT INTO undo VALUES (OLD.v); END;
REPLACE INTO t VALUES (1, 'b'); BEGIN; REPLACE INTO t VALUES (1, 'c'); SELECT * FROM undo; ROLLBACK; SELECT * FROM undo; SELECT * FROM t;
-- @ REPLACE whose deletion writes back to the table
PRAGMA foreign_keys = ON; CREATE TABLE page(id INTEGER PRIMARY KEY, slug UNIQUE, kind); CREATE INDEX by_kind ON page(kind) WHERE kind IS NOT NULL; CREATE TABLE link(page INT REFERENCES page ON DELETE CASCADE, id, slug);
CREATE TRIGGER orphaned AFTER DELETE ON link BEGIN INSERT INTO page VALUES (OLD.id, OLD.slug, 'stub'); END;
INSERT INTO page VALUES (1, 'a', 'x'), (2, 'b', 'x'), (3, 'c', 'x'); INSERT INTO link VALUES (1, 11, 'z'), (2, 12, 'b'), (3, 3, 'y');
REPLACE INTO page VALUES (1, 'a', 'new'), (4, 'd', NULL); REPLACE INTO page VALUES (2, 'b', 'new'); REPLACE INTO page VALUES (20, 'b', 'new'); REPLACE INTO page VALUES (3, 'c', 'new');
SELECT * FROM page;
PRAGMA recursive_triggers = ON; CREATE TABLE note(k UNIQUE, v); INSERT INTO note(rowid, k, v) VALUES (1, 'a', 1);
CREATE TRIGGER archive AFTER DELETE ON note BEGIN INSERT INTO note(rowid, k, v) VALUES (-OLD.v, OLD.k || OLD.v, 0); END;
REPLACE INTO note VALUES ('a', 2); REPLACE INTO note VALUES ('a', 3); SELECT rowid, * FROM note;
-- @ OR IGNORE and the errors of triggers
CREATE TABLE t(a); CREATE TABLE typed(n INT) STRICT; CREATE TABLE keyed(id INTEGER PRIMARY KEY); INSERT INTO t VALUES (0);
CREATE TRIGGER added AFTER INSERT ON t BEGIN INSERT INTO typed VALUES (1); INSERT INTO typed VALUES (NEW.a); END;
CREATE TRIGGER changed BEFORE UPDATE ON t BEGIN INSERT INTO keyed VALUES (NEW.a); END;
INSERT OR IGNORE INTO t VALUES (2); INSERT OR IGNORE INTO t VALUES (3), ('x'); UPDATE OR IGNORE t SET a = 'y'; UPDATE OR IGNORE t SET a = 5;
SELECT * FROM t; SELECT * FROM typed; SELECT * FROM keyed;
CREATE TABLE outermost(a); CREATE TRIGGER passes AFTER INSERT ON outermost BEGIN INSERT INTO t VALUES (NEW.a); INSERT OR IGNORE INTO keyed VALUES (5); END;
INSERT INTO outermost VALUES ('z'); SELECT * FROM outermost;
-- @ a DELETE trigger and a foreign key action do not inherit the conflict clause
PRAGMA foreign_keys = ON; CREATE TABLE t(a); CREATE TABLE queue(a); CREATE TABLE done(a UNIQUE); INSERT INTO done VALUES (1); INSERT INTO queue VALUES (1), (2);
CREATE TRIGGER takes AFTER INSERT ON t BEGIN DELETE FROM queue WHERE a = NEW.a; END;
CREATE TRIGGER marks AFTER DELETE ON queue BEGIN INSERT INTO done VALUES (OLD.a); END;
INSERT OR IGNORE INTO t VALUES (2), (1); INSERT OR FAIL INTO t VALUES (2), (1); SELECT * FROM t;
BEGIN; INSERT INTO t VALUES (7); INSERT OR ROLLBACK INTO t VALUES (1); COMMIT; SELECT * FROM t; SELECT * FROM queue;
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p INT REFERENCES p ON UPDATE CASCADE CHECK (p < 9)); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1);
UPDATE OR IGNORE p SET id = 10; SELECT * FROM p;
-- @ RETURNING on a view
CREATE TABLE person(id INTEGER PRIMARY KEY, name TEXT, age INT); CREATE VIEW adult AS SELECT name, age, age + 1 AS "next age" FROM person WHERE age >= 18;
CREATE TRIGGER added INSTEAD OF INSERT ON adult BEGIN SELECT RAISE(IGNORE) WHERE NEW.age < 18; INSERT INTO person(name, age) VALUES (NEW.name, NEW.age); END;
CREATE TRIGGER changed INSTEAD OF UPDATE ON adult WHEN OLD.name <> 'b' BEGIN UPDATE person SET age = NEW.age WHERE name = OLD.name; END;
CREATE TRIGGER removed INSTEAD OF DELETE ON adult BEGIN SELECT RAISE(ABORT, 'too old') WHERE OLD.age > 90; DELETE FROM person WHERE name = OLD.name; END;
INSERT INTO adult(name, age) VALUES ('a', 20), ('kid', 5), ('b', 30) RETURNING *; SELECT changes(), last_insert_rowid();
INSERT INTO adult SELECT name || 2, age + 70, 0 FROM person RETURNING upper(name), adult.age AS years, "next age", NAME; INSERT INTO adult DEFAULT VALUES RETURNING age, 1;
UPDATE adult SET name = name, age = age + 1, "next age" = 0 WHERE age < 50 RETURNING *; UPDATE adult SET age = '40' WHERE name = 'nobody' RETURNING name;
WITH bonus(who, amount) AS (VALUES ('a', 5)) UPDATE adult AS x SET age = x.age + amount FROM bonus WHERE who = x.name RETURNING age;
DELETE FROM adult RETURNING name; DELETE FROM adult WHERE age < 50 RETURNING name, (SELECT count(*) FROM (SELECT 25 AS age UNION SELECT 28) AS o WHERE age < adult.age);
DELETE FROM adult RETURNING missing; DELETE FROM adult RETURNING adult.*; SELECT * FROM person;
-- @ OLD and NEW of a view have the collation and affinity of its columns
CREATE TABLE t(i INT, s TEXT COLLATE NOCASE, r REAL); INSERT INTO t VALUES (1, 'a', 2); CREATE TABLE log(a, b, c, d);
CREATE VIEW base AS SELECT * FROM t; CREATE VIEW v AS SELECT *, i + 1 AS e, s COLLATE RTRIM AS k, CAST(i AS TEXT) AS c FROM base;
CREATE TRIGGER added INSTEAD OF INSERT ON v BEGIN INSERT INTO log VALUES (NEW.i, NEW.r / 2, NEW.s = 'B', NEW.s); END;
CREATE TRIGGER changed INSTEAD OF UPDATE ON v BEGIN INSERT INTO log VALUES (NEW.i, NEW.r, NEW.s, NEW.e), (NEW.c, OLD.k = 'a ', OLD.k = 'A', OLD.s = 'A'); END;
CREATE TRIGGER removed INSTEAD OF DELETE ON v WHEN OLD.s = 'A' BEGIN INSERT INTO log(a) VALUES (OLD.r); END;
INSERT INTO v(i, s, r) VALUES ('5', 'b', 3), (5, 7, '3'); UPDATE v SET i = '5', s = 7, r = '3', e = '4', c = 1; DELETE FROM v; SELECT * FROM log;
-- @ assignments to a view
CREATE TABLE t(a, b); INSERT INTO t VALUES (1, 2), (3, 4); CREATE TABLE log(what); CREATE VIEW v AS SELECT * FROM t;
CREATE TRIGGER first INSTEAD OF UPDATE OF a ON v WHEN NEW.a = 0 OR NEW.a = 9 BEGIN INSERT INTO log VALUES ('a' || OLD.a); END;
CREATE TRIGGER second INSTEAD OF UPDATE OF missing, B ON v BEGIN INSERT INTO log VALUES ('b' || NEW.b); END;
CREATE TRIGGER third INSTEAD OF INSERT ON v BEGIN INSERT INTO log VALUES (NEW.a); END;
UPDATE v SET a = 9; UPDATE v SET b = 0 WHERE a = 1; UPDATE v SET (b, a) = (5, 0) WHERE a = 3; UPDATE v SET b = n FROM (SELECT 7 AS n UNION SELECT 8) WHERE a = 1;
UPDATE v SET b = max(a); UPDATE v SET b = row_number() OVER (); UPDATE v SET b = (SELECT max(a) FROM t) WHERE a = 1; INSERT INTO v(rowid, a) VALUES (5, 6); SELECT * FROM log;
-- @ a temporary INSTEAD OF trigger on a permanent view
CREATE TABLE main.t(a, b); INSERT INTO t VALUES (1, 2); CREATE VIEW main.v AS SELECT * FROM t; CREATE TEMP TABLE log(what); INSERT INTO v VALUES (0, 0);
CREATE TEMP TRIGGER added INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a, NEW.b); END;
CREATE TRIGGER temp.changed INSTEAD OF UPDATE OF b ON main.v BEGIN INSERT INTO log VALUES (OLD.b || NEW.b); END;
INSERT INTO v VALUES (3, 4) RETURNING b; BEGIN; UPDATE v SET b = 9; COMMIT; UPDATE v SET a = 9; DELETE FROM v; SELECT * FROM log;
CREATE TRIGGER main.also INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (-NEW.a, 0); END; INSERT INTO v VALUES (5, 6);
ALTER TABLE t RENAME TO u; INSERT INTO v VALUES (7, 8); DROP TRIGGER added; INSERT INTO v VALUES (9, 9); SELECT * FROM u;
BEGIN; CREATE TEMP TRIGGER removed INSTEAD OF DELETE ON v BEGIN DELETE FROM u; END; DELETE FROM v; ROLLBACK; DELETE FROM v;
DROP VIEW v; SELECT name FROM sqlite_temp_schema ORDER BY name; CREATE VIEW main.v AS SELECT * FROM u; UPDATE v SET b = 0;
-- @ a name in WHEN that is no column
CREATE TABLE t(a); INSERT INTO t VALUES (1);
CREATE TRIGGER added BEFORE INSERT ON t WHEN unknown BEGIN SELECT 1; END; CREATE TRIGGER changed AFTER UPDATE ON t WHEN NEW.a = pending OR other IN (SELECT a FROM t) BEGIN SELECT 1; END;
CREATE TRIGGER removed BEFORE DELETE ON t WHEN true AND OLD.a IN (SELECT a FROM t) AND 'x' = "x" BEGIN SELECT RAISE(IGNORE); END;
INSERT INTO t VALUES (2); UPDATE t SET a = 3; DELETE FROM t; SELECT * FROM t;
-- @ a temporary trigger with a qualified name or a missing table
CREATE TABLE t(a); CREATE TEMP TRIGGER main.g AFTER INSERT ON t BEGIN SELECT 1; END; CREATE TEMP TRIGGER temp.g AFTER INSERT ON t BEGIN SELECT 1; END;
CREATE TRIGGER temp.g AFTER INSERT ON t BEGIN SELECT 1; END; CREATE TEMP TRIGGER IF NOT EXISTS g AFTER INSERT ON missing BEGIN SELECT 1; END; CREATE TEMP TRIGGER IF NOT EXISTS g AFTER INSERT ON t BEGIN SELECT 1; END;
-- @ NEW is converted before a BEFORE trigger runs
CREATE TABLE t(id INTEGER PRIMARY KEY, a); CREATE TABLE s(i INT, r REAL, x TEXT) STRICT; CREATE TABLE log(a, b, c); CREATE TABLE feed(id);
CREATE TRIGGER keyed BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (NEW.id, typeof(NEW.rowid), NEW.a); END;
CREATE TRIGGER added BEFORE INSERT ON s BEGIN INSERT INTO log VALUES (NEW.i, NEW.r, NEW.x); END;
CREATE TRIGGER changed BEFORE UPDATE ON s WHEN typeof(NEW.i) = 'integer' BEGIN INSERT INTO log VALUES (NEW.i, NEW.r, NEW.x); END;
CREATE TRIGGER fed AFTER INSERT ON feed BEGIN INSERT INTO t VALUES (NEW.id, 'fed'); END;
INSERT INTO t VALUES ('7', 1), (8.0, 2), (NULL, 3); INSERT INTO t VALUES ('x', 4); INSERT INTO feed VALUES ('20'); INSERT INTO s VALUES ('1', 2, 3); UPDATE s SET i = '4', r = 5, x = 6; SELECT * FROM log;
-- @ the rowid of OLD and NEW has INTEGER affinity
CREATE TABLE post(id INTEGER PRIMARY KEY, n INT); CREATE TABLE tag(post, label TEXT); CREATE TABLE log(a, b, c, d, e, f); INSERT INTO tag VALUES ('1', '01'), (1, 'x'), ('2', '2.0');
CREATE TRIGGER added AFTER INSERT ON post BEGIN
  INSERT INTO log VALUES (NEW.id = '1', NEW.n = '1', NEW.rowid IN ('1', 5), NEW.id BETWEEN '1' AND '1', CASE NEW.id WHEN '1' THEN 'one' END, NEW.id IN (SELECT label FROM tag)); END;
CREATE TRIGGER removed AFTER DELETE ON post BEGIN DELETE FROM tag WHERE post = OLD.id; END;
INSERT INTO post VALUES (1, 1), (2, 2); SELECT * FROM log; DELETE FROM post WHERE id = 1; SELECT * FROM tag;
-- @ RETURNING is evaluated before the AFTER triggers of its row
CREATE TABLE sale(id INTEGER PRIMARY KEY, shop INT, amount INT); CREATE TABLE total(shop INT, amount INT); INSERT INTO total VALUES (1, 0);
CREATE TRIGGER sums AFTER INSERT ON sale WHEN (SELECT count(*) FROM total) BEGIN UPDATE total SET amount = amount + NEW.amount WHERE shop = NEW.shop; SELECT RAISE(IGNORE); END;
INSERT INTO sale(shop, amount) VALUES (1, 5), (1, 7) RETURNING id, (SELECT amount FROM total WHERE total.shop = sale.shop), (SELECT sum(amount) FROM total);
INSERT INTO sale VALUES (9, 1, 1) RETURNING (SELECT amount FROM total); SELECT * FROM total;
-- @ INSTEAD OF triggers on VALUES, and on a view that predates its table
CREATE TABLE log(what); CREATE VIEW pair(a, b) AS VALUES (1, 2); CREATE VIEW bare AS VALUES (1, 2); CREATE VIEW early AS SELECT *, p + 1, p FROM late;
CREATE TRIGGER first INSTEAD OF UPDATE ON pair BEGIN INSERT INTO log VALUES (NEW.a || OLD.b); END;
CREATE TRIGGER second INSTEAD OF INSERT ON bare BEGIN INSERT INTO log VALUES (NEW.column2); END;
CREATE TABLE late(p, q); INSERT INTO late VALUES (3, 4);
CREATE TRIGGER third INSTEAD OF DELETE ON early BEGIN INSERT INTO log VALUES (OLD.q || OLD."p + 1" || OLD."p:1"); END;
UPDATE pair SET a = 5; INSERT INTO bare VALUES (7, 8); DELETE FROM early; DROP TABLE late; INSERT INTO log VALUES ('still'); SELECT * FROM log;
-- @ tables named old or new in a trigger
CREATE TABLE price(id INTEGER PRIMARY KEY, cents INT); CREATE TABLE history(id INT, cents INT, day INT); CREATE TABLE log(a, b); CREATE TABLE new(cents); INSERT INTO new VALUES (50);
INSERT INTO history VALUES (1, 10, 1), (1, 15, 2); CREATE VIEW rise AS SELECT new.cents - old.cents AS amount FROM history old JOIN history new ON new.day = old.day + 1;
CREATE TRIGGER added AFTER INSERT ON price WHEN EXISTS (SELECT 1 FROM history AS new WHERE new.cents = 10) BEGIN
  INSERT INTO log SELECT old.cents, NEW.cents FROM history AS old WHERE old.id = NEW.id ORDER BY old.day;
  INSERT INTO log SELECT amount, NEW.cents FROM rise; INSERT INTO log SELECT new.*, new.id FROM new;
  UPDATE log SET b = Old.day FROM history AS OLD WHERE old.cents = log.a; UPDATE new SET cents = new.cents + new.id; END;
INSERT INTO price VALUES (1, 99); SELECT * FROM log; SELECT * FROM new;
-- @ recursive triggers with names outside ASCII
PRAGMA recursive_triggers = ON; CREATE TABLE "Übung"(n UNIQUE); CREATE TABLE log(n);
CREATE TRIGGER "Öfter" AFTER INSERT ON "Übung" WHEN NEW.n < 4 BEGIN INSERT INTO "Übung" VALUES (NEW.n + 1); END;
CREATE TRIGGER "Ärger" AFTER DELETE ON "Übung" BEGIN INSERT INTO log VALUES (OLD.n); END;
INSERT INTO "Übung" VALUES (1); REPLACE INTO "Übung" VALUES (2); SELECT * FROM log;
-- @ DROP TABLE fires recursive triggers through foreign key actions
PRAGMA recursive_triggers = ON; PRAGMA foreign_keys = ON; CREATE TABLE main.p(id INTEGER PRIMARY KEY); CREATE TABLE main.c(p INT REFERENCES p ON DELETE CASCADE); CREATE TABLE main.t(n);
CREATE TRIGGER main.starts AFTER DELETE ON c BEGIN INSERT INTO t VALUES (1); END; CREATE TRIGGER main.counts AFTER INSERT ON t WHEN NEW.n < 5 BEGIN INSERT INTO t VALUES (NEW.n + 1); END;
INSERT INTO p VALUES (1); INSERT INTO c VALUES (1); DROP TABLE p; SELECT * FROM t; DROP TABLE c; DROP TABLE t; SELECT count(*) FROM sqlite_schema;
-- @ subqueries in RETURNING for the rows that an upsert updates
CREATE TABLE stock(item TEXT PRIMARY KEY, n INT); CREATE TABLE price(item TEXT, cents INT); INSERT INTO stock VALUES ('a', 1), ('c', 1); INSERT INTO price VALUES ('a', 10), ('b', 20);
INSERT INTO stock VALUES ('a', 2) ON CONFLICT DO UPDATE SET n = n + excluded.n RETURNING n, (SELECT count(*) FROM price);
INSERT INTO stock AS s VALUES ('b', 1), ('a', 1), ('c', 1) ON CONFLICT (item) DO UPDATE SET n = s.n + 1
  RETURNING item, (SELECT cents * n FROM price WHERE price.item = stock.item) AS worth, item IN (SELECT item FROM price), EXISTS (SELECT 1 FROM price WHERE cents = n * 20);
-- @ a recursive DELETE trigger aborts a statement with OR FAIL
PRAGMA recursive_triggers = ON; CREATE TABLE t(a); CREATE TABLE queue(n); CREATE TABLE done(n UNIQUE); INSERT INTO queue VALUES (1), (2), (3); INSERT INTO done VALUES (3);
CREATE TRIGGER starts AFTER INSERT ON t BEGIN DELETE FROM queue WHERE n = NEW.a; END;
CREATE TRIGGER continues AFTER DELETE ON queue BEGIN INSERT INTO done VALUES (OLD.n); DELETE FROM queue WHERE n = OLD.n + 1; END;
INSERT OR FAIL INTO t VALUES (1); SELECT * FROM queue; BEGIN; INSERT INTO t VALUES (9); INSERT OR ROLLBACK INTO t VALUES (1); COMMIT; SELECT * FROM t;
-- @ a trigger that interrupts a foreign key action
PRAGMA foreign_keys = ON; CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(id INTEGER PRIMARY KEY, p INT REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, up INT REFERENCES c ON DELETE CASCADE, state);
INSERT INTO p VALUES (1), (2), (3), (4), (5); INSERT INTO c VALUES (1, 1, NULL, 'kept'), (2, 2, NULL, 'detached'), (3, 3, NULL, 'fails'), (4, 4, NULL, NULL), (5, NULL, 4, NULL), (6, 5, NULL, NULL), (7, NULL, 6, NULL), (8, NULL, 7, 'kept');
CREATE TRIGGER removed BEFORE DELETE ON c WHEN OLD.state IS NOT NULL BEGIN
  SELECT RAISE(FAIL, 'FOREIGN KEY constraint failed') WHERE OLD.state = 'fails'; UPDATE c SET p = NULL WHERE id = OLD.id AND state = 'detached'; SELECT RAISE(IGNORE); END;
CREATE TRIGGER changed BEFORE UPDATE ON c WHEN OLD.state = 'kept' BEGIN SELECT RAISE(IGNORE); END;
DELETE FROM p WHERE id = 1; UPDATE p SET id = 11 WHERE id = 1; DELETE FROM p WHERE id = 2; DELETE FROM p WHERE id = 3; UPDATE p SET id = 14 WHERE id = 4;
BEGIN; DELETE FROM p WHERE id = 14; DELETE FROM p WHERE id = 5; COMMIT; SELECT * FROM p; SELECT * FROM c;
PRAGMA recursive_triggers = ON; DELETE FROM p WHERE id = 5; DELETE FROM p WHERE id = 3; SELECT * FROM p;
