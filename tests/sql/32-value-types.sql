-- @ the recursive reference has the affinity of the first SELECT
CREATE TABLE node(id INTEGER PRIMARY KEY, parent TEXT, name TEXT COLLATE NOCASE); INSERT INTO node VALUES (1, NULL, 'a'), (2, 1, 'A'), (3, 2, 'b'), (4, 9, 'B');
WITH RECURSIVE d(id) AS (SELECT id FROM node WHERE id = 1 UNION ALL SELECT n.id FROM node n JOIN d ON n.parent = d.id) SELECT id FROM d ORDER BY 1;
WITH RECURSIVE d(i) AS (SELECT id FROM node WHERE id = 1 UNION ALL SELECT i + 1 FROM d WHERE i < '3' LIMIT 100) SELECT count(*) FROM d;
WITH RECURSIVE d(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM d WHERE EXISTS (SELECT 1 FROM node WHERE parent = i)) SELECT count(*) FROM d;
WITH RECURSIVE d(parent) AS (SELECT id FROM node WHERE id = 1 UNION ALL SELECT id FROM node JOIN d USING (parent) WHERE parent < 5) SELECT * FROM d ORDER BY 1;
WITH RECURSIVE d(parent) AS (SELECT id FROM roots UNION ALL SELECT id FROM d NATURAL JOIN node), roots AS (SELECT id FROM node WHERE parent IS NULL) SELECT * FROM d ORDER BY 1;
WITH RECURSIVE d(s, k) AS (SELECT name, 0 FROM node WHERE id = 1 UNION ALL SELECT s, k + 1 FROM d WHERE s = 'A' AND trim(s) <> 'A' AND k < 2) SELECT count(*) FROM d;
WITH RECURSIVE d(i) AS (SELECT id FROM node UNION SELECT 7 UNION SELECT 8 FROM d WHERE i = '7') SELECT i FROM d WHERE i > '4' ORDER BY 1;
WITH RECURSIVE d(id) AS (SELECT id FROM node WHERE id = 1 UNION ALL SELECT n.id FROM node n JOIN d ON n.parent = d.id) DELETE FROM node WHERE id IN d;
SELECT id FROM node;
-- @ a recursive REAL column converts later integers
CREATE TABLE t(r REAL); INSERT INTO t VALUES (1);
WITH RECURSIVE d(x, half) AS (SELECT r, 0 FROM t UNION ALL SELECT 5, x / 2 FROM d LIMIT 3) SELECT typeof(x), half FROM d;
-- @ recursion in a view and a trigger
CREATE TABLE node(id INTEGER PRIMARY KEY, parent TEXT); INSERT INTO node VALUES (1, NULL), (2, 1), (3, 2), (4, NULL), (5, 4);
CREATE VIEW tree AS WITH RECURSIVE d(id) AS (SELECT id FROM node WHERE id = 1 UNION ALL SELECT n.id FROM node n JOIN d ON n.parent = d.id) SELECT id FROM d;
SELECT * FROM tree ORDER BY 1;
CREATE TABLE gone(root INT);
CREATE TRIGGER prune AFTER INSERT ON gone BEGIN DELETE FROM node WHERE id IN (WITH RECURSIVE d(id) AS (SELECT NEW.root UNION ALL SELECT n.id FROM node n JOIN d ON n.parent = d.id) SELECT id FROM d); END;
INSERT INTO gone VALUES (1); SELECT id FROM node ORDER BY 1;
-- @ a bare column beside max() keeps its implicit collation
CREATE TABLE q(dev INT, at INT, m TEXT COLLATE NOCASE, s TEXT); INSERT INTO q VALUES (1, 1, 'ann', 'ANN'), (2, 1, 'Bob', 'bob'), (3, 1, 'ANN', 'x');
SELECT dev, max(at) FROM q GROUP BY dev HAVING s = m;
SELECT dev, max(at) FROM q GROUP BY dev HAVING m = s ORDER BY dev;
SELECT DISTINCT trim(m), max(at) FROM q GROUP BY dev ORDER BY 1;
SELECT dev, max(at), m = 'ANN' COLLATE BINARY FROM q GROUP BY dev ORDER BY dev;
SELECT dev, max(at), c = 'ann' FROM (SELECT dev, at, s COLLATE NOCASE AS c FROM q) GROUP BY dev ORDER BY dev;
-- @ max() has the alias of its argument
CREATE TABLE q(dev INT, at INT, s TEXT); INSERT INTO q VALUES (1, 1, 'z'), (1, 2, 'a'), (2, 1, 'b');
SELECT dev, s, max(at) AS at FROM q GROUP BY dev ORDER BY s;
SELECT dev, min(at) AS at FROM q GROUP BY dev HAVING s > 'b';
-- @ a computed column of a subquery has no JSON subtype
CREATE TABLE t(id INT, j TEXT); INSERT INTO t VALUES (1, '[1]'); CREATE VIEW v AS SELECT json_array(id) AS x FROM t;
SELECT json_object('o', x), json_array(coalesce(x, 1)), json_object('o', json(x)) FROM v;
WITH w AS (SELECT j -> '$' AS x FROM t) SELECT json_group_array(x) FROM w;
SELECT json_array(x) FROM t JOIN (SELECT id, j AS x FROM t UNION ALL SELECT id, json(j) FROM t) u ON u.id = t.id;
SELECT count(*) FROM v WHERE json_quote(x) = '"[1]"';
-- @ max(), CAST and bare columns keep the JSON subtype
CREATE TABLE t(id INT, j TEXT); INSERT INTO t VALUES (1, '[1]'); CREATE INDEX t_first ON t(j ->> 0);
SELECT json_array(max(json(j))) FROM t;
SELECT json_array(min(json(j))), (SELECT t.id) FROM t GROUP BY id;
SELECT json_array(CAST(json(j) AS TEXT)), json_array(CAST(j ->> 0 AS TEXT)) FROM t;
SELECT json_array(value), max(key) FROM json_each('[[1],[2]]');
-- @ the last row after IN determines the collation
CREATE TABLE t(d INT, e TEXT, n TEXT COLLATE NOCASE); INSERT INTO t VALUES (3, 'B', 'b');
SELECT count(*) FROM t WHERE (d, e) IN ((3, 'b' COLLATE NOCASE), (2, '0'));
SELECT count(*) FROM t WHERE (d, e) IN ((3, 'b'), (2, '0' COLLATE NOCASE));
SELECT (d, e) IN (VALUES (3, 'b'), (2, trim('0' COLLATE NOCASE))), (3, 'B') IN ((3, +n), (2, '0')) FROM t;
-- @ the smallest integer in parentheses
SELECT -(9223372036854775808), -((9223372036854775808)), -(-(9223372036854775808)), -(9223372036854775809);
-- @ literals with extreme exponents
CREATE TABLE exact(x REAL); INSERT INTO exact VALUES (6032057205060441 * pow(2, -1000) * pow(2, -49));
SELECT x = 1e-300, -x = -1e-300, x = CAST('1e-300' AS REAL), x = CAST(' 1e-300 m' AS NUMERIC) FROM exact;
CREATE TABLE t(k, r REAL DEFAULT 1e-300 CHECK (r >= 1e-300), n NUMERIC DEFAULT 1e-300); CREATE INDEX t_r ON t(r);
CREATE VIEW v AS SELECT 1e-300 AS r;
CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.k = 1 BEGIN INSERT INTO t(k, r) VALUES (2, 1e-300); END;
INSERT INTO t(k) VALUES (1); INSERT INTO t VALUES (3, '1e-300', '1e-300'), (4, 1, 1); UPDATE t SET r = '1e-300', n = '1e-300' WHERE k = 4;
ALTER TABLE t ADD COLUMN added DEFAULT -1e-300;
SELECT k, t.r = x, n = x, added = -x, v.r = x FROM t, v, exact ORDER BY k;
SELECT name, dflt_value FROM pragma_table_info('t');
INSERT INTO t(r) VALUES (0);
