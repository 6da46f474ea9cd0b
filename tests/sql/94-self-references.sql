-- REPLACE and upserts in tables that refer to themselves.
-- @ an UPDATE replaces an ancestor of its own row
PRAGMA foreign_keys = ON;
CREATE TABLE folder(id INTEGER PRIMARY KEY, name UNIQUE, parent REFERENCES folder ON DELETE CASCADE);
INSERT INTO folder VALUES (1, 'a', NULL), (2, 'b', 1), (3, 'c', NULL), (4, 'd', 3), (5, 'e', 4), (6, 'f', NULL), (7, 'g', NULL);
UPDATE OR REPLACE folder SET name = 'a' WHERE id = 2; SELECT changes(); SELECT * FROM folder ORDER BY id;
PRAGMA integrity_check;
UPDATE OR REPLACE folder SET name = iif(id = 5, 'c', 'g') WHERE id IN (5, 6); SELECT changes(); SELECT * FROM folder ORDER BY id;
PRAGMA integrity_check;
-- @ an UPDATE replaces its parent and another row
PRAGMA foreign_keys = ON;
CREATE TABLE folder(id TEXT PRIMARY KEY, name UNIQUE, parent REFERENCES folder ON DELETE CASCADE) WITHOUT ROWID; CREATE INDEX children ON folder(parent);
INSERT INTO folder VALUES ('1', 'a', NULL), ('2', 'b', '1'), ('3', 'c', NULL), ('4', 'd', NULL), ('5', 'e', '4'), ('6', 'f', NULL), ('7', 'g', NULL);
UPDATE OR REPLACE folder SET id = '1', name = 'c' WHERE +id = '2'; SELECT * FROM folder ORDER BY id;
UPDATE OR REPLACE folder SET id = '6', name = 'd', parent = NULL WHERE id = '5'; SELECT * FROM folder ORDER BY id;
PRAGMA integrity_check;
-- @ one row replaces a parent and its child
PRAGMA foreign_keys = ON;
CREATE TABLE folder(id INTEGER PRIMARY KEY, name UNIQUE, parent REFERENCES folder);
INSERT INTO folder VALUES (1, 'a', NULL), (2, 'b', 1), (3, 'c', NULL), (4, 'd', 3), (5, 'e', 4);
REPLACE INTO folder VALUES (1, 'b', NULL); SELECT * FROM folder ORDER BY id;
REPLACE INTO folder VALUES (3, 'd', NULL); SELECT * FROM folder ORDER BY id;
REPLACE INTO folder VALUES (1, 'b', 9); SELECT * FROM folder ORDER BY id;
-- @ the update action of an upsert does not hide an orphan of a deferred key
PRAGMA foreign_keys = ON;
CREATE TABLE folder(id INTEGER PRIMARY KEY, parent INT REFERENCES folder ON UPDATE CASCADE DEFERRABLE INITIALLY DEFERRED);
INSERT INTO folder VALUES (1, 1), (2, 1);
INSERT INTO folder VALUES (4, 3), (2, 2) ON CONFLICT (id) DO UPDATE SET id = id + 10, parent = excluded.parent; SELECT * FROM folder ORDER BY id;
INSERT INTO folder VALUES (4, 12), (2, 2) ON CONFLICT (id) DO UPDATE SET id = id + 10, parent = excluded.parent; SELECT * FROM folder ORDER BY id;
-- @ a later row of REPLACE resolves the violation of a deferred key
PRAGMA foreign_keys = ON;
CREATE TABLE folder(id INT PRIMARY KEY, code INT UNIQUE, parent INT REFERENCES folder(code) ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED);
INSERT INTO folder VALUES (1, 1, 1);
INSERT INTO folder VALUES (4, 4, 7), (4, 5, 7) ON CONFLICT DO UPDATE SET code = 5; SELECT * FROM folder ORDER BY id;
REPLACE INTO folder VALUES (3, NULL, 2), (3, 2, NULL); SELECT * FROM folder ORDER BY id;
