-- What programs that live on dqlite and SQLite do to a database, in the shape in which they do it.
-- @ a log of keys and revisions, as kubernetes keeps it
CREATE TABLE IF NOT EXISTS revisions(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, created INTEGER, deleted INTEGER, made_in INTEGER, before INTEGER, lease INTEGER, value BLOB, was BLOB);
CREATE INDEX IF NOT EXISTS revisions_name ON revisions(name);
CREATE UNIQUE INDEX IF NOT EXISTS revisions_name_before ON revisions(name, before);
INSERT INTO revisions(name, created, deleted, made_in, before, lease, value, was) VALUES ('compact', 1, 0, 0, 0, 0, '', NULL);
INSERT INTO revisions(name, created, deleted, made_in, before, lease, value, was) VALUES ('/reg/pods/a', 1, 0, 0, 0, 0, x'01', NULL), ('/reg/pods/b', 1, 0, 0, 0, 0, x'02', NULL), ('/reg/jobs/a', 1, 0, 0, 0, 0, x'03', NULL);
INSERT INTO revisions(name, created, deleted, made_in, before, lease, value, was) SELECT name, 0, 0, id, id, 0, x'11', value FROM revisions WHERE name = '/reg/pods/a' ORDER BY id DESC LIMIT 1;
INSERT INTO revisions(name, created, deleted, made_in, before, lease, value, was) VALUES ('/reg/pods/a', 0, 0, 2, 2, 0, x'12', x'01');
INSERT INTO revisions(name, created, deleted, made_in, before, lease, value, was) SELECT name, 0, 1, id, id, 0, value, value FROM revisions WHERE name = '/reg/pods/b' ORDER BY id DESC LIMIT 1;
SELECT (SELECT max(top.id) FROM revisions AS top), (SELECT max(c.before) FROM revisions AS c WHERE c.name = 'compact'), kv.id AS theid, kv.name, kv.value FROM revisions AS kv JOIN (SELECT max(m.id) AS id FROM revisions AS m WHERE m.name LIKE '/reg/pods/%' GROUP BY m.name) AS last ON last.id = kv.id WHERE kv.deleted = 0 OR 0 ORDER BY kv.id ASC LIMIT 501;
SELECT count(*) FROM (SELECT (SELECT max(top.id) FROM revisions AS top) AS top, kv.id AS theid FROM revisions AS kv JOIN (SELECT max(m.id) AS id FROM revisions AS m WHERE m.name LIKE '/reg/%' AND m.id <= 5 GROUP BY m.name) AS last ON last.id = kv.id WHERE kv.deleted = 0) AS c;
SELECT kv.id, kv.name, kv.value FROM revisions AS kv WHERE kv.name LIKE '/reg/%' AND kv.id > 3 ORDER BY kv.id ASC;
DELETE FROM revisions AS kv WHERE kv.id IN (SELECT kp.before AS id FROM revisions AS kp WHERE kp.name != 'compact' AND kp.before != 0 AND kp.id <= 6 UNION SELECT kd.id AS id FROM revisions AS kd WHERE kd.deleted != 0 AND kd.id <= 6);
SELECT id, name, deleted FROM revisions ORDER BY id;
UPDATE revisions SET before = max(before, 6) WHERE name = 'compact';
SELECT before FROM revisions WHERE name = 'compact';
DROP INDEX revisions_name;
CREATE INDEX IF NOT EXISTS revisions_name_id ON revisions(name, id);
SELECT name, max(id) FROM revisions GROUP BY name ORDER BY name;
-- @ a change stream of triggers, of which a client wants the last state of each thing
CREATE TABLE change_edit(id INT PRIMARY KEY, name TEXT);
CREATE TABLE change_log(id INTEGER PRIMARY KEY AUTOINCREMENT, edit INT NOT NULL REFERENCES change_edit(id), space INT NOT NULL, changed TEXT NOT NULL, at DATETIME NOT NULL DEFAULT (strftime('%Y-%m-%d', '2026-05-01')));
CREATE TABLE machine(uuid TEXT NOT NULL PRIMARY KEY, life INT NOT NULL, name TEXT NOT NULL);
INSERT INTO change_edit VALUES (1, "create"), (2, "update"), (4, "delete");
CREATE TRIGGER machine_insert AFTER INSERT ON machine FOR EACH ROW BEGIN INSERT INTO change_log(edit, space, changed) VALUES (1, 7, NEW.uuid); END;
CREATE TRIGGER machine_update AFTER UPDATE ON machine FOR EACH ROW WHEN NEW.life != OLD.life OR (NEW.name != OLD.name OR (NEW.name IS NOT NULL AND OLD.name IS NULL)) BEGIN INSERT INTO change_log(edit, space, changed) VALUES (2, 7, OLD.uuid); END;
CREATE TRIGGER machine_delete AFTER DELETE ON machine FOR EACH ROW BEGIN INSERT INTO change_log(edit, space, changed) VALUES (4, 7, OLD.uuid); END;
INSERT INTO machine VALUES ('a', 0, '0'), ('b', 0, '1'), ('c', 0, '2');
UPDATE machine SET life = 1 WHERE uuid IN ('a', 'b');
UPDATE machine SET name = name;
DELETE FROM machine WHERE uuid = 'b';
SELECT max(c.id), c.edit, n.name, c.changed FROM change_log AS c JOIN change_edit AS n ON n.id = c.edit WHERE c.id > 0 GROUP BY c.space, c.changed ORDER BY c.id;
WITH latest AS (SELECT space, changed, max(id) AS id FROM change_log GROUP BY space, changed) SELECT l.id, c.edit, c.at FROM latest AS l JOIN change_log AS c ON c.id = l.id ORDER BY l.id DESC;
-- @ instances with their configuration, snapshots and profiles
-- differs when temporary: the temporary schema table lists the engine's counter table for AUTOINCREMENT
CREATE TABLE "nodes"(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, name TEXT NOT NULL, address TEXT NOT NULL, UNIQUE(name), UNIQUE(address));
CREATE TABLE "projects"(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, name TEXT NOT NULL, description TEXT, UNIQUE(name));
CREATE TABLE "instances"(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, node_id INTEGER NOT NULL, name TEXT NOT NULL, type INTEGER NOT NULL DEFAULT 0, ephemeral INTEGER NOT NULL DEFAULT 0, creation_date DATETIME NOT NULL DEFAULT 0, project_id INTEGER NOT NULL, UNIQUE(project_id, name), FOREIGN KEY(node_id) REFERENCES "nodes"(id) ON DELETE CASCADE, FOREIGN KEY(project_id) REFERENCES "projects"(id) ON DELETE CASCADE);
CREATE TABLE "instances_snapshots"(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, instance_id INTEGER NOT NULL, name TEXT NOT NULL, creation_date DATETIME NOT NULL DEFAULT 0, UNIQUE(instance_id, name), FOREIGN KEY(instance_id) REFERENCES "instances"(id) ON DELETE CASCADE);
CREATE TABLE "instances_config"(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, instance_id INTEGER NOT NULL, key TEXT NOT NULL, value TEXT, UNIQUE(instance_id, key), FOREIGN KEY(instance_id) REFERENCES "instances"(id) ON DELETE CASCADE);
CREATE VIEW settings_by_name(project, node, name, key, value) AS SELECT projects.name, nodes.name, instances.name, instances_config.key, instances_config.value FROM instances_config JOIN instances ON instances.id=instances_config.instance_id JOIN projects ON projects.id=instances.project_id JOIN nodes ON nodes.id=instances.node_id;
INSERT INTO nodes(name, address) VALUES ("none", "10.1.1.1:8443"); INSERT INTO projects(name, description) VALUES ("default", "Default project"), ("web", "");
INSERT INTO instances(node_id, name, project_id, creation_date) VALUES (1, 'c1', 1, '2026-05-01 10:00:00'), (1, 'c2', 1, '2026-05-02 10:00:00'), (1, 'c1', 2, '2026-05-03 10:00:00');
INSERT INTO instances_snapshots(instance_id, name, creation_date) VALUES (1, 'snap0', '2026-05-04'), (1, 'snap1', '2026-05-05'), (3, 'snap0', '2026-05-06');
INSERT INTO instances_config(instance_id, key, value) VALUES (1, 'limits.cpu', '2'), (2, 'limits.cpu', '4'), (3, 'volatile.uuid', 'x');
SELECT instances_snapshots.id, projects.name AS project, instances.name AS instance, instances_snapshots.name, instances_snapshots.creation_date FROM instances_snapshots JOIN projects ON instances.project_id = projects.id JOIN instances ON instances_snapshots.instance_id = instances.id WHERE ( project = 'default' AND instance = 'c1' ) ORDER BY projects.id, instances.id, instances_snapshots.creation_date, instances_snapshots.name;
SELECT name, key, value FROM settings_by_name WHERE project='default' ORDER BY name;
SELECT DISTINCT nodes.address FROM instances LEFT JOIN nodes ON nodes.id = instances.node_id JOIN projects ON projects.id = instances.project_id WHERE instances.name = 'c1' AND projects.name = 'web';
DELETE FROM projects WHERE name = 'web';
SELECT (SELECT count(*) FROM instances), (SELECT count(*) FROM instances_config), (SELECT count(*) FROM instances_snapshots);
SELECT sql FROM sqlite_master WHERE type IN ('table', 'index', 'view', 'trigger') AND name != 'sqlite_sequence' AND name != 'sqlite_stat1' ORDER BY name;
-- @ a table made anew by Django
-- differs when temporary: the temporary schema table lists the engine's counter table for AUTOINCREMENT
PRAGMA foreign_keys = ON;
CREATE TABLE "shop_author" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "name" varchar(100) NOT NULL);
CREATE TABLE "shop_book" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "title" varchar(200) NOT NULL, "author_id" bigint NOT NULL REFERENCES "shop_author" ("id") DEFERRABLE INITIALLY DEFERRED);
CREATE INDEX "shop_book_author_id_5a" ON "shop_book" ("author_id");
INSERT INTO "shop_author" ("name") VALUES ('Ann'); INSERT INTO "shop_book" ("title", "author_id") VALUES ('One', 1), ('Two', 1);
PRAGMA foreign_keys = OFF;
BEGIN;
CREATE TABLE "new__shop_book" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "author_id" bigint NOT NULL REFERENCES "shop_author" ("id") DEFERRABLE INITIALLY DEFERRED, "title" text NOT NULL, "pages" integer unsigned NOT NULL CHECK ("pages" >= 0));
INSERT INTO "new__shop_book" ("id", "author_id", "title", "pages") SELECT "id", "author_id", "title", 0 FROM "shop_book";
DROP TABLE "shop_book";
ALTER TABLE "new__shop_book" RENAME TO "shop_book";
CREATE INDEX "shop_book_author_id_5a" ON "shop_book" ("author_id");
PRAGMA foreign_key_check;
COMMIT;
PRAGMA foreign_keys = ON;
SELECT * FROM "shop_book" ORDER BY "id";
INSERT INTO "shop_book" ("title", "author_id", "pages") VALUES ('Three', 1, 3) RETURNING "shop_book"."id";
SELECT name, type FROM sqlite_master WHERE type in ('table', 'view') AND NOT name='sqlite_sequence' ORDER BY name;
SELECT sql FROM sqlite_master WHERE name = 'shop_book';
PRAGMA table_xinfo("shop_book");
