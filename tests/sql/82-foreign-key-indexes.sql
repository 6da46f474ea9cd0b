-- @ a child that a partial index omits
CREATE TABLE author(id INTEGER PRIMARY KEY, name UNIQUE); CREATE TABLE post(author INT REFERENCES author(id), deleted_at TEXT);
CREATE INDEX live ON post(author) WHERE deleted_at IS NULL; INSERT INTO author VALUES (5, 'five'), (6, 'six'); INSERT INTO post VALUES (5, '2026-01-01');
DELETE FROM author WHERE id = 5; UPDATE author SET id = 7 WHERE id = 5; REPLACE INTO author VALUES (7, 'five');
INSERT INTO author VALUES (8, 'five') ON CONFLICT (name) DO UPDATE SET id = 8; DROP TABLE author;
DELETE FROM author WHERE id = 6; SELECT * FROM author; SELECT * FROM post WHERE author = 5 AND deleted_at IS NULL;
-- @ a partial index beside a full one, and a cascade that reaches their parent
CREATE TABLE team(id INTEGER PRIMARY KEY); CREATE TABLE member(id INTEGER PRIMARY KEY, team INT REFERENCES team ON DELETE CASCADE);
CREATE TABLE note(member INT REFERENCES member ON DELETE RESTRICT, hidden); CREATE INDEX every ON note(member); CREATE INDEX shown ON note(member) WHERE NOT hidden;
INSERT INTO team VALUES (1), (2); INSERT INTO member VALUES (1, 1), (2, 2); INSERT INTO note VALUES (1, 1);
DELETE FROM team WHERE id = 1; DELETE FROM team WHERE id = 2; SELECT * FROM member;
-- @ a deferred key with a partial index
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p INT REFERENCES p DEFERRABLE INITIALLY DEFERRED, gone); CREATE INDEX live ON c(p) WHERE gone IS NULL;
INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1), (1, NULL); BEGIN; DELETE FROM p; DELETE FROM c WHERE gone IS NULL; PRAGMA foreign_key_check(c); COMMIT;
INSERT INTO p VALUES (1); COMMIT; SELECT * FROM p, c;
-- @ an index with another collation than the parent key
CREATE TABLE p(k TEXT COLLATE NOCASE PRIMARY KEY); CREATE TABLE c(k TEXT REFERENCES p); CREATE INDEX exact ON c(k);
INSERT INTO p VALUES ('a'); INSERT INTO c VALUES ('A'); DELETE FROM p; SELECT * FROM p;
-- @ a partial unique index is no parent key
CREATE TABLE p(k, gone); CREATE UNIQUE INDEX live ON p(k) WHERE gone IS NULL; CREATE TABLE c(k REFERENCES p(k));
INSERT INTO p VALUES (1, NULL); INSERT INTO c VALUES (1); SELECT count(*) FROM c;
-- @ a generated child key
CREATE TABLE owner(id INTEGER PRIMARY KEY); CREATE TABLE doc(body TEXT, owner AS (body ->> 'owner') REFERENCES owner ON DELETE CASCADE);
INSERT INTO owner VALUES (1), (2); INSERT INTO doc VALUES ('{"owner":1}'), ('{"owner":2}'); DELETE FROM owner WHERE id = 1; SELECT * FROM doc;
