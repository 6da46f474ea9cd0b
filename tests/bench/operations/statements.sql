-- The statements of tests/bench/operations/run, one on each line, in the order in which they run.
-- A comment gives the next statement's title. A statement without one is not measured, and always runs.
-- {rows} is the size of the table t, and {series} a CTE n(i) that counts up to it.

CREATE TABLE t(id INTEGER PRIMARY KEY, kind INT, owner INT, price REAL, name TEXT, doc TEXT, at INT)
-- load with expressions
INSERT INTO t {series} SELECT i, i % 20, i * 7919 % ({rows} / 10), i * 31 % 997 / 4.0, 'name ' || (i * 104729 % {rows}) || ' word' || (i % 1000), json_object('a', i % 100, 'tags', json_array('x' || (i % 7), 'y', i % 13), 'o', json_object('s', 'text ' || i)), 1700000000 + i * 60 FROM n

-- count(*)
SELECT count(*) FROM t
-- scan with a filter
SELECT count(*), sum(price) FROM t WHERE kind = 3 AND price > 10
-- LIKE
SELECT count(*) FROM t WHERE name LIKE '%word77%'
-- GLOB
SELECT count(*) FROM t WHERE name GLOB '*[0-3] word7?'
-- all rows to the client
SELECT id, kind, price FROM t
-- GROUP BY, 20 groups
SELECT kind, count(*), avg(price) FROM t GROUP BY kind
-- GROUP BY, many groups
SELECT max(s) FROM (SELECT sum(price) s FROM t GROUP BY owner)
-- aggregates with FILTER
SELECT count(*) FILTER (WHERE kind < 5), min(name), max(at), total(price) FILTER (WHERE owner % 2) FROM t
-- count(DISTINCT)
SELECT count(DISTINCT name) FROM t
-- SELECT DISTINCT
SELECT count(*) FROM (SELECT DISTINCT kind, owner FROM t)
-- group_concat
SELECT sum(length(g)) FROM (SELECT group_concat(name) g FROM t GROUP BY kind)
-- sort
SELECT name FROM t ORDER BY name LIMIT 1 OFFSET {rows} - 1
-- sort with NOCASE
SELECT name FROM t ORDER BY name COLLATE NOCASE LIMIT 1 OFFSET {rows} - 1
-- top ten
SELECT * FROM t ORDER BY price DESC, name LIMIT 10
-- UNION
SELECT count(*) FROM (SELECT owner FROM t UNION SELECT id FROM t)
-- EXCEPT
SELECT count(*) FROM (SELECT id FROM t EXCEPT SELECT owner FROM t)
-- IN (subquery)
SELECT count(*) FROM t WHERE owner IN (SELECT at % 5000 FROM t WHERE kind < 10)
-- IN (list)
SELECT count(*) FROM t WHERE owner IN (1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144, 233)
-- correlated subquery
SELECT sum((SELECT price FROM t b WHERE b.id = a.owner)) FROM t a
-- join by key
SELECT sum(b.price) FROM t a JOIN t b ON b.id = a.owner
-- join without an index
SELECT count(*) FROM t a JOIN t b ON b.at = a.at + 60
-- recursive CTE
{series} SELECT sum(i) FROM n
-- tree walk
WITH RECURSIVE up(id, depth, path) AS (SELECT id, 0, name FROM t WHERE kind = 0 UNION ALL SELECT t.id, depth + 1, path || '/' || t.kind FROM up JOIN t ON t.id = up.id / 8) SELECT max(depth), max(path) FROM up
-- LEFT JOIN of an aggregate
SELECT count(*), sum(price / s) FROM t LEFT JOIN (SELECT owner o, sum(price) s FROM t GROUP BY owner) ON o = id
-- NOT EXISTS
SELECT count(*) FROM t a WHERE NOT EXISTS (SELECT 1 FROM t b WHERE b.id = a.owner AND b.kind = a.kind)
-- pivot with HAVING
SELECT count(*) FROM (SELECT owner, sum(CASE WHEN kind < 10 THEN price ELSE 0 END) a, count(DISTINCT kind) FROM t GROUP BY owner HAVING a > 100)
-- row with the maximum
SELECT kind, name, max(price) FROM t GROUP BY kind
-- INTERSECT
SELECT count(*) FROM (SELECT name FROM t WHERE kind < 15 INTERSECT SELECT name FROM t WHERE kind > 5)
-- row_number
SELECT max(r) FROM (SELECT row_number() OVER (PARTITION BY kind ORDER BY price) r FROM t)
-- rank, ntile
SELECT max(r + q) FROM (SELECT rank() OVER w r, ntile(4) OVER w q FROM t WINDOW w AS (ORDER BY price))
-- running sum
SELECT max(r) FROM (SELECT sum(price) OVER (ORDER BY id) r FROM t)
-- moving average
SELECT max(r) FROM (SELECT avg(price) OVER (ORDER BY id ROWS 50 PRECEDING) r FROM t)
-- moving maximum
SELECT sum(r) FROM (SELECT max(price) OVER (ORDER BY id ROWS 50 PRECEDING) r FROM t)
-- lag
SELECT max(r) FROM (SELECT price - lag(price) OVER (PARTITION BY owner ORDER BY id) r FROM t)
-- first_value, share of a partition
SELECT max(f), max(r) FROM (SELECT first_value(name) OVER w f, price / sum(price) OVER w r FROM t WINDOW w AS (PARTITION BY owner))
-- RANGE frame
SELECT max(r) FROM (SELECT count(*) OVER (ORDER BY at RANGE 3600 PRECEDING) r FROM t)

