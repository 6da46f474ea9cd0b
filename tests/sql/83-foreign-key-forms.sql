-- @ a key that names the columns of a UNIQUE in another order
CREATE TABLE shelf(room, place, UNIQUE (room, place)); CREATE TABLE book(place, room, FOREIGN KEY (place, room) REFERENCES shelf(place, room));
INSERT INTO shelf VALUES (1, 2); INSERT INTO book VALUES (2, 1); INSERT INTO book VALUES (1, 2); UPDATE book SET place = 3; UPDATE shelf SET room = 5;
DELETE FROM shelf; PRAGMA foreign_key_list(book); PRAGMA foreign_key_check(book); DELETE FROM book; DELETE FROM shelf;
-- @ a reordered key with actions, types and collations
CREATE TABLE seat(hall TEXT COLLATE NOCASE, line INT, nr INT, PRIMARY KEY (nr, hall, line)) WITHOUT ROWID;
CREATE TABLE ticket(h TEXT, l INT, n INT, FOREIGN KEY (h, l, n) REFERENCES seat(hall, line, nr) ON UPDATE CASCADE ON DELETE SET NULL);
INSERT INTO seat VALUES ('east', 1, 2), ('west', 3, 4); INSERT INTO ticket VALUES ('EAST', 1, '2'), ('west', 3, 4); INSERT INTO ticket VALUES ('east', 2, 1);
UPDATE seat SET line = 7, nr = 8 WHERE hall = 'east'; DELETE FROM seat WHERE hall = 'west'; SELECT * FROM ticket;
-- @ a reordered key follows the indexes of its parent
CREATE TABLE c(x, y, FOREIGN KEY (x, y) REFERENCES p(a, b) DEFERRABLE INITIALLY DEFERRED); CREATE TABLE p(a, b); INSERT INTO p VALUES (1, 2); INSERT INTO c VALUES (1, 2);
CREATE UNIQUE INDEX back ON p(b, a); INSERT INTO c VALUES (1, 2); BEGIN; INSERT INTO c VALUES (3, 4); COMMIT; INSERT INTO p VALUES (3, 4); COMMIT;
CREATE UNIQUE INDEX forth ON p(a, b); DROP INDEX back; INSERT INTO c VALUES (3, 4); INSERT INTO c VALUES (4, 3); SELECT * FROM c;
-- @ ALTER TABLE keeps the text of a reordered key
CREATE TABLE p(a, b, UNIQUE (b, a)); CREATE TABLE c(x, y, FOREIGN KEY (x, y) REFERENCES p(a, b)); INSERT INTO p VALUES (1, 2); INSERT INTO c VALUES (1, 2);
ALTER TABLE c ADD COLUMN z; ALTER TABLE p RENAME COLUMN a TO k; INSERT INTO c VALUES (1, 2, 0); ALTER TABLE c DROP COLUMN z; INSERT INTO c VALUES (2, 1);
SELECT sql FROM sqlite_schema WHERE name = 'c'; PRAGMA foreign_key_list(c);
-- @ a reordered key of a table to itself
CREATE TABLE part(maker, nr, whole_nr, whole_maker, UNIQUE (maker, nr), FOREIGN KEY (whole_nr, whole_maker) REFERENCES part(nr, maker) ON DELETE CASCADE);
INSERT INTO part VALUES ('m', 1, 1, 'm'), ('m', 2, 1, 'm'), ('n', 1, NULL, NULL); INSERT INTO part VALUES ('m', 3, 'm', 1); DELETE FROM part WHERE maker = 'm' AND nr = 1; SELECT * FROM part;
-- @ a parent key named oid
CREATE TABLE orders(oid INTEGER PRIMARY KEY, note); CREATE TABLE item(oid INT REFERENCES orders(oid) ON UPDATE CASCADE, pos INT, PRIMARY KEY (oid, pos));
INSERT INTO orders VALUES (1, 'a'); INSERT INTO item VALUES (1, 1); INSERT INTO item VALUES (2, 1); UPDATE orders SET oid = 5; DELETE FROM orders; SELECT * FROM item;
CREATE TABLE remark(o INT, p INT, FOREIGN KEY (o, p) REFERENCES item(oid, pos) ON DELETE CASCADE); INSERT INTO remark VALUES (5, 1); INSERT INTO remark VALUES (1, 1);
PRAGMA foreign_key_list(remark); DELETE FROM item; SELECT * FROM remark;
-- @ a key to a missing column leaves simple writes to the parent alone
CREATE TABLE p(id INTEGER PRIMARY KEY, v); CREATE TABLE c(x REFERENCES p(absent) ON UPDATE CASCADE); CREATE TABLE d(x, y, FOREIGN KEY (x, y) REFERENCES p);
INSERT INTO p VALUES (1, 1); UPDATE p SET v = 2; UPDATE p SET id = 2; DELETE FROM p; INSERT INTO c VALUES (1); PRAGMA foreign_key_check(c);
PRAGMA foreign_key_list(c); PRAGMA foreign_key_list(d); DROP TABLE d; ALTER TABLE c ADD COLUMN z; PRAGMA foreign_key_list(c); SELECT * FROM p;
DROP TABLE p; CREATE TABLE p(absent PRIMARY KEY); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 0); UPDATE p SET absent = 2; SELECT * FROM c;
-- @ an action that updates the parent of a mismatched key
CREATE TABLE top(id INTEGER PRIMARY KEY); CREATE TABLE mid(top INT REFERENCES top ON DELETE SET NULL, v); CREATE TABLE low(x REFERENCES mid(absent));
INSERT INTO top VALUES (1); INSERT INTO mid VALUES (1, 1); UPDATE mid SET v = 2; DELETE FROM top; SELECT * FROM mid;
-- @ RESTRICT waits under defer_foreign_keys
CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE RESTRICT, n); CREATE INDEX by_parent ON c(p); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1), (1, 2);
BEGIN; PRAGMA defer_foreign_keys = ON; DELETE FROM p; PRAGMA foreign_key_list(c); COMMIT; DELETE FROM c WHERE n = 1; COMMIT; INSERT INTO p VALUES (1); COMMIT;
BEGIN; DELETE FROM p; COMMIT; SELECT * FROM p, c;
-- @ defer_foreign_keys set before BEGIN
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p INT REFERENCES p, n); CREATE INDEX by_parent ON c(p); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1), (1, 2);
PRAGMA defer_foreign_keys = ON; BEGIN; DELETE FROM p; DELETE FROM c WHERE n = 1; COMMIT; ROLLBACK; SELECT * FROM c;
-- @ RESTRICT does not wait for the end of a statement
CREATE TABLE t(id INTEGER PRIMARY KEY, up INT REFERENCES t ON DELETE RESTRICT ON UPDATE RESTRICT); INSERT INTO t VALUES (1, NULL), (2, 1);
DELETE FROM t; DELETE FROM t RETURNING id; UPDATE OR IGNORE t SET id = id + 5; UPDATE OR FAIL t SET id = id + 5; BEGIN; INSERT INTO t VALUES (3, 2); DELETE FROM t; COMMIT; SELECT * FROM t;
-- @ defer_foreign_keys switched off in a transaction
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p INT REFERENCES p); BEGIN; PRAGMA defer_foreign_keys = ON; INSERT INTO c VALUES (1); INSERT INTO p VALUES (1);
PRAGMA defer_foreign_keys = OFF; INSERT INTO c VALUES (2); COMMIT; BEGIN; INSERT INTO c VALUES (3); COMMIT; SELECT * FROM c;
-- @ ALTER TABLE under defer_foreign_keys keeps the keys immediate
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p INT REFERENCES p ON DELETE RESTRICT, n); BEGIN; PRAGMA defer_foreign_keys = ON; INSERT INTO c VALUES (1, 1);
ALTER TABLE c ADD COLUMN z; ALTER TABLE c DROP COLUMN n; INSERT INTO c VALUES (2, 0); INSERT INTO p VALUES (1), (2); COMMIT;
SELECT sql FROM sqlite_schema WHERE name = 'c'; BEGIN; INSERT INTO c VALUES (3, 0); COMMIT;
-- @ a parent that a trigger puts back
CREATE TABLE tag(name TEXT PRIMARY KEY, uses); CREATE TABLE post(tag TEXT REFERENCES tag); INSERT INTO tag VALUES ('x', 1), ('y', 1); INSERT INTO post VALUES ('x');
CREATE TRIGGER keep AFTER DELETE ON tag WHEN OLD.uses BEGIN INSERT INTO tag VALUES (OLD.name, 0); END; DELETE FROM tag WHERE uses; SELECT * FROM tag; DELETE FROM tag;
-- @ a later row takes over the key of a parent
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p INT REFERENCES p); INSERT INTO p VALUES (1), (2), (3); INSERT INTO c VALUES (1);
UPDATE p SET id = id - 1; UPDATE p SET id = id - 1 RETURNING id; UPDATE p SET id = id - 1; SELECT * FROM p;
-- @ RETURNING where the keys hold only after the last row
CREATE TABLE t(id INTEGER PRIMARY KEY, up INT REFERENCES t); INSERT INTO t VALUES (1, NULL), (2, 1), (3, 2); UPDATE t SET id = id + 10, up = up + 10 RETURNING *;
DELETE FROM t WHERE id < 13 RETURNING id; SELECT count(*) FROM t; BEGIN; INSERT INTO t VALUES (14, 13); DELETE FROM t WHERE id < 14 RETURNING id; DELETE FROM t WHERE id > 11 RETURNING id; COMMIT; SELECT * FROM t;
-- @ RETURNING where a cascade removes the child of another key
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(a INT REFERENCES p, b INT REFERENCES p ON DELETE CASCADE); INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1, 1), (2, NULL);
DELETE FROM p WHERE id = 1 RETURNING *; DELETE FROM p RETURNING *; SELECT * FROM p, c;
-- @ RETURNING where the immediate keys hold at the end, and a deferred one does not
CREATE TABLE t(id INTEGER PRIMARY KEY, up INT REFERENCES t); CREATE TABLE c(t INT REFERENCES t DEFERRABLE INITIALLY DEFERRED); INSERT INTO t VALUES (1, NULL), (2, 1); INSERT INTO c VALUES (1);
DELETE FROM t RETURNING id; SELECT count(*) FROM t; CREATE TABLE d(t INT REFERENCES t ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED); INSERT INTO d VALUES (2); DELETE FROM t RETURNING id; SELECT count(*) FROM t;
-- @ a row as the child of its old key
CREATE TABLE t(id INTEGER PRIMARY KEY, up INT REFERENCES t); INSERT INTO t VALUES (1, NULL), (5, 5); UPDATE t SET id = 2, up = 1 WHERE id = 1; UPDATE t SET id = 6, up = up WHERE id = 5;
UPDATE t SET id = 6, up = 6 WHERE id = 5; INSERT INTO t VALUES (1, NULL) ON CONFLICT DO UPDATE SET id = 2, up = 1; SELECT * FROM t;
CREATE TABLE u(k TEXT UNIQUE, up TEXT REFERENCES u(k) DEFERRABLE INITIALLY DEFERRED); INSERT INTO u VALUES ('a', NULL); UPDATE u SET k = 'b', up = 'a';
BEGIN; UPDATE u SET k = 'b', up = 'a'; COMMIT; INSERT INTO u VALUES ('a', NULL); COMMIT; SELECT * FROM u;
-- @ a linked list moves by one
CREATE TABLE t(id INTEGER PRIMARY KEY, next INT REFERENCES t); INSERT INTO t VALUES (3, NULL), (2, 3), (1, 2); UPDATE t SET id = id - 1, next = next - 1; SELECT * FROM t;
-- @ deleting a deferred child whose key is text
CREATE TABLE t(id INTEGER PRIMARY KEY, up REFERENCES t DEFERRABLE INITIALLY DEFERRED); BEGIN; INSERT INTO t VALUES (1, 'x'), (2, 'y'); DELETE FROM t WHERE id = 1; COMMIT;
REPLACE INTO t VALUES (2, NULL); COMMIT; SELECT * FROM t;
-- @ the key that was declared last acts first
CREATE TABLE team(id INTEGER PRIMARY KEY); CREATE TABLE project(id INTEGER PRIMARY KEY, team INT REFERENCES team ON DELETE CASCADE);
CREATE TABLE task(id INTEGER PRIMARY KEY, team INT REFERENCES team ON DELETE CASCADE, project INT REFERENCES project ON DELETE RESTRICT);
CREATE TABLE note(team INT REFERENCES team ON DELETE CASCADE, task INT REFERENCES task ON DELETE RESTRICT);
INSERT INTO team VALUES (1); INSERT INTO project VALUES (1, 1); INSERT INTO task VALUES (1, 1, 1); INSERT INTO note VALUES (1, 1); DELETE FROM team; SELECT count(*) FROM project;
-- @ a table constraint acts before the key of a column
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(a INT REFERENCES p ON DELETE CASCADE, b INT, FOREIGN KEY (b) REFERENCES p ON DELETE SET NULL); CREATE TABLE log(b);
CREATE TRIGGER gone AFTER DELETE ON c BEGIN INSERT INTO log VALUES (OLD.b); END; INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1); DELETE FROM p; SELECT * FROM log;
-- @ actions on a column whose name begins with a quote
CREATE TABLE p(k PRIMARY KEY); CREATE TABLE c("""ref" REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, ref); INSERT INTO p VALUES (1), (2), (3); INSERT INTO c VALUES (1, 2), (2, 1), (3, 3);
DELETE FROM p WHERE k = 1; UPDATE p SET k = 5 WHERE k = 2; DELETE FROM p WHERE k = 3 RETURNING k; INSERT INTO c VALUES (9, 9); SELECT * FROM c; PRAGMA foreign_key_list(c);
-- @ actions on a table whose name begins with a quote
CREATE TABLE "'p"(k INT PRIMARY KEY); CREATE TABLE "[c]"(k INT DEFAULT 0 REFERENCES "'p" ON DELETE SET DEFAULT ON UPDATE SET NULL); CREATE TABLE c(k);
INSERT INTO "'p" VALUES (0), (1), (2); INSERT INTO "[c]" VALUES (1), (2); INSERT INTO c VALUES (1), (2); DELETE FROM "'p" WHERE k = 1; UPDATE "'p" SET k = 3 WHERE k = 2;
DELETE FROM "'p"; SELECT * FROM "[c]"; SELECT * FROM c;
-- @ dropping a new parent whose child has a name that begins with a quote
BEGIN; CREATE TABLE p(k PRIMARY KEY); CREATE TABLE c("""ref" REFERENCES p ON DELETE CASCADE); DROP TABLE p; COMMIT; SELECT count(*) FROM c;
-- @ foreign_key_check of what is no table
CREATE TABLE c(x REFERENCES v(a)); CREATE VIEW v AS SELECT 1 AS a; PRAGMA foreign_key_check(v); PRAGMA foreign_key_check(c); PRAGMA foreign_key_check(absent); PRAGMA temp.foreign_key_check(absent); PRAGMA other.foreign_key_check; DROP TABLE c;
-- @ foreign_key_check finds a single orphan on any page of a small table
PRAGMA foreign_keys = OFF; CREATE TABLE p(padding, id INTEGER PRIMARY KEY); CREATE TABLE c(padding, p REFERENCES p, q REAL REFERENCES p(ID));
WITH RECURSIVE n(i) AS (SELECT -300 UNION ALL SELECT i + 1 FROM n WHERE i < 300) INSERT INTO p SELECT zeroblob(500), i * 2 FROM n;
INSERT INTO c SELECT zeroblob(60), id, nullif(id, 8) FROM p; PRAGMA foreign_key_check;
BEGIN; UPDATE c SET p = -601 WHERE rowid = 1; PRAGMA foreign_key_check; ROLLBACK;
BEGIN; UPDATE c SET q = 601 WHERE rowid = 601; PRAGMA foreign_key_check; ROLLBACK;
BEGIN; UPDATE c SET p = 1 WHERE rowid = 300; PRAGMA foreign_key_check; ROLLBACK;
BEGIN; UPDATE c SET p = '2' WHERE rowid = 7; UPDATE c SET q = 2.5 WHERE rowid = 9; PRAGMA foreign_key_check; ROLLBACK;
BEGIN; UPDATE c SET padding = zeroblob(9000), p = 3 WHERE rowid = 5; PRAGMA foreign_key_check; ROLLBACK;
BEGIN; DELETE FROM p WHERE id % 14 = 0; SELECT count(*) FROM pragma_foreign_key_check; ROLLBACK;
-- @ foreign_key_check of keys that are not stored at their column's position
PRAGMA foreign_keys = OFF; CREATE TABLE p(id INTEGER PRIMARY KEY, other UNIQUE); INSERT INTO p VALUES (1, 2);
CREATE TABLE alias(id INTEGER PRIMARY KEY REFERENCES p); INSERT INTO alias VALUES (2); PRAGMA foreign_key_check(alias);
CREATE TABLE computed(a AS (7), k REFERENCES p, b); INSERT INTO computed VALUES (2, 1); PRAGMA foreign_key_check(computed);
CREATE TABLE added(a); INSERT INTO added VALUES (1); ALTER TABLE added ADD k REFERENCES p DEFAULT 2; PRAGMA foreign_key_check(added);
CREATE TABLE keyed(k REFERENCES p, b PRIMARY KEY) WITHOUT ROWID; INSERT INTO keyed VALUES (2, 1); PRAGMA foreign_key_check(keyed);
CREATE TABLE elsewhere(k REFERENCES p(other)); INSERT INTO elsewhere VALUES (1); PRAGMA foreign_key_check(elsewhere);
-- @ a parent key that includes an INTEGER PRIMARY KEY with a collation
CREATE TABLE c(a TEXT, b, FOREIGN KEY (a, b) REFERENCES p(id, k) ON DELETE CASCADE ON UPDATE CASCADE); CREATE TABLE p(id INTEGER COLLATE NOCASE PRIMARY KEY, k TEXT COLLATE NOCASE, UNIQUE (id, k));
INSERT INTO p VALUES (NULL, 'a'), (10, 'b'), (2, 'c'); INSERT INTO c VALUES (1, 'A'), (10, 'b'), (2, 'c'); INSERT INTO c VALUES (1, 'b');
UPDATE p SET id = 3 WHERE id = 2; DELETE FROM p WHERE id = 1; SELECT * FROM c; PRAGMA foreign_key_check; PRAGMA integrity_check; DROP TABLE p; SELECT count(*) FROM c;
-- @ such a key in another order, with an index that is created later
CREATE TABLE p(id INTEGER PRIMARY KEY COLLATE RTRIM, k); INSERT INTO p VALUES (1, 'a'), (2, 'b'); CREATE TABLE c(a, b, FOREIGN KEY (a, b) REFERENCES p(id, k));
CREATE UNIQUE INDEX i ON p(k, id); INSERT INTO c VALUES (1, 'a'); INSERT INTO c VALUES (2, 'a'); DELETE FROM p WHERE id = 2; DELETE FROM p; SELECT * FROM p; SELECT coll FROM pragma_index_xinfo('i');
ALTER TABLE p ADD z; ALTER TABLE p RENAME k TO l; ALTER TABLE p DROP z; SELECT coll FROM pragma_index_xinfo('i'); INSERT INTO c VALUES (1, 'a'); INSERT INTO c VALUES (1, 'b');
