-- @ excluded compares like the columns of its table
CREATE TABLE reading(id INTEGER PRIMARY KEY, code TEXT, note TEXT); INSERT INTO reading VALUES (1, '1', 'old');
INSERT INTO reading VALUES (1, 2, 'new') ON CONFLICT (id) DO UPDATE SET note = excluded.note WHERE excluded.code = 2; SELECT * FROM reading;
INSERT INTO reading VALUES (1, 3, 'newer') ON CONFLICT (id) DO UPDATE SET note = excluded.note WHERE EXISTS (SELECT 1 WHERE excluded.code IN (3, 4)); SELECT * FROM reading;
-- @ OR ROLLBACK keeps the transaction after a value of the wrong type
CREATE TABLE t(id INTEGER PRIMARY KEY, a);
BEGIN; INSERT INTO t VALUES (1, 'x');
INSERT OR ROLLBACK INTO t VALUES ('text', 2);
UPDATE OR ROLLBACK t SET id = a;
COMMIT; SELECT * FROM t;
-- @ the conflict clause of a primary key does not apply to the rowid
CREATE TABLE t(code TEXT PRIMARY KEY ON CONFLICT REPLACE, n NOT NULL ON CONFLICT IGNORE); INSERT INTO t VALUES ('a', 1), ('b', 2);
UPDATE t SET rowid = 1 WHERE code = 'b';
INSERT INTO t(code) VALUES ('c'); SELECT rowid, * FROM t;
-- @ RETURNING a REAL column of a view
CREATE TABLE t(a REAL); CREATE VIEW v AS SELECT a FROM t; CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (NEW.a); END;
INSERT INTO v VALUES (4) RETURNING a;
-- @ FAIL commits no orphan of a deferred key
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY);
CREATE TABLE child(p INT REFERENCES parent DEFERRABLE INITIALLY DEFERRED, n NOT NULL);
INSERT OR FAIL INTO child VALUES (7, 1), (8, NULL) RETURNING n; SELECT * FROM child;
CREATE TRIGGER g AFTER INSERT ON child BEGIN SELECT RAISE(FAIL, 'stop'); END;
INSERT INTO child VALUES (7, 1); SELECT * FROM child;
-- @ FAIL keeps its rows beside a deferred key with an action
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY);
CREATE TABLE child(p INT REFERENCES parent ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE other(a UNIQUE ON CONFLICT FAIL);
INSERT INTO other VALUES (1), (2), (1); SELECT * FROM other;
-- @ children keep the spelling of their keys
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY, name); INSERT INTO parent VALUES (1, 'a'), (2, 'b');
CREATE TABLE plain(p REFERENCES parent); CREATE INDEX by_p ON plain(p); INSERT INTO plain VALUES ('01');
CREATE TABLE acting(p TEXT UNIQUE REFERENCES parent ON DELETE SET NULL, n); INSERT INTO acting VALUES ('2', 1), ('2.0', 2);
CREATE TABLE log(old_key, new_key); CREATE TRIGGER g AFTER UPDATE ON acting BEGIN INSERT INTO log VALUES (OLD.p, NEW.p); END;
REPLACE INTO parent VALUES (1, 'c'); SELECT * FROM plain;
REPLACE INTO parent VALUES (2, 'd'); SELECT * FROM acting; SELECT * FROM log;
-- @ the actions of an UPDATE and of DROP TABLE begin with the last key
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1); CREATE TABLE log(what);
CREATE TABLE a(p INT REFERENCES parent ON UPDATE CASCADE ON DELETE SET NULL); CREATE TRIGGER ga AFTER UPDATE ON a BEGIN INSERT INTO log VALUES ('a'); END;
CREATE TABLE b(p INT REFERENCES parent ON UPDATE CASCADE ON DELETE SET NULL); CREATE TRIGGER gb AFTER UPDATE ON b BEGIN INSERT INTO log VALUES ('b'); END;
CREATE TABLE c(p INT REFERENCES parent ON UPDATE CASCADE ON DELETE SET NULL); CREATE TRIGGER gc AFTER UPDATE ON c BEGIN INSERT INTO log VALUES ('c'); END;
INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1);
UPDATE parent SET id = 2; DROP TABLE parent; SELECT what FROM log ORDER BY rowid;
-- @ REPLACE fires the DELETE triggers of a table with an index on its rowid
PRAGMA recursive_triggers = ON; CREATE TABLE t(id INTEGER PRIMARY KEY, code UNIQUE); CREATE INDEX by_id ON t(id); CREATE TABLE log(id);
CREATE TRIGGER g AFTER DELETE ON t BEGIN INSERT INTO log VALUES (OLD.id); END;
INSERT INTO t VALUES (8, 'a'), (5, 'b'); REPLACE INTO t(code) VALUES ('a'); UPDATE OR REPLACE t SET id = 5 WHERE code = 'a';
SELECT * FROM t; SELECT * FROM log; PRAGMA integrity_check;
-- @ a unique index is checked before the constraints after the schema is loaded again
CREATE TABLE t(a UNIQUE, b, n); CREATE UNIQUE INDEX by_b ON t(b); INSERT INTO t VALUES (1, 1, 0), (2, 2, 0);
ALTER TABLE t ADD COLUMN c;
INSERT INTO t(a, b) VALUES (1, 2) ON CONFLICT DO UPDATE SET n = n + 1; SELECT * FROM t;
-- @ an UPDATE whose condition no index serves visits the rows in rowid order
CREATE TABLE t(a UNIQUE, b UNIQUE); INSERT INTO t VALUES (3, 1), (2, 2), (1, 3);
UPDATE OR IGNORE t SET b = 0 WHERE a <> 9; SELECT * FROM t;
-- @ a child that a trigger adds to a new parent resolves no other violation
PRAGMA foreign_keys = ON; CREATE TABLE person(id INTEGER PRIMARY KEY);
CREATE TABLE profile(person INT REFERENCES person DEFERRABLE INITIALLY DEFERRED);
CREATE TRIGGER g AFTER INSERT ON person BEGIN INSERT INTO profile VALUES (NEW.id); END;
BEGIN; INSERT INTO profile VALUES (9); INSERT INTO person VALUES (1); COMMIT; ROLLBACK; SELECT * FROM profile;
INSERT INTO person VALUES (2); SELECT * FROM profile;
CREATE TRIGGER h AFTER INSERT ON person BEGIN INSERT INTO profile VALUES (8); END;
INSERT INTO person VALUES (3); SELECT * FROM profile;
-- @ a row cannot refer to the key that it gives up, with another type
PRAGMA foreign_keys = ON; CREATE TABLE tree(id INT PRIMARY KEY, up TEXT REFERENCES tree); INSERT INTO tree VALUES (2, NULL);
UPDATE tree SET id = 1, up = id; SELECT * FROM tree;
-- @ the counter of a table that a trigger fills has the table's name
CREATE TABLE AuditLog(id INTEGER PRIMARY KEY AUTOINCREMENT, what); CREATE TABLE t(a);
CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO AuditLog(what) VALUES (NEW.a); END;
INSERT INTO t VALUES (1), (2); SELECT * FROM sqlite_sequence;
-- @ an UPDATE that a constraint lets replace rows visits them in rowid order
CREATE TABLE t(a UNIQUE ON CONFLICT REPLACE, b UNIQUE); INSERT INTO t VALUES (1, 6), (2, 5);
UPDATE t SET a = 9 WHERE b > 0; SELECT * FROM t;
-- @ an action ignores the clause of NOT NULL
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3), (4), (5);
CREATE TABLE a(n, p INT NOT NULL ON CONFLICT IGNORE REFERENCES parent ON DELETE SET NULL ON UPDATE CASCADE); INSERT INTO a VALUES (0, 1);
CREATE TABLE b(p INT NOT NULL ON CONFLICT REPLACE DEFAULT 5 REFERENCES parent ON UPDATE SET NULL); INSERT INTO b VALUES (2);
CREATE TABLE c(p INT NOT NULL ON CONFLICT ROLLBACK REFERENCES parent ON DELETE SET NULL); INSERT INTO c VALUES (3);
CREATE TABLE d(p INT NOT NULL DEFAULT (coalesce(NULL, 5)) REFERENCES parent ON DELETE SET DEFAULT); INSERT INTO d VALUES (4);
DELETE FROM parent WHERE id = 1; UPDATE parent SET id = 7 WHERE id = 2; UPDATE parent SET id = 6 WHERE id = 1;
BEGIN; DELETE FROM parent WHERE id = 4; DELETE FROM parent WHERE id = 3; COMMIT;
SELECT * FROM parent; SELECT * FROM a; SELECT * FROM b; SELECT * FROM c; SELECT * FROM d;
-- @ an action ignores the clause of UNIQUE
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3);
CREATE TABLE a(p INT UNIQUE ON CONFLICT IGNORE DEFAULT 3 REFERENCES parent ON DELETE SET DEFAULT); INSERT INTO a VALUES (1), (3);
CREATE TABLE b(p INT UNIQUE ON CONFLICT REPLACE DEFAULT 3 REFERENCES parent ON DELETE SET DEFAULT); INSERT INTO b VALUES (2), (3);
CREATE TABLE c(b INT REFERENCES b(p));
DELETE FROM parent WHERE id = 1; DELETE FROM parent WHERE id = 2; SELECT * FROM parent; SELECT * FROM a; SELECT * FROM b;
-- @ an outer clause overrides OR IGNORE in an upsert of a trigger
CREATE TABLE a(x); CREATE TABLE b(id INTEGER PRIMARY KEY, k UNIQUE, n); INSERT INTO b VALUES (1, 1, 0);
CREATE TRIGGER g AFTER INSERT ON a BEGIN INSERT OR IGNORE INTO b VALUES (1, NEW.x, 0) ON CONFLICT (k) DO UPDATE SET n = n + 1; END;
INSERT INTO a VALUES (2); INSERT OR ABORT INTO a VALUES (3); INSERT OR FAIL INTO a VALUES (4); REPLACE INTO a VALUES (1);
SELECT * FROM b;
-- @ DO UPDATE without a target takes the row of a rowid that declares REPLACE
CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, k UNIQUE, n); INSERT INTO t VALUES (1, 1, 0), (2, 2, 0);
INSERT INTO t VALUES (1, 2, 0) ON CONFLICT DO UPDATE SET n = 1; SELECT * FROM t;
-- @ a child of a deferred key keeps its spelling while its parent is missing
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1);
CREATE TABLE child(p TEXT REFERENCES parent ON UPDATE CASCADE DEFERRABLE INITIALLY DEFERRED); INSERT INTO child VALUES ('01');
DELETE FROM parent; BEGIN; DELETE FROM parent; SELECT * FROM child; COMMIT; INSERT INTO parent VALUES (1); COMMIT; SELECT * FROM child;
-- @ the action of one deferred key hides no orphan of DROP TABLE
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2);
CREATE TABLE child(a BLOB REFERENCES parent DEFERRABLE INITIALLY DEFERRED, b INT REFERENCES parent ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED);
INSERT INTO child VALUES (1, 2); DROP TABLE parent; SELECT * FROM parent; SELECT * FROM child;
-- @ the last of two actions for one event applies
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1);
CREATE TABLE child(a INT REFERENCES parent ON DELETE CASCADE ON DELETE SET NULL, b INT, FOREIGN KEY (b) REFERENCES parent ON UPDATE SET NULL ON UPDATE CASCADE);
INSERT INTO child VALUES (1, NULL); DELETE FROM parent; INSERT INTO parent VALUES (2); INSERT INTO child VALUES (NULL, 2); UPDATE parent SET id = 3;
SELECT * FROM child;
-- @ a DELETE misses the row of a WITHOUT ROWID table whose key a trigger has changed
CREATE TABLE t(k INT PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES (1), (2);
CREATE TRIGGER g AFTER DELETE ON t BEGIN UPDATE t SET k = k + 5; END;
DELETE FROM t; SELECT * FROM t;
-- @ an UPDATE that compares two columns visits the rows in key order
CREATE TABLE t(k TEXT PRIMARY KEY, u INT UNIQUE) WITHOUT ROWID; INSERT INTO t VALUES ('3', 1), ('1', 3);
UPDATE OR IGNORE t SET k = '6' WHERE u = u; SELECT * FROM t ORDER BY u;
-- @ an UPDATE of a trigger that a constraint lets replace rows visits them in rowid order
CREATE TABLE t(q INT UNIQUE ON CONFLICT REPLACE, n UNIQUE); INSERT INTO t VALUES (1, 3), (4, NULL); CREATE TABLE s(x);
CREATE TRIGGER g AFTER INSERT ON s BEGIN UPDATE t SET q = NEW.x; END;
INSERT INTO s VALUES (5); SELECT * FROM t;
-- @ an outer column named oid is found from a table without a rowid
CREATE TABLE item(oid INTEGER PRIMARY KEY); CREATE TABLE w(k INT PRIMARY KEY) WITHOUT ROWID; INSERT INTO w VALUES (2);
INSERT INTO item VALUES (3) RETURNING (SELECT count(*) FROM w WHERE k < oid); SELECT (SELECT count(*) FROM w WHERE k < oid) FROM item;
-- @ an indexed child of a deferred key keeps its spelling, and is counted
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2);
CREATE TABLE child(p TEXT UNIQUE REFERENCES parent DEFERRABLE INITIALLY DEFERRED); INSERT INTO child VALUES ('1'), ('01'), ('02');
DELETE FROM parent WHERE id = 2; UPDATE parent SET id = 3 WHERE id = 2; SELECT * FROM parent;
BEGIN; UPDATE OR REPLACE parent SET id = 3 WHERE id = 1; SELECT * FROM child; DELETE FROM child WHERE p = '1'; COMMIT;
INSERT INTO parent VALUES (1); COMMIT; SELECT * FROM child;
-- @ an action ignores the clause of the rowid
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3), (4);
CREATE TABLE a(p INTEGER PRIMARY KEY ON CONFLICT IGNORE REFERENCES parent ON UPDATE CASCADE);
CREATE TABLE b(p INTEGER PRIMARY KEY ON CONFLICT REPLACE REFERENCES parent ON UPDATE CASCADE);
BEGIN; PRAGMA defer_foreign_keys = ON; INSERT INTO a VALUES (1), (4), (7); INSERT INTO b VALUES (2), (4), (8);
UPDATE parent SET id = 7 WHERE id = 1; UPDATE parent SET id = 8 WHERE id = 2; UPDATE parent SET id = 5 WHERE id = 4;
SELECT * FROM parent; SELECT * FROM a; SELECT * FROM b; ROLLBACK;
-- @ an old orphan does not offset a new one with the same key
PRAGMA foreign_keys = OFF; CREATE TABLE parent(id INTEGER PRIMARY KEY); CREATE TABLE child(id INTEGER PRIMARY KEY, p INT REFERENCES parent);
INSERT INTO child VALUES (1, 77); PRAGMA foreign_keys = ON;
REPLACE INTO child VALUES (1, NULL), (2, 77); SELECT * FROM child;
REPLACE INTO child VALUES (1, NULL), (2, 77) RETURNING id; SELECT * FROM child;
REPLACE INTO child VALUES (3, 78), (3, NULL); SELECT * FROM child;
-- @ an action does not ignore a generated NOT NULL column
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1);
CREATE TABLE child(p INT REFERENCES parent ON DELETE SET NULL, g INT AS (p + 1) NOT NULL ON CONFLICT IGNORE); INSERT INTO child VALUES (1);
DELETE FROM parent; SELECT * FROM parent, child;
-- @ an action overrides the conflict clauses of the triggers that it fires
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3), (4);
CREATE TABLE child(p INT REFERENCES parent ON DELETE SET NULL ON UPDATE CASCADE, n INT, stamp INT); INSERT INTO child VALUES (1, 1, 0), (2, 1, 0), (3, NULL, 0), (4, 5, 0);
CREATE TABLE dirty(n INT UNIQUE NOT NULL CHECK (n < 5), source INT);
CREATE TRIGGER g AFTER UPDATE OF p ON child BEGIN INSERT OR IGNORE INTO dirty VALUES (NEW.n, OLD.p); UPDATE child SET stamp = stamp + 1, p = p WHERE n = NEW.n; END;
DELETE FROM parent WHERE id = 1;
DELETE FROM parent WHERE id = 2;
UPDATE parent SET id = 9 WHERE id = 3;
DELETE FROM parent WHERE id = 4;
UPDATE child SET p = NULL; SELECT * FROM parent; SELECT * FROM child; SELECT * FROM dirty;
-- @ an action overrides the conflict clauses of the tables that its triggers write
PRAGMA foreign_keys = ON; CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3);
CREATE TABLE child(p INT REFERENCES parent ON DELETE SET NULL); INSERT INTO child VALUES (1), (2);
CREATE TABLE owned(p INT REFERENCES parent ON DELETE CASCADE); INSERT INTO owned VALUES (3);
CREATE TABLE latest(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, source INT);
CREATE TRIGGER g BEFORE UPDATE ON child BEGIN INSERT INTO latest VALUES (1, OLD.p); END;
CREATE TRIGGER h AFTER DELETE ON owned BEGIN INSERT INTO latest VALUES (1, OLD.p); END;
DELETE FROM parent WHERE id = 1;
DELETE FROM parent WHERE id = 2; SELECT * FROM latest;
DELETE FROM parent WHERE id = 3; SELECT * FROM latest;
DROP TABLE parent; SELECT * FROM latest;
-- @ an outer clause overrides OR IGNORE in a temporary trigger on a permanent table
CREATE TABLE a(x INT); CREATE TABLE b(k INT UNIQUE, u INT UNIQUE, n INT); INSERT INTO b VALUES (1, 1, 0);
CREATE TEMP TRIGGER g AFTER INSERT ON a BEGIN INSERT OR IGNORE INTO b VALUES (NEW.x, 1, 0) ON CONFLICT (k) DO UPDATE SET n = n + 1; END;
INSERT OR ABORT INTO a VALUES (2);
INSERT INTO a VALUES (3); SELECT * FROM a;
-- @ children of an immediate key keep their type
PRAGMA foreign_keys = ON; CREATE TABLE parent(code INT PRIMARY KEY, n INT); INSERT INTO parent VALUES (3, 0), (4, 0), (5, 0);
CREATE TABLE child(p UNIQUE REFERENCES parent); INSERT INTO child VALUES ('4');
UPDATE OR IGNORE parent SET code = 5 WHERE code = 4; SELECT p, typeof(p) FROM child;
DELETE FROM parent WHERE code = 4;
UPDATE OR FAIL parent SET code = code + 10 WHERE code IN (3, 4); SELECT * FROM parent ORDER BY code;
INSERT INTO parent VALUES (4, 1) ON CONFLICT DO UPDATE SET code = 6;
CREATE TRIGGER g AFTER DELETE ON parent BEGIN INSERT INTO parent VALUES (OLD.code, 1); END;
DELETE FROM parent WHERE n = 0; SELECT p, typeof(p) FROM child;
DELETE FROM parent WHERE code = 4 RETURNING n; SELECT p, typeof(p) FROM child; SELECT * FROM parent ORDER BY code;
-- @ DO UPDATE without a target prefers a rowid that declares REPLACE
CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, code TEXT UNIQUE, n INT NOT NULL ON CONFLICT IGNORE); INSERT INTO t VALUES (1, 'a', 0), (2, 'b', 0);
INSERT INTO t VALUES (1, 'b', 0), (3, 'c', NULL), (4, 'b', 0) ON CONFLICT DO UPDATE SET n = n + excluded.id; SELECT * FROM t;
CREATE TABLE log(id INT UNIQUE); CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT OR IGNORE INTO log VALUES (1); END;
INSERT INTO t VALUES (2, 'a', 0), (5, 'e', 0), (6, 'f', 0) ON CONFLICT DO UPDATE SET n = n + 10; SELECT * FROM t;
-- @ the INTEGER key of a table WITHOUT ROWID is checked first
CREATE TABLE t(id INTEGER PRIMARY KEY, code TEXT UNIQUE, n INT) WITHOUT ROWID; INSERT INTO t VALUES (1, 'a', 0), (2, 'b', 0);
INSERT INTO t VALUES (1, 'b', 0) ON CONFLICT DO UPDATE SET n = 1; SELECT * FROM t;
-- @ a partial index on a child key is a conflict target
-- differs when temporary: the index of a temporary table is stored on +up
PRAGMA foreign_keys = ON; CREATE TABLE t(code INT UNIQUE, up INT REFERENCES t(code), n INT); INSERT INTO t VALUES (1, 1, 0), (7, 7, 0);
CREATE UNIQUE INDEX high ON t(up) WHERE up > 5;
INSERT INTO t VALUES (8, 7, 0) ON CONFLICT (up) WHERE up > 5 DO UPDATE SET code = 7, n = 1; SELECT * FROM t;
-- @ a partial index is preferred to an older constraint as a conflict target
PRAGMA foreign_keys = ON; CREATE TABLE t(code INT UNIQUE, up INT UNIQUE REFERENCES t(code)); INSERT INTO t VALUES (1, 1);
CREATE UNIQUE INDEX high ON t(up) WHERE up > 5;
INSERT INTO t VALUES (2, 1) ON CONFLICT (up) WHERE up > 5 DO UPDATE SET code = 1;
-- @ generated columns of NEW see the converted values of a STRICT table
CREATE TABLE log(x TEXT); CREATE TABLE t(g TEXT AS (lower(r)), r REAL, i INT, a ANY, h TEXT AS (typeof(i) || typeof(a))) STRICT;
CREATE TRIGGER g BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (NEW.g || NEW.h); END;
CREATE TRIGGER h BEFORE UPDATE ON t BEGIN INSERT INTO log VALUES (NEW.g || NEW.h); END;
INSERT INTO t VALUES (4, '1', '1'); UPDATE t SET r = 5, i = '3', a = '2'; SELECT * FROM log;
-- @ a conflict of the rowid precedes a type error
CREATE TABLE t(id INTEGER PRIMARY KEY, r REAL) STRICT; INSERT INTO t VALUES (1, 1);
INSERT OR FAIL INTO t VALUES (2, 2), (1, 'a');
INSERT OR IGNORE INTO t VALUES (1, 'a'), (3, '3');
INSERT OR IGNORE INTO t VALUES (4, 4), (5, 'a'); SELECT * FROM t;
BEGIN; DELETE FROM t WHERE id = 2; INSERT OR ROLLBACK INTO t VALUES (1, 'a'); SELECT * FROM t;
-- @ the columns of a view have their affinity in RETURNING
CREATE TABLE t(a INTEGER, b TEXT); INSERT INTO t VALUES (3, '3'); CREATE VIEW v AS SELECT a, b FROM t;
CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN SELECT 1; END; CREATE TRIGGER h INSTEAD OF DELETE ON v BEGIN SELECT 1; END;
INSERT INTO v VALUES (3, 3) RETURNING (SELECT count(*) FROM t WHERE t.b = v.a) AS n, a = '3' AS x, b = '3' AS y, typeof(b) AS z;
DELETE FROM v RETURNING a = '3' AS x, b = 3 AS y;
-- @ DELETE visits all rows of a parent in rowid order
PRAGMA foreign_keys = ON; CREATE TABLE tree(up NUMERIC REFERENCES tree ON DELETE RESTRICT, code INT PRIMARY KEY); INSERT INTO tree VALUES (NULL, 5), (5, 1);
DELETE FROM tree; SELECT * FROM tree ORDER BY code;
