-- A result alias in WHERE keeps the COLLATE of its expression, unless the condition names another one.
-- @ an alias with a collation
CREATE TABLE tag(id INTEGER PRIMARY KEY, label TEXT); CREATE INDEX plain ON tag(label); CREATE INDEX folded ON tag(label COLLATE NOCASE);
INSERT INTO tag VALUES (1, 'red'), (2, 'RED'), (3, 'Rose'), (4, 'blue'), (5, NULL);
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE shown COLLATE BINARY = 'red' ORDER BY id;
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE 'a' > (shown COLLATE BINARY) ORDER BY id;
SELECT id, label COLLATE BINARY AS shown FROM tag WHERE shown COLLATE NOCASE = 'red' ORDER BY id;
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE shown COLLATE BINARY IN ('red', 'rose') ORDER BY id;
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE (shown) IN ('red') ORDER BY id;
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE shown = 'red' OR shown = 'rose' ORDER BY id;
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE shown GLOB 'R*' ORDER BY id;
SELECT id, label COLLATE NOCASE AS shown FROM tag WHERE shown > 'red' OR shown = 'red' AND id > 1 ORDER BY id;