-- dates
SELECT count(DISTINCT strftime('%Y-%m', at, 'unixepoch')) FROM t
-- date arithmetic
SELECT max(date(at, 'unixepoch', '+1 month', 'start of month')), sum(unixepoch(datetime(at, 'unixepoch'))) FROM t
-- julianday, time
SELECT max(julianday(datetime(at, 'unixepoch')) - julianday('2020-01-01')), max(time(at, 'unixepoch')) FROM t
-- printf, replace, upper
SELECT max(printf('%08d %s', id, upper(replace(name, 'a', 'b')))) FROM t
-- substr, instr, trim
SELECT max(trim(substr(name, instr(name, ' ')))), sum(length(name)) FROM t
-- concatenation, CAST
SELECT max(name || ':' || id || CAST(price AS TEXT)), sum(CAST(substr(name, 6) AS INTEGER)) FROM t
-- hex, quote
SELECT max(hex(name)), max(quote(name)) FROM t
-- CASE, coalesce
SELECT sum(CASE kind WHEN 1 THEN 10 WHEN 2 THEN 20 ELSE coalesce(nullif(kind, 7), 0) END + iif(price > 9, 1, 0)) FROM t
-- mathematics
SELECT sum(sqrt(price) + abs(owner - 50) + pow(kind, 2) + ln(id)) FROM t
-- round
SELECT sum(round(price * 1.19, 2)) FROM t
-- printf of reals
SELECT max(printf('%.2f', price)), max(format('%,d', at)) FROM t
-- lower, concat_ws
SELECT max(concat_ws(', ', lower(name), kind, owner)), max(concat(name, '-', id)) FROM t
-- char, unicode, unhex
SELECT max(char(65 + kind, unicode(name))), max(unhex(hex(id))), sum(octet_length(doc)) FROM t
-- typeof, scalar min and max, bits
SELECT sum(typeof(price) = 'real'), sum(max(kind, owner, 7) - min(kind, price)), sum(id & 255 | kind << 3), sum(sign(owner - 9)) FROM t
-- random, blobs
SELECT count(random()), sum(length(randomblob(16))), sum(length(zeroblob(kind))) FROM t
-- LIKE with several wildcards
SELECT count(*) FROM t WHERE name LIKE 'n_me%1%word_7%' OR doc LIKE '%"x3"%text 9%'
-- ordered group_concat
SELECT sum(length(g)) FROM (SELECT group_concat(id, ';' ORDER BY price) g FROM t GROUP BY owner)

