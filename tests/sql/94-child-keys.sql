-- @ a generated column precedes the child key and another indexed column
CREATE TABLE parent(id INT UNIQUE); INSERT INTO parent VALUES (4), (5);
CREATE TABLE child(g AS (1), code INT UNIQUE, parent INT REFERENCES parent(id)); INSERT INTO child VALUES (5, 4);
UPDATE parent SET id = 3 WHERE id = 4; DELETE FROM parent WHERE id = 4; DELETE FROM parent WHERE id = 5;
PRAGMA foreign_key_check; SELECT * FROM parent;

-- @ the generated column has the index
CREATE TABLE parent(id INTEGER PRIMARY KEY); INSERT INTO parent VALUES (4), (5);
CREATE TABLE child(a INT, g INT AS (a + 1), parent INT REFERENCES parent); CREATE INDEX by_g ON child(g); INSERT INTO child VALUES (1, 4);
DELETE FROM parent WHERE id = 4; REPLACE INTO parent VALUES (4);
CREATE INDEX by_parent ON child(parent, a);
DELETE FROM parent WHERE id = 4; DELETE FROM parent WHERE id = 5;
PRAGMA foreign_key_check; SELECT * FROM parent;

-- @ a key of two columns after a generated column
CREATE TABLE parent(a INT, b TEXT, UNIQUE (a, b)); INSERT INTO parent VALUES (2, 'x');
CREATE TABLE child(g AS (b), id INT PRIMARY KEY, a INT, b TEXT, FOREIGN KEY (b, a) REFERENCES parent(b, a)); INSERT INTO child VALUES (3, 2, 'x');
DELETE FROM parent; PRAGMA foreign_key_check; SELECT * FROM parent;
