-- Names that the engine would misread. `renamings.py` gives such names to all other cases too.

-- @ an upsert of a column named like the rowid
CREATE TABLE file(path TEXT PRIMARY KEY, oid TEXT NOT NULL CHECK (oid > '1'), rowid TEXT, _rowid_ TEXT);
INSERT INTO file VALUES ('logo.png', '9f86', 'r', 'u');
INSERT INTO file VALUES ('logo.png', 'c0ff', 's', 'v') ON CONFLICT (path)
  DO UPDATE SET oid = excluded.oid || oid, rowid = file.rowid || excluded.ROWID, _rowid_ = _rowid_ || 1 WHERE file.oid = '9f86' RETURNING *, oid;
INSERT INTO file(path, oid, rowid) SELECT 'a', '007', '1.0' FROM file;
INSERT INTO file(path, oid) VALUES ('b', '0');
SELECT * FROM file;

-- @ the rowid beside a column that hides one of its names
CREATE TABLE t(oid TEXT, n);
CREATE TABLE u(n);
INSERT INTO u VALUES (30), (20), (10);
INSERT INTO t(rowid, oid, n) SELECT oid + 4, 'x' || oid, n FROM u;
INSERT INTO t(oid, n) SELECT n AS oid, oid FROM u ORDER BY oid LIMIT 1;
INSERT INTO t(oid, n) SELECT oid, 0 FROM u UNION SELECT oid, 0 FROM t ORDER BY oid DESC LIMIT 2;
UPDATE t SET n = (SELECT max(oid) FROM u WHERE t.oid > 'x1'), rowid = rowid + 100 WHERE oid IN (SELECT oid FROM (SELECT * FROM t));
UPDATE u SET oid = oid + 10 WHERE EXISTS (SELECT 1 FROM t WHERE oid = 'x' || u.oid);
SELECT rowid, * FROM t;
SELECT oid, * FROM u;

-- @ a parent key named like the rowid
CREATE TABLE object(oid TEXT PRIMARY KEY, rowid TEXT UNIQUE);
CREATE TABLE link(rowid TEXT REFERENCES object ON UPDATE CASCADE ON DELETE SET NULL, oid REFERENCES object(rowid) DEFERRABLE INITIALLY DEFERRED);
INSERT INTO object VALUES ('9f86', 'a'), ('c0ff', 'b');
INSERT INTO link VALUES ('9f86', 'b');
INSERT INTO link VALUES (1, NULL);
INSERT INTO link VALUES (NULL, 1);
UPDATE object SET oid = 'dead' WHERE rowid = 'a';
SELECT * FROM link;
DELETE FROM object WHERE rowid = 'b';
REPLACE INTO object VALUES ('beef', 'b');
DELETE FROM object WHERE rowid = 'a';
SELECT * FROM link;
PRAGMA foreign_key_check;
DROP TABLE object;

-- @ a parent whose name has a capital
CREATE TABLE "User"(id INTEGER PRIMARY KEY, name);
CREATE TABLE "Post"(author INT REFERENCES "User" ON DELETE CASCADE);
CREATE TABLE "Bill"(payer INT REFERENCES "User" ON DELETE RESTRICT);
CREATE TABLE Kind(id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE mime(kind INT REFERENCES Kind);
CREATE TRIGGER renew AFTER DELETE ON "Bill" BEGIN REPLACE INTO KIND VALUES (8, 'paper'); END;
INSERT INTO "User" VALUES (1, 'a');
INSERT INTO "Post" VALUES (1);
INSERT INTO "Bill" VALUES (1);
INSERT INTO Kind VALUES (8, 'book');
INSERT INTO mime VALUES (8);
REPLACE INTO Kind VALUES (8, 'ebook');
DROP TABLE "User";
DELETE FROM "Bill";
DROP TABLE "USER";
SELECT (SELECT count(*) FROM "Post"), * FROM Kind;

-- @ capitals outside ASCII
CREATE TABLE client(id INTEGER PRIMARY KEY, Имя TEXT UNIQUE, Änderung INT CHECK (Änderung < 9), é, É, Şehir AS (Имя || É));
CREATE TABLE visit(AÑO REFERENCES client(Имя) ON UPDATE CASCADE ON DELETE SET NULL);
CREATE INDEX by_change ON client(Änderung + 1) WHERE É IS NOT NULL;
CREATE TRIGGER counted AFTER UPDATE OF Имя ON client BEGIN UPDATE client SET Änderung = OLD.Änderung + 1 WHERE id = NEW.id; END;
INSERT INTO client VALUES (1, 'a', 0, 'small', 'large');
INSERT INTO visit VALUES ('a');
UPDATE client SET Имя = 'b', é = é || '!' RETURNING Имя, Şehir, é, É;
INSERT INTO client(Имя, É) VALUES ('b', 'new') ON CONFLICT (Имя) DO UPDATE SET É = excluded.É || "Строка";
UPDATE client SET имя = 'c';
UPDATE client SET Änderung = 9;
UPDATE client SET (é, É) = (SELECT É, é FROM (SELECT * FROM client));
SELECT * FROM client, visit;
SELECT é, É FROM (SELECT * FROM client LIMIT 1);
SELECT é FROM (SELECT 1 AS É, 2 AS é LIMIT 1);
SELECT name FROM pragma_table_xinfo('client');
DELETE FROM client;
SELECT * FROM visit;

-- @ a column whose name begins with a quote
CREATE TABLE parent(id INTEGER PRIMARY KEY);
CREATE TABLE child("""ref" REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE, "[other" REFERENCES parent ON DELETE SET NULL);
INSERT INTO parent VALUES (1), (2), (3);
INSERT INTO child VALUES (1, 2), (2, NULL), (3, NULL);
UPDATE parent SET id = 4 WHERE id = 1;
REPLACE INTO parent VALUES (2);
SELECT * FROM child;

-- @ awkward names in a virtual table that a write reads
CREATE VIRTUAL TABLE note USING fts5(Имя, oid);
CREATE TABLE copy(Имя, oid);
INSERT INTO note(Имя, oid) VALUES ('a', 'b');
UPDATE note SET Имя = Имя || 'c', oid = oid || 'd';
INSERT INTO copy SELECT Имя, oid FROM (SELECT * FROM note LIMIT 1);
UPDATE copy SET Имя = (SELECT note.oid || copy.oid FROM note WHERE note MATCH 'ac');
SELECT * FROM copy;

-- @ a rollback restores the names of a temporary table
CREATE TEMP TABLE p(oid TEXT PRIMARY KEY, Имя);
CREATE TEMP TABLE c(Имя REFERENCES p DEFERRABLE INITIALLY DEFERRED);
BEGIN;
INSERT INTO p VALUES ('a', 1);
SAVEPOINT s;
CREATE TEMP TABLE other(a);
UPDATE p SET Имя = 2;
ROLLBACK TO s;
SELECT oid, Имя FROM p;
INSERT INTO c VALUES ('b');
COMMIT;
INSERT INTO p VALUES ('a', 3) ON CONFLICT DO UPDATE SET oid = 'b', Имя = (SELECT max(oid) FROM p);
COMMIT;
SELECT * FROM p, c;
SELECT name FROM pragma_table_info('p');
