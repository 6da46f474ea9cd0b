-- Small schemas and statements of the kind that applications send, each with what it is there for.
-- @ and guards what follows
-- AND and OR stop at the operand that decides, so that json_valid() guards json_type()
CREATE TABLE note(id INTEGER PRIMARY KEY, body TEXT);
INSERT INTO note VALUES (1, 'plain'), (2, '[1,2]'), (3, '');
SELECT id, CASE WHEN json_valid(body) AND json_type(body) = 'array' THEN 'list' ELSE 'text' END FROM note;
UPDATE note SET body = CASE WHEN json_valid(body) AND json_type(body) = 'array' THEN body ELSE json_array(body) END;
SELECT * FROM note;
-- @ bare column beside max
-- Columns beside max() come from the row that holds the maximum, also in ORDER BY
CREATE TABLE journal(id INTEGER PRIMARY KEY, thing TEXT, action TEXT);
INSERT INTO journal(thing, action) VALUES
  ('a', 'made'), ('b', 'made'), ('a', 'changed'), ('b', 'removed'), ('a', 'changed'), ('c', 'made');
SELECT max(id), thing, action FROM journal GROUP BY thing ORDER BY id;
-- @ column found in schema text
-- Programs look for a column in the text of CREATE TABLE; ALTER TABLE must leave the rest of it as it was
CREATE TABLE `depot` (`id` INTEGER PRIMARY KEY, `town` VARCHAR(40) NULL, `data` TEXT CHECK (json_valid("data")));
SELECT count(*) FROM sqlite_master WHERE name = 'depot' AND sql LIKE '%json_valid("data")%';
ALTER TABLE `depot` ADD COLUMN `size` INTEGER;
SELECT count(*) FROM sqlite_master WHERE name = 'depot' AND sql LIKE '%`town`%';
SELECT count(*) FROM sqlite_master WHERE name = 'depot' AND sql LIKE '%`size`%';
ALTER TABLE `depot` RENAME TO `store`;
SELECT count(*) FROM sqlite_master WHERE name = 'store' AND sql LIKE '%json_valid("data")%';
-- @ declared length
-- The declared type with its length and precision
CREATE TABLE person(name VARCHAR(80) NOT NULL, pay DECIMAL(8, 2));
SELECT name, type FROM pragma_table_info('person');
-- @ foreign key of another type
-- A foreign key whose column is TEXT and points to an INT key, as Juju has: the parent must stay; the last DELETE has to fail
PRAGMA foreign_keys = ON;
CREATE TABLE kind(id INT PRIMARY KEY, name TEXT);
CREATE TABLE plug(name TEXT PRIMARY KEY, kind_id TEXT REFERENCES kind(id));
CREATE TABLE cord(name TEXT PRIMARY KEY, kind_id TEXT REFERENCES kind(id) ON DELETE CASCADE);
INSERT INTO kind VALUES (1, 'round'), (2, 'flat');
INSERT INTO plug VALUES ('a', 1);
INSERT INTO cord VALUES ('b', 2);
DELETE FROM kind WHERE id = 2;
SELECT count(*) FROM cord;
DELETE FROM kind WHERE id = 1;
SELECT count(*) FROM kind;
-- @ foreign keys off inside transaction
-- PRAGMA foreign_keys does nothing while a transaction is open: the cascade takes place
PRAGMA foreign_keys = ON;
CREATE TABLE pool(id INTEGER PRIMARY KEY);
CREATE TABLE setting(id INTEGER PRIMARY KEY, pool_id INTEGER REFERENCES pool(id) ON DELETE CASCADE);
INSERT INTO pool VALUES (1), (2);
INSERT INTO setting VALUES (10, 1), (20, 2);
BEGIN;
PRAGMA foreign_keys = OFF;
PRAGMA foreign_keys;
DELETE FROM pool WHERE id = 1;
COMMIT;
SELECT * FROM setting;
-- @ hidden tables
-- What a program sees that lists all tables: none but its own and SQLite's
CREATE TABLE item(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT);
SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite_%';
-- @ named unique after alter
-- Names of constraints survive ALTER TABLE (Alembic drops constraints by name)
CREATE TABLE pair(a INT, b INT, CONSTRAINT only_once UNIQUE (a, b), CONSTRAINT low CHECK (a < 9));
ALTER TABLE pair ADD COLUMN c INT;
SELECT sql LIKE '%only_once%', sql LIKE '%low%' FROM sqlite_master WHERE name = 'pair';
-- @ names keep their case
-- The schema table holds names as they were written; programs ask it whether their table or index is there
CREATE TABLE "VersionInfo"(id INTEGER PRIMARY KEY, "AppliedOn" TEXT);
CREATE INDEX "IDX_Applied" ON "VersionInfo"("AppliedOn");
CREATE VIEW "AllVersions" AS SELECT * FROM "VersionInfo";
SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name = 'VersionInfo';
SELECT count(*) FROM sqlite_master WHERE type = 'index' AND name = 'IDX_Applied';
SELECT type, name, tbl_name FROM sqlite_master ORDER BY type;
-- @ on clause names later table
-- An ON clause may name a table that joins further to the right
CREATE TABLE owner(id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE ship(id INTEGER PRIMARY KEY, owner_id INTEGER, name TEXT);
CREATE TABLE voyage(id INTEGER PRIMARY KEY, ship_id INTEGER);
INSERT INTO owner VALUES (1, 'Ann'), (2, 'Bo');
INSERT INTO ship VALUES (1, 1, 'Gull'), (2, 2, 'Tern');
INSERT INTO voyage VALUES (1, 1), (2, 2), (3, 1);
SELECT voyage.id, owner.name, ship.name FROM voyage
  JOIN owner ON ship.owner_id = owner.id
  JOIN ship ON voyage.ship_id = ship.id
  ORDER BY voyage.id;
-- @ parenthesised join
-- A join in parentheses, as Diesel writes every join and others nested ones
CREATE TABLE folder(id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE entry(id INTEGER PRIMARY KEY, folder_id INTEGER);
CREATE TABLE mark(entry_id INTEGER, word TEXT);
INSERT INTO folder VALUES (1, 'in'), (2, 'out');
INSERT INTO entry VALUES (1, 1), (2, 1);
INSERT INTO mark VALUES (1, 'red'), (1, 'big');
SELECT folder.name, entry.id FROM (folder INNER JOIN entry ON entry.folder_id = folder.id) ORDER BY 1, 2;
SELECT folder.name, mark.word FROM folder
  LEFT JOIN (entry JOIN mark ON mark.entry_id = entry.id) ON entry.folder_id = folder.id ORDER BY 1, 2;
-- @ pragma after alter
-- On one connection: the same PRAGMA, asked again after the schema has changed
CREATE TABLE box(width INT);
PRAGMA table_info(box);
PRAGMA index_list(box);
ALTER TABLE box ADD COLUMN height INT;
CREATE INDEX by_height ON box(height);
PRAGMA table_info(box);
PRAGMA index_list(box);
-- @ quoted string in index and check
-- A text in double quotes in a partial index, in an index on an expression, and in a CHECK
CREATE TABLE job(id INTEGER PRIMARY KEY, lane TEXT, state INTEGER);
CREATE UNIQUE INDEX one_per_lane ON job(lane) WHERE lane != "" AND state IN (1, 2);
CREATE INDEX by_lane ON job(ifnull(lane, ""));
CREATE TABLE lamp(colour TEXT CHECK (colour IN ("red", "green")));
INSERT INTO job(lane, state) VALUES ('', 1), ('', 1), ('a', 1), ('a', 3);
INSERT INTO lamp VALUES ('red');
SELECT (SELECT count(*) FROM job), (SELECT count(*) FROM lamp);
-- @ quoted string in insert expression
-- A text in double quotes inside a function or operator, in INSERT ... VALUES
CREATE TABLE revision(number INTEGER, applied_at TEXT, note TEXT);
INSERT INTO revision VALUES (1, strftime("%Y", '2026-05-01'), "plain");
INSERT INTO revision VALUES (2, 'x', "left" || "right");
INSERT INTO revision VALUES (3, upper("abc"), 'y');
SELECT * FROM revision ORDER BY number;
-- @ rename with legacy alter
-- A table is built anew while a trigger of another table names it
PRAGMA legacy_alter_table = ON;
CREATE TABLE disk(id INTEGER PRIMARY KEY, name TEXT);
CREATE TABLE copy(id INTEGER PRIMARY KEY);
CREATE TRIGGER other_id BEFORE INSERT ON copy WHEN NEW.id IN (SELECT id FROM disk)
  BEGIN SELECT RAISE(FAIL, 'taken'); END;
INSERT INTO disk VALUES (1, 'a');
CREATE TABLE disk_new(id INTEGER PRIMARY KEY, name TEXT, size INT);
INSERT INTO disk_new(id, name) SELECT id, name FROM disk;
DROP TABLE disk;
ALTER TABLE disk_new RENAME TO disk;
INSERT INTO copy VALUES (2);
SELECT (SELECT count(*) FROM disk), (SELECT count(*) FROM copy);
-- @ rows changed in sequence table
-- How many rows an UPDATE of sqlite_sequence has changed
CREATE TABLE item(id INTEGER PRIMARY KEY AUTOINCREMENT);
INSERT INTO item DEFAULT VALUES;
UPDATE sqlite_sequence SET seq = 10 WHERE name = 'item';
SELECT changes();
-- @ schema text after alter
-- ALTER TABLE leaves the words of CREATE TABLE in their order (Incus and LXD look for these in the schema)
CREATE TABLE host (id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, name TEXT NOT NULL);
ALTER TABLE host ADD COLUMN rack TEXT;
SELECT sql LIKE '%id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL%' FROM sqlite_master WHERE name = 'host';
-- @ slow in subquery
-- not recorded: its 60,000 rows take longer in a debug build than all other cases together
-- Speed: IN (SELECT …) on an indexed column, out of 60,000 (SQLite asks the index; nothing must be collected first)
CREATE TABLE book(id INTEGER PRIMARY KEY, shelf INTEGER);
CREATE TABLE loan(id INTEGER PRIMARY KEY, book_id INTEGER);
CREATE INDEX loan_book ON loan(book_id);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60000) INSERT INTO book SELECT i, i % 100 FROM n;
INSERT INTO loan SELECT id, id FROM book;
SELECT * FROM book WHERE id = 7 AND id IN (SELECT book_id FROM loan);
SELECT count(*) FROM book WHERE id = -1 AND shelf IN (SELECT book_id FROM loan);
SELECT * FROM book WHERE (id, shelf) IN (SELECT book_id, 5 FROM loan WHERE id = 105);
-- @ slow view by key
-- not recorded: its 60,000 rows take longer in a debug build than all other cases together
-- Speed: one row of a view by its key, out of 60,000 (SQLite: microseconds; the view must not be built first)
CREATE TABLE unit(id INTEGER PRIMARY KEY, name TEXT UNIQUE);
CREATE TABLE state(unit_id INTEGER PRIMARY KEY, word TEXT);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60000) INSERT INTO unit SELECT i, 'u' || i FROM n;
INSERT INTO state SELECT id, 'ok' FROM unit;
CREATE VIEW unit_state AS SELECT unit.id, unit.name, state.word FROM unit LEFT JOIN state ON state.unit_id = unit.id;
SELECT * FROM unit_state WHERE id = 777;
SELECT * FROM unit_state WHERE name = 'u778';
SELECT * FROM unit_state ORDER BY id LIMIT 2;
-- @ stored column
-- A generated column that is stored
CREATE TABLE page(body TEXT, length INT GENERATED ALWAYS AS (length(body)) STORED);
INSERT INTO page(body) VALUES ('four');
SELECT * FROM page;
-- @ without rowid foreign key
-- A link table WITHOUT ROWID that has foreign keys: made without a word, and then refuses every row
PRAGMA foreign_keys = ON;
CREATE TABLE person(id INTEGER PRIMARY KEY);
CREATE TABLE badge(person_id INTEGER NOT NULL REFERENCES person(id) ON DELETE CASCADE,
  number INTEGER NOT NULL, PRIMARY KEY (person_id, number)) WITHOUT ROWID;
INSERT INTO person VALUES (1), (2);
INSERT INTO badge VALUES (1, 7), (2, 8);
DELETE FROM person WHERE id = 1;
SELECT * FROM badge;
-- @ without rowid unique
-- UNIQUE beside the primary key of a table WITHOUT ROWID
CREATE TABLE seat(hall INTEGER, number INTEGER, ticket TEXT, UNIQUE (ticket), PRIMARY KEY (hall, number)) WITHOUT ROWID;
INSERT INTO seat VALUES (1, 1, 'x'), (1, 2, 'y');
INSERT OR IGNORE INTO seat VALUES (2, 1, 'x');
SELECT count(*) FROM seat;