-- json_extract
SELECT sum(doc ->> '$.a'), max(json_extract(doc, '$.o.s')) FROM t
-- JSON operators in a filter
SELECT count(*) FROM t WHERE doc -> 'tags' ->> 0 = 'x3'
-- json_type, json_valid
SELECT sum(json_valid(doc)), sum(json_array_length(doc, '$.tags')), max(json_type(doc, '$.o')) FROM t
-- json_object
SELECT max(json_object('id', id, 'name', name, 'price', price, 'doc', json(doc))) FROM t
-- json_each
SELECT count(*) FROM t, json_each(doc, '$.tags') WHERE value = 'x3'
-- json_tree
SELECT count(*) FROM t, json_tree(doc) WHERE t.kind < 5
-- json_group_array
SELECT length(json_group_array(json_object('id', id, 'name', name))) FROM t
-- json_group_object
SELECT length(json_group_object(name, id)) FROM t
-- json_each of one array
SELECT sum(value) FROM json_each((SELECT json_group_array(id) FROM t))
-- json_patch, json_remove
SELECT max(json_remove(json_patch(doc, '{"b":[1,2]}'), '$.tags[1]')) FROM t
-- jsonb
SELECT sum(jsonb(doc) ->> '$.a') FROM t
-- json_array, json_quote
SELECT max(json_array(id, price, name, NULL)), max(json_quote(name)) FROM t
-- nested JSON by group
SELECT max(json_object('owner', owner, 'items', json(items))) FROM (SELECT owner, json_group_array(json_object('id', id, 'price', price)) items FROM t GROUP BY owner)
-- json_insert, json_replace
SELECT max(json_replace(json_insert(doc, '$.tags[#]', name), '$.o.s', price)) FROM t
-- json_extract of several paths
SELECT max(json_extract(doc, '$.a', '$.tags[2]', '$.o')) FROM t
-- json_pretty
SELECT max(json_pretty(doc)) FROM t
CREATE TABLE docs AS SELECT json_object('n', count(*), 'items', json_group_array(json(doc)), 'last', max(name)) doc FROM t GROUP BY id / 100
-- json_extract from long documents
SELECT sum(doc ->> 'n'), max(doc ->> '$.items[50].o.s'), max(doc ->> 'last') FROM docs
CREATE TABLE binary_docs AS SELECT jsonb(doc) doc FROM t
-- json_extract from stored JSONB
SELECT sum(doc ->> '$.a'), max(json_extract(doc, '$.o.s')) FROM binary_docs
-- json_set in UPDATE
UPDATE t SET doc = json_set(doc, '$.a', kind)

