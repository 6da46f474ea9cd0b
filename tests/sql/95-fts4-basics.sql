-- @ FTS4 with its own content
CREATE VIRTUAL TABLE said USING fts4 ( room, value, tokenize=porter );
INSERT INTO said(docid, room, value) VALUES (1, 'hall', 'the lamps are lit'), (2, 'yard', 'who lit the lamp in the hall'), (3, 'hall', 'good night');
SELECT docid FROM said WHERE value MATCH 'lamp';
SELECT docid FROM said WHERE said MATCH 'room:hall (night OR "are lit")';
SELECT docid FROM said WHERE said MATCH 'lit NEAR/1 lam* NOT who';
SELECT offsets(said), snippet(said), snippet(said, '[', ']', '…', 1, 3) FROM said WHERE said MATCH 'hall';
SELECT length(matchinfo(said)), length(matchinfo(said, 'pcnalx')) FROM said WHERE said MATCH 'lit lamp';
UPDATE said SET value = 'lamps out' WHERE docid = 3;
DELETE FROM said WHERE room MATCH 'yard';
INSERT INTO said(said) VALUES ('optimize');
SELECT rowid, value FROM said WHERE said MATCH 'lamp';

-- @ FTS4 as an index of another table
CREATE TABLE note(id TEXT, body TEXT);
CREATE VIRTUAL TABLE note_fts USING fts4(content="note", notindexed="id", id, body);
CREATE TRIGGER gone BEFORE DELETE ON note BEGIN DELETE FROM note_fts WHERE docid = old.rowid; END;
CREATE TRIGGER come AFTER INSERT ON note BEGIN INSERT INTO note_fts(docid, id, body) SELECT rowid, id, body FROM note WHERE rowid = new.rowid; END;
INSERT INTO note VALUES ('seed', 'sow beans'), ('b', 'seed potatoes'), ('c', 'save seed');
DELETE FROM note WHERE id = 'c';
SELECT id FROM note_fts WHERE note_fts MATCH 'seed';
INSERT INTO note_fts(note_fts) VALUES ('integrity-check');
