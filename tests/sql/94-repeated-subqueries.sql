-- Subqueries that run once for each row of the enclosing query.
-- @ a disjunction on columns with the same name in a subquery and its enclosing query
CREATE TABLE team(id INTEGER PRIMARY KEY, score INT); CREATE TABLE player(id INTEGER PRIMARY KEY, score INT, age INT);
INSERT INTO team VALUES (1, 0), (2, 9); INSERT INTO player VALUES (1, 2, 30), (2, 0, 10);
SELECT id FROM team WHERE EXISTS (SELECT 1 FROM player WHERE score > 5 OR (team.score = 9 AND age > 20));
SELECT id, (SELECT count(*) FROM player WHERE score < 0 OR (team.score < 1 AND age > 20)) FROM team ORDER BY id;
SELECT id, (SELECT count(*) FROM player WHERE score < 0 OR (player.score = 2 AND age > 20)) FROM team ORDER BY id;
-- @ LIMIT of a correlated compound query counts again for each row
CREATE TABLE item(id INTEGER PRIMARY KEY, box); CREATE TABLE spare(id);
INSERT INTO item VALUES (1, 'a'), (2, 'a'), (3, 'b'), (4, 'b'), (5, 'b'), (6, 'c');
SELECT id, id IN (SELECT id FROM item WHERE box = x.box UNION ALL SELECT id FROM spare ORDER BY 1 LIMIT 1 + 1) FROM item AS x ORDER BY id;
SELECT id, id IN (SELECT id FROM item WHERE box = x.box EXCEPT SELECT id FROM spare ORDER BY 1 DESC LIMIT '1') FROM item AS x ORDER BY id;
SELECT id, (SELECT sum(id) FROM (SELECT id FROM item WHERE box = x.box UNION SELECT 9 LIMIT abs(-2))) FROM item AS x ORDER BY id;
SELECT id, (SELECT count(*) FROM (SELECT id FROM item WHERE box = x.box UNION ALL SELECT 9 LIMIT (3))) FROM item AS x ORDER BY id;
CREATE TABLE request(n); CREATE TABLE answer(n, id);
CREATE TRIGGER first_items AFTER INSERT ON request BEGIN INSERT INTO answer SELECT NEW.n, id FROM item AS x WHERE id IN (SELECT id FROM item WHERE box = x.box UNION SELECT id FROM spare ORDER BY 1 LIMIT NEW.n); END;
INSERT INTO request VALUES (1), (2); SELECT * FROM answer ORDER BY n, id;
