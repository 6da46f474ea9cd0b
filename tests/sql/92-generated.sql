-- @ HAVING in a later part of a compound prefers a column to an alias
CREATE TABLE sale(id INTEGER PRIMARY KEY, amount INT); INSERT INTO sale VALUES (1, 0), (4, 2);
SELECT 7 AS n UNION ALL SELECT id + 5 AS amount FROM sale GROUP BY id HAVING sum(amount) > 0;
SELECT 7 AS n UNION ALL SELECT sum(amount) AS amount FROM sale GROUP BY id HAVING sum(amount) > 0;
SELECT 1 AS n EXCEPT SELECT 9 UNION SELECT id + 5 AS amount FROM (SELECT * FROM sale) GROUP BY id HAVING amount = 0;
CREATE VIEW totals AS SELECT 0 AS total UNION ALL SELECT sum(amount) AS amount FROM sale HAVING max(amount) > 1; SELECT * FROM totals;
-- @ an aggregate of a subquery's column that comes from the enclosing query
CREATE TABLE box(size INT); INSERT INTO box VALUES (2), (5); CREATE TABLE slot(n INT); INSERT INTO slot VALUES (1), (2), (3);
SELECT (SELECT sum(s.size) FROM (SELECT box.size AS size FROM slot) AS s) AS total FROM box;
SELECT size FROM box WHERE (SELECT min(s.twice) FROM (SELECT box.size * 2 AS twice FROM slot) AS s) > 4;
SELECT (SELECT sum(s.one + box.size) FROM (SELECT 1 AS one FROM slot) AS s) AS total FROM box;
SELECT (SELECT count(*) FILTER (WHERE s.size > 2) FROM (SELECT box.size AS size FROM slot) AS s) AS total FROM box;
SELECT (SELECT coalesce(s.size, 0) FROM (SELECT box.size AS size FROM slot) AS s GROUP BY 1) AS size FROM box;
SELECT (SELECT sum(s.one)) AS total FROM (SELECT 1 AS one FROM slot) AS s;
-- @ several columns of a view are set from a sorted, grouped or compound query
CREATE TABLE pair(id INTEGER PRIMARY KEY, a, b); INSERT INTO pair VALUES (1, 0, 0), (2, 0, 0); CREATE VIEW shown AS SELECT * FROM pair;
CREATE TRIGGER stored INSTEAD OF UPDATE ON shown BEGIN UPDATE pair SET a = NEW.a, b = NEW.b WHERE id = OLD.id; END;
CREATE TABLE offer(x, y); INSERT INTO offer VALUES (1, 9), (2, 8), (3, 7);
UPDATE shown SET (a, b) = (SELECT x, y FROM offer ORDER BY 1 LIMIT 1); SELECT * FROM pair;
UPDATE shown SET (a, b) = (SELECT x, y AS price FROM offer WHERE x > shown.id ORDER BY price DESC); SELECT * FROM pair;
UPDATE shown SET (a, b) = (SELECT count(*), 5 FROM offer WHERE x > 3); SELECT * FROM pair;
UPDATE shown SET (a, b) = (SELECT id, 3 EXCEPT SELECT 1, 3); SELECT * FROM pair;
UPDATE shown SET (a, b) = (SELECT * FROM offer WHERE x = shown.id); SELECT * FROM pair;
-- @ a view keeps its table when a temporary one hides a name with capitals
CREATE TABLE main.Price(n); INSERT INTO Price VALUES (1); CREATE VIEW main.listed AS SELECT n FROM Price;
CREATE TEMP TABLE Price(n); INSERT INTO temp.Price VALUES (2); SELECT * FROM listed;
-- @ aggregates and windows in a subquery of DO UPDATE
CREATE TABLE best(id INTEGER PRIMARY KEY, v); INSERT INTO best VALUES (1, 0); CREATE TABLE score(n INT, who TEXT); INSERT INTO score VALUES (4, 'a'), (5, 'b'), (3, 'c');
INSERT INTO best VALUES (1, 1) ON CONFLICT DO UPDATE SET v = (SELECT (SELECT s.n) FROM score AS s GROUP BY s.n ORDER BY 1 DESC); SELECT v FROM best;
INSERT INTO best VALUES (1, 2) ON CONFLICT DO UPDATE SET v = (SELECT sum((SELECT s.n + excluded.v)) OVER () FROM score AS s); SELECT v FROM best;
INSERT INTO best VALUES (1, 4) ON CONFLICT DO UPDATE SET v = (SELECT (SELECT count(*) FROM score AS b WHERE b.n < max(a.n)) + best.id FROM score AS a); SELECT v FROM best;
-- @ the OFFSET of a correlated compound without a limit
CREATE TABLE item(n INT); INSERT INTO item VALUES (1), (2), (3);
SELECT (SELECT count(*) FROM (SELECT item.n UNION SELECT 9 LIMIT -1 OFFSET 1)) AS rest FROM item;
SELECT n FROM item WHERE n IN (SELECT item.n UNION ALL SELECT 3 LIMIT -1 OFFSET 1);
SELECT (SELECT item.n UNION ALL SELECT item.n + 5 LIMIT 1 + 1 OFFSET 1) AS second FROM item;
WITH RECURSIVE up(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM up WHERE n < 4 LIMIT -1 OFFSET 1) SELECT n FROM up;
-- @ HAVING in a subquery of DO UPDATE prefers a column to an alias
CREATE TABLE total(id INTEGER PRIMARY KEY, v); INSERT INTO total VALUES (1, 0); CREATE TABLE part(n INT); INSERT INTO part VALUES (4), (5);
INSERT INTO total VALUES (1, 1) ON CONFLICT DO UPDATE SET v = (SELECT sum(n) AS n FROM part HAVING max(n) = 5); SELECT v FROM total;
-- @ integrity_check after a write to a view, beside a temporary table
CREATE TEMP TABLE scratch(n); CREATE TABLE base(n); INSERT INTO base VALUES (1), (2); CREATE VIEW front AS SELECT n FROM base;
CREATE TRIGGER removed INSTEAD OF DELETE ON front BEGIN DELETE FROM base WHERE n = OLD.n; END;
DELETE FROM front WHERE n = 1; PRAGMA integrity_check;
BEGIN; DELETE FROM front WHERE n = 3; SELECT * FROM pragma_quick_check; DELETE FROM front; COMMIT; SELECT count(*) FROM base;