-- UPDATE of all rows
UPDATE t SET price = price + 1
-- CREATE INDEX, integer
CREATE INDEX t_owner ON t(owner)
-- CREATE INDEX, text
CREATE INDEX t_name ON t(name)
-- CREATE INDEX, expression
CREATE INDEX t_lower ON t(lower(name), kind) WHERE kind < 10
DROP INDEX t_lower
-- UPDATE of an indexed column
UPDATE t SET owner = owner + 1 WHERE kind < 5
-- range of an index
SELECT sum(price) FROM t WHERE owner BETWEEN 0 AND {rows} / 40
-- join by an index
SELECT sum(b.price) FROM t a JOIN t b ON b.owner = a.id
-- ANALYZE
ANALYZE
-- REINDEX
REINDEX t_owner
-- integrity_check
SELECT * FROM pragma_integrity_check
-- CREATE TABLE AS
CREATE TABLE c AS SELECT * FROM t
CREATE TABLE r(id INTEGER PRIMARY KEY, kind INT, owner INT, price REAL, name TEXT, doc TEXT, at INT)
-- INSERT ... SELECT *
INSERT INTO r SELECT * FROM t
-- REPLACE
REPLACE INTO r SELECT id, kind, owner, price + 1, name, doc, at FROM t WHERE kind < 10
-- UPDATE ... FROM
UPDATE r SET price = t.price FROM t WHERE t.id = r.owner
-- UPDATE ... RETURNING
UPDATE r SET name = upper(name) WHERE kind < 10 RETURNING id, name
CREATE TABLE s(name TEXT UNIQUE, price REAL NOT NULL, gross REAL AS (price * 1.19) STORED, at INT DEFAULT (unixepoch())) STRICT
-- INSERT OR IGNORE, STRICT and generated
INSERT OR IGNORE INTO s(name, price) SELECT substr(name, 1, 9), price FROM t
-- temporary table
CREATE TEMP TABLE scratch AS SELECT id, name FROM t
CREATE TABLE v(owner INTEGER PRIMARY KEY, n INT)
-- upsert
INSERT INTO v SELECT owner, 1 FROM t WHERE true ON CONFLICT DO UPDATE SET n = n + 1
CREATE TABLE u(owner INT PRIMARY KEY, n INT) WITHOUT ROWID
-- upsert, WITHOUT ROWID
INSERT INTO u SELECT owner, 1 FROM t WHERE true ON CONFLICT DO UPDATE SET n = n + 1
CREATE TABLE w(kind INT, name TEXT, price REAL, PRIMARY KEY (kind, name)) WITHOUT ROWID
-- upsert of new keys, WITHOUT ROWID
INSERT INTO w SELECT kind, name, price FROM t WHERE true ON CONFLICT DO UPDATE SET price = excluded.price
-- scan, WITHOUT ROWID
SELECT sum(price) FROM w WHERE kind < 10
-- join, WITHOUT ROWID
SELECT sum(n) FROM t JOIN u USING (owner)
-- UPDATE, WITHOUT ROWID
UPDATE w SET price = price + 1 WHERE kind < 10
-- DELETE, WITHOUT ROWID
DELETE FROM w WHERE kind < 10
PRAGMA foreign_keys = ON
CREATE TABLE child(id INTEGER PRIMARY KEY AUTOINCREMENT, owner INT NOT NULL REFERENCES v ON DELETE CASCADE, price REAL CHECK (price >= 0))
CREATE INDEX child_owner ON child(owner)
-- INSERT with constraints
INSERT INTO child(owner, price) SELECT owner, price FROM t WHERE owner IN (SELECT owner FROM v)
CREATE TABLE audit(id INT, old REAL, new REAL)
CREATE TRIGGER audited AFTER UPDATE ON child BEGIN INSERT INTO audit VALUES (new.id, old.price, new.price); END
-- UPDATE with a trigger
UPDATE child SET price = price * 2
-- foreign_key_check
SELECT * FROM pragma_foreign_key_check
-- DELETE with a cascade
DELETE FROM v WHERE owner % 2
-- ADD COLUMN
ALTER TABLE c ADD COLUMN extra INT NOT NULL DEFAULT 0
-- RENAME COLUMN
ALTER TABLE c RENAME COLUMN name TO label
-- DROP COLUMN
ALTER TABLE c DROP COLUMN doc
-- DELETE of all rows
DELETE FROM r
-- DROP TABLE
DROP TABLE c
-- DELETE of a quarter
DELETE FROM t WHERE kind < 5
-- DROP INDEX
DROP INDEX t_name
-- VACUUM
VACUUM

CREATE VIRTUAL TABLE f USING fts5(name)
-- FTS5 indexing
INSERT INTO f(rowid, name) SELECT id, name FROM t
-- FTS5 prefix, snippet
SELECT snippet(f, 0, '[', ']', '', 5) FROM f WHERE f MATCH 'word1*' ORDER BY rank LIMIT 10
-- FTS5 join
SELECT sum(price) FROM f JOIN t ON t.id = f.rowid WHERE f MATCH 'name'
-- FTS5 phrase, bm25
SELECT rowid, highlight(f, 0, '[', ']') FROM f WHERE f MATCH 'name NOT "name 77"' ORDER BY bm25(f) LIMIT 10
-- FTS5 delete
DELETE FROM f WHERE rowid % 10 = 7
-- FTS5 optimize
INSERT INTO f(f) VALUES ('optimize')
CREATE VIRTUAL TABLE parts USING fts5(name, tokenize = trigram)
-- FTS5 trigram indexing
INSERT INTO parts(rowid, name) SELECT id, name FROM t WHERE kind < 10
-- FTS5 trigram LIKE
SELECT count(*) FROM parts WHERE name LIKE '%word7%'
CREATE VIRTUAL TABLE box USING rtree(id, x0, x1, y0, y1)
-- R*Tree indexing
INSERT INTO box SELECT id, owner, owner + 5, price, price + 5 FROM t WHERE kind = 7
-- R*Tree join
SELECT count(*) FROM t JOIN box ON x0 <= t.owner AND x1 >= t.owner AND y0 <= t.price AND y1 >= t.price WHERE kind = 8
