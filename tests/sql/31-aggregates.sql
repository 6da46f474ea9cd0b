-- @ an aggregate of the enclosing query in each clause of a subquery
CREATE TABLE mark(pupil INT, n INT); INSERT INTO mark VALUES (1, 6), (1, 9), (2, 2), (2, 12), (3, NULL);
SELECT pupil, EXISTS (SELECT b.pupil, avg(b.n) FROM mark AS b GROUP BY b.pupil HAVING avg(a.n) > avg(b.n)) FROM mark AS a GROUP BY pupil;
SELECT pupil, (SELECT count(*) FROM mark AS b WHERE b.n = max(a.n)) FROM mark AS a GROUP BY pupil;
SELECT pupil, (SELECT count(*) FROM mark AS b JOIN mark AS c ON c.n < avg(a.n)) FROM mark AS a GROUP BY pupil;
SELECT pupil, (SELECT sum(value) FROM json_each(json_group_array(n))) FROM mark GROUP BY pupil;
SELECT pupil, (VALUES (sum(n))), 14 IN (VALUES (1), (sum(n))) FROM mark GROUP BY pupil;
SELECT pupil, (SELECT min(n) + row_number() OVER ()) FROM mark GROUP BY pupil;
SELECT pupil FROM mark AS a GROUP BY pupil ORDER BY (SELECT count(*) FROM mark AS b WHERE b.n < sum(a.n) - 6), pupil;
SELECT (SELECT count(*) FROM mark AS b WHERE b.n = max(a.n)) FROM mark AS a GROUP BY pupil UNION ALL SELECT 7 ORDER BY 1;
-- @ an aggregate in a subquery makes the enclosing query an aggregate query
CREATE TABLE sale(n INT); INSERT INTO sale VALUES (1), (2), (4);
CREATE TABLE shop(m INT); INSERT INTO shop VALUES (10), (20);
SELECT (SELECT (SELECT sum(n))) FROM sale;
SELECT (SELECT sum(n) + sum(m) FROM shop) FROM sale;
SELECT (SELECT sum((SELECT n)) FROM shop) FROM sale;
SELECT (SELECT count(*) FILTER (WHERE n > 1) FROM shop) FROM sale;
SELECT (SELECT (SELECT sum(n + m)) FROM shop) FROM sale;
SELECT n, (SELECT max(n)) FROM sale;
SELECT (SELECT count(n)), (SELECT sum(n) OVER (ORDER BY total(n))) FROM sale WHERE n > 9;
SELECT (1, 1) IN (SELECT min(n), rank() OVER ()) FROM sale;
-- @ an aggregate stays in a subquery whose columns it names indirectly
CREATE TABLE sale(n INT); INSERT INTO sale VALUES (1), (2), (4);
CREATE TABLE shop(m INT); INSERT INTO shop VALUES (10), (NULL), (20);
SELECT (SELECT sum(n * (SELECT m)) FROM shop) FROM sale;
SELECT (SELECT sum(v) FROM (SELECT n AS v FROM shop)) FROM sale;
SELECT (SELECT count(v) FILTER (WHERE v > 1 OR v < 0) FROM (SELECT n AS v FROM shop)) FROM sale;
-- @ the alias of an aggregate in a subquery
CREATE TABLE mark(pupil INT, n INT); INSERT INTO mark VALUES (1, 6), (1, 9), (2, 2), (2, 12);
SELECT pupil, sum(n) AS c0 FROM mark GROUP BY pupil HAVING NOT EXISTS (SELECT 1 FROM mark GROUP BY pupil HAVING sum(n) > c0);
SELECT pupil AS p, sum(n) AS s FROM mark WHERE p > 0 GROUP BY p ORDER BY (SELECT count(*) FROM mark WHERE n < s - 6), p;
SELECT 5 AS five, sum(n) AS s FROM mark GROUP BY 1 HAVING (SELECT s > five);
SELECT 5, max(n), pupil FROM mark GROUP BY 1;
-- @ nested queries that both have outer aggregates
CREATE TABLE a(x INT); INSERT INTO a VALUES (1), (2);
CREATE TABLE b(y INT); INSERT INTO b VALUES (10), (20), (30);
SELECT (SELECT (SELECT sum(x) * 1000 + sum(y)) FROM b) FROM a;
SELECT x, count(*) FROM a GROUP BY x HAVING EXISTS (SELECT y FROM b GROUP BY y HAVING EXISTS (SELECT 1 WHERE y = x * 15));
SELECT max(x), (SELECT x FROM (SELECT a.x)) FROM a;
-- @ outer aggregates in views, triggers and writes
CREATE TABLE mark(pupil INT, n INT); INSERT INTO mark VALUES (1, 6), (1, 9), (2, 2), (2, 9);
CREATE TABLE best(pupil, shared);
CREATE VIEW top AS SELECT pupil, (SELECT count(*) FROM mark AS b WHERE b.n = min(a.n)) AS shared FROM mark AS a GROUP BY pupil;
SELECT * FROM top WHERE pupil = 2;
CREATE TRIGGER marked AFTER INSERT ON mark BEGIN
  INSERT INTO best SELECT pupil, (SELECT count(*) FROM mark AS b WHERE b.n = max(a.n)) FROM mark AS a WHERE pupil = new.pupil;
  INSERT INTO best SELECT sum(new.n), (SELECT sum(new.n) FROM mark) FROM mark ORDER BY count(*);
END;
INSERT INTO mark VALUES (2, 1);
UPDATE best SET shared = (SELECT (SELECT sum(n) + shared) FROM mark WHERE mark.pupil = best.pupil);
SELECT * FROM best;
-- @ misplaced aggregates
CREATE TABLE t(k, n); INSERT INTO t VALUES (1, 6), (2, 9);
CREATE TABLE u(m); INSERT INTO u VALUES (1);
SELECT k FROM t ORDER BY max(n);
SELECT n AS v FROM t ORDER BY min(v);
SELECT k FROM t ORDER BY (SELECT sum(n));
SELECT k FROM t ORDER BY rank() OVER (ORDER BY sum(n));
SELECT k FROM t GROUP BY (SELECT sum(n));
SELECT total((SELECT avg(n) FROM u)) FROM t;
SELECT k, (SELECT m FROM u WHERE m < sum(n)) FROM t GROUP BY k;
SELECT count(*) FROM t WHERE (SELECT (SELECT sum(n)));
INSERT INTO u SELECT k FROM t ORDER BY max(n);
UPDATE t SET n = (SELECT sum(t.n) FROM u);
DELETE FROM t WHERE (SELECT sum(n)) > 0;
SELECT sum((SELECT 1)) FROM t GROUP BY k HAVING rank() OVER ();
SELECT k FROM t GROUP BY 2 HAVING n IN (SELECT m FROM u);
SELECT * FROM t, u;
-- @ bare columns without GROUP BY
CREATE TABLE t(k INT, n INT, s TEXT COLLATE nocase); INSERT INTO t VALUES (1, 6, 'a'), (2, 9, 'b');
SELECT sum(n) FROM t HAVING n > 0;
SELECT count(*), k AS first FROM t HAVING first = 1;
SELECT count(*) FROM t HAVING n = '6' AND s = 'A';
SELECT count(*) FROM t WHERE k > 5 HAVING n IS NULL;
SELECT sum(n) + k, * FROM t;
SELECT sum(n) + (SELECT count(*) FROM t AS o WHERE o.k > t.k) FROM t;
SELECT k, (SELECT count(*) + o.n FROM t AS o WHERE o.k = t.k + 1) FROM t;
SELECT count(*) + k FROM t UNION SELECT 0 ORDER BY count(*) + k;
-- @ groups ordered by a correlated subquery
CREATE TABLE team(name TEXT, points INT); INSERT INTO team VALUES ('a', 5), ('b', 1), ('c', 3), ('d', 3);
CREATE TABLE mark(points INT); INSERT INTO mark VALUES (2), (4), (6);
SELECT name, (SELECT count(*) FROM mark WHERE mark.points > team.points) AS above FROM team GROUP BY name ORDER BY above DESC;
SELECT name, (SELECT count(*) FROM mark WHERE mark.points > team.points) FROM team GROUP BY 1 ORDER BY 2, 1 LIMIT 3;
SELECT name FROM team GROUP BY name ORDER BY points + 1 IN (SELECT points FROM mark WHERE points < 5), name DESC;
SELECT name, count(*) + points IN (SELECT points FROM mark WHERE points > 2) FROM team GROUP BY name;
CREATE VIEW ranked AS SELECT name, (SELECT count(*) FROM mark WHERE mark.points > team.points) AS above FROM team;
SELECT name FROM ranked GROUP BY name ORDER BY above DESC, name;
SELECT name FROM ranked GROUP BY name HAVING above + count(*) = 3;
-- @ groups keep their subtypes, collations and merged columns next to a subquery in HAVING
CREATE TABLE t(k INT, s TEXT); INSERT INTO t VALUES (1, 'a'), (1, 'B'), (2, 'c');
CREATE TABLE u(k INT, name TEXT COLLATE nocase); INSERT INTO u VALUES (1, 'A'), (3, 'C');
SELECT json_object('all', json_group_array(s)) FROM t GROUP BY k HAVING k IN (SELECT k FROM u);
SELECT max(s COLLATE nocase) = 'b' FROM t GROUP BY k HAVING k IN (SELECT k FROM u);
SELECT k FROM t GROUP BY k HAVING EXISTS (SELECT count(*) FROM u WHERE max(s) = name GROUP BY name);
SELECT *, count(*) FROM u FULL JOIN (SELECT 2 AS k) AS v USING (k) GROUP BY k HAVING k NOT IN (SELECT 1) ORDER BY 1;
SELECT max(s COLLATE nocase), s = 'b' FROM t WHERE k = 1;
-- @ bare columns next to max() with FILTER
CREATE TABLE r(at INT, kind TEXT, v INT); INSERT INTO r VALUES (1, 'a', 10), (3, 'a', 20), (2, 'b', 30), (4, 'b', 40);
SELECT max(at), max(at) FILTER (WHERE kind = 'z'), v FROM r;
SELECT min(at) FILTER (WHERE 0), v FROM r;
SELECT kind, max(at) FILTER (WHERE v < 25), v FROM r GROUP BY kind;
SELECT max(at), max(at) FILTER (WHERE 0), v FROM r GROUP BY kind;
SELECT * FROM (SELECT max(at) FILTER (WHERE v < 25), v FROM r GROUP BY kind) WHERE v = '30';
SELECT max(at) FILTER (WHERE 0), v FROM r WHERE at > 9;
-- @ subqueries in the operands of window functions
CREATE TABLE buyer(id INT, name TEXT COLLATE nocase); INSERT INTO buyer VALUES (1, 'ann'), (2, 'bo'), (3, 'cy');
CREATE TABLE sale(buyer INT); INSERT INTO sale VALUES (1), (1), (2);
SELECT sum((SELECT max(id) FROM buyer)) OVER () FROM buyer;
SELECT id, lag(name, (SELECT 2), (SELECT 'none')) OVER (ORDER BY id), ntile((SELECT 2)) OVER (ORDER BY id) FROM buyer;
SELECT *, count(*) FILTER (WHERE (SELECT 'BO') = name) OVER w FROM buyer WINDOW w AS (ORDER BY (SELECT count(*) FROM sale WHERE buyer = id)) ORDER BY id;
SELECT json_group_array(json_object('n', (SELECT count(*) FROM sale WHERE buyer = id))) OVER (ORDER BY id) FROM buyer;
SELECT buyer, sum(sum((SELECT id FROM buyer WHERE id = sale.buyer))) OVER (ORDER BY buyer) FROM sale GROUP BY buyer;
CREATE VIEW bought AS SELECT id, (SELECT count(*) FROM sale WHERE sale.buyer = buyer.id) AS n FROM buyer;
SELECT id, sum(n) OVER () FROM bought;
SELECT (SELECT max(n) OVER (ORDER BY n) * 2) FROM bought;
-- @ window functions and aggregates on the left of IN
CREATE TABLE t(k INT, s TEXT); INSERT INTO t VALUES (1, 'a'), (1, 'B'), (2, 'c');
SELECT s, row_number() OVER w IN (SELECT k FROM t) FROM t WINDOW w AS (ORDER BY s) ORDER BY s;
SELECT k, sum(count(*)) OVER (ORDER BY k) NOT IN (SELECT k FROM t) FROM t GROUP BY k;
SELECT rank() OVER (), min(s COLLATE nocase) IN (SELECT 'A') FROM t;
-- @ COLLATE in the arguments of window functions, and of aggregates next to them
CREATE TABLE t(k INT, s TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'B'), (3, 'c');
SELECT max(s COLLATE nocase) OVER () = 'C', lag(s COLLATE nocase) OVER (ORDER BY k) = 'A' FROM t;
SELECT k, sum(k) OVER () FROM t GROUP BY k ORDER BY '>' || min(s COLLATE nocase);
SELECT first_value(s COLLATE nocase) OVER (PARTITION BY k) AS v FROM t ORDER BY v DESC;
-- @ aggregates and window functions in VALUES
CREATE TABLE t(a, b);
VALUES (count(*), sum(4));
VALUES (7, 7), (8, rank() OVER ()), (9, 9), (10, 10);
SELECT column2 FROM (VALUES (1, row_number() OVER ()), (2, 5));
SELECT 1 EXCEPT VALUES (2), (row_number() OVER ());
INSERT INTO t VALUES (1, 1), (2, row_number() OVER ());
INSERT INTO t VALUES (3, count(*));
SELECT * FROM t;
-- @ aggregates and window functions in UPDATE with FROM
CREATE TABLE player(id INTEGER PRIMARY KEY, place, note); INSERT INTO player(id) VALUES (1), (2), (3);
CREATE TABLE score(player INT, n INT); INSERT INTO score VALUES (1, 5), (2, 8);
UPDATE player SET place = rank() OVER (ORDER BY n DESC) FROM score WHERE score.player = id;
SELECT * FROM player;
UPDATE player AS p SET (place, note) = (max(a.n), 'best') FROM score AS a JOIN score AS b USING (player) WHERE a.player = p.id;
UPDATE player SET note = count(*) FROM score WHERE n > 99;
SELECT * FROM player;
UPDATE player SET place = rank() OVER ();
-- @ unused window definitions
CREATE TABLE t(n); INSERT INTO t VALUES (1), (2);
SELECT n FROM t WINDOW w AS (ORDER BY missing);
SELECT sum(n) OVER b FROM t WINDOW a AS (PARTITION BY n), b AS (a ORDER BY n), c AS (a ORDER BY sum(missing));
SELECT sum(n) OVER b FROM t WINDOW a AS (PARTITION BY missing), b AS (a);
-- @ HAVING without GROUP BY
CREATE TABLE t(k INT, n INT); INSERT INTO t VALUES (1, 6), (2, 9);
SELECT sum(n), k FROM t HAVING count(*) > 1;
SELECT count(*) FROM t HAVING sum((SELECT count(*) FROM t AS o WHERE o.k > t.k)) = 1;
SELECT (SELECT sum(n)) FROM t HAVING k = 1;
SELECT k FROM t HAVING (SELECT sum(n));
SELECT (SELECT sum(n) FROM (SELECT 1) HAVING 1) FROM t;
-- @ comparisons with subqueries next to aggregates and window functions
CREATE TABLE t(k INT, n INT); INSERT INTO t VALUES (1, 6), (1, 7), (2, 9);
SELECT (k, count(*)) = (SELECT 1, 2) FROM t GROUP BY k;
SELECT (k, n) = (SELECT 1, 6), rank() OVER (ORDER BY n) FROM t;
SELECT (SELECT n) = '6', CASE '7' WHEN (SELECT n) THEN 'seven' END, rank() OVER (ORDER BY n) FROM t;
-- @ references to the result next to max()
CREATE TABLE t(k INT, n INT); INSERT INTO t VALUES (1, 6), (2, 9), (3, 7);
SELECT max(n), t.k FROM t UNION SELECT 1, 5 ORDER BY t.k DESC;
SELECT max(n), k + 1 FROM t UNION SELECT 1, 5 ORDER BY k + 1;
SELECT max(n), -k AS k FROM t GROUP BY n > 6 ORDER BY k COLLATE nocase;
SELECT max(n), k = '' || 2 FROM t;
-- @ an outer column that flattening moves into GROUP BY
CREATE TABLE t(n INT); INSERT INTO t VALUES (1), (5);
CREATE TABLE u(m INT); INSERT INTO u VALUES (0), (2), (3);
SELECT (SELECT count(*) FROM (SELECT n AS v FROM u) GROUP BY v) FROM t;
SELECT (SELECT count(*) FROM (SELECT m > n AS above FROM u) GROUP BY 0 - above) FROM t;
-- @ invalid frames and misplaced window functions
CREATE TABLE t(n INT); INSERT INTO t VALUES (1), (5);
SELECT rank() OVER (ROWS BETWEEN 1 FOLLOWING AND 1 PRECEDING) FROM t;
SELECT lag(n) OVER (ORDER BY n, n RANGE 1 PRECEDING) FROM t;
SELECT 1 WINDOW w AS (GROUPS BETWEEN CURRENT ROW AND 1 PRECEDING);
SELECT sum(rank() OVER () IN (SELECT n FROM t)) OVER () FROM t;
SELECT rank() OVER () AS r FROM t ORDER BY (SELECT r FROM (SELECT 1));
-- @ unnamed aggregates next to window functions in subqueries
CREATE TABLE t(k INT, n INT); INSERT INTO t VALUES (1, 6), (1, 7), (2, 9);
CREATE TABLE copy(a, b);
SELECT * FROM (SELECT count(*), k FROM t GROUP BY k ORDER BY rank() OVER (ORDER BY k DESC));
WITH c AS (SELECT count(*), rank() OVER () AS r FROM t) INSERT INTO copy SELECT * FROM c;
UPDATE copy SET b = c."sum(n)" FROM (SELECT sum(n), rank() OVER () AS r FROM t) AS c;
SELECT * FROM copy;
-- @ the last of several extremes selects the row
CREATE TABLE t(k INT, n INT); INSERT INTO t VALUES (1, 6), (2, 9), (3, 7);
SELECT max(n) - min(n), k FROM t;
SELECT max(n), min(n), k FROM t GROUP BY n > 0 ORDER BY max(n);
-- @ the alias of count(*) in a subquery that is flattened
CREATE TABLE t(k INT); INSERT INTO t VALUES (1), (1), (2);
SELECT k, count(*) AS c FROM t GROUP BY k HAVING EXISTS (SELECT 1 FROM (SELECT k AS v FROM t) WHERE v > c);
-- @ bare columns next to max() keep their affinities
CREATE TABLE t(at INT, n INT, s TEXT, r REAL, b); INSERT INTO t VALUES (1, 5, '6', 1, 0), (2, 7, '7', 2, 7);
CREATE TABLE u(s TEXT); INSERT INTO u VALUES ('7');
SELECT max(at), n = s, s = n, b = s, r = '2', n IN (SELECT '7'), (n, s) = ('7', 7) FROM t;
SELECT max(at), n AS v FROM t GROUP BY at > 0 HAVING v = '7';
SELECT max(at), (SELECT count(*) FROM u WHERE u.s = n) FROM t;
SELECT * FROM (SELECT max(at), n, s FROM t) AS m JOIN u ON u.s = m.n WHERE m.s = 7 AND m.n = '7' AND m.n = 7;
SELECT '7' IN (SELECT n FROM (SELECT max(at), n FROM t)), (SELECT s FROM t GROUP BY at > 0 ORDER BY max(at)) = 7;
CREATE TABLE latest AS SELECT max(at) AS at, n, s, r, b FROM t;
SELECT name, type FROM pragma_table_info('latest');
SELECT * FROM latest;
-- @ ORDER BY where all aggregates of the result are inside window functions
CREATE TABLE t(k INT, n INT); INSERT INTO t VALUES (1, 6), (2, 9);
SELECT sum(count(*)) OVER () FROM t ORDER BY sum(n);
SELECT sum(min(n)) OVER () FROM t ORDER BY k;
-- @ aggregates and window functions in the subqueries of an upsert
CREATE TABLE t(k INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0);
CREATE TABLE u(at INT, name TEXT); INSERT INTO u VALUES (1, 'old'), (2, 'new');
INSERT INTO t VALUES (1, 5) ON CONFLICT DO UPDATE SET v = (SELECT sum(at * excluded.v) + at FROM u HAVING at = k) RETURNING v;
INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET v = (SELECT (SELECT (SELECT sum(at))) FROM u) RETURNING v, (SELECT sum((SELECT k)) OVER () FROM u);
INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET v = 9 WHERE EXISTS (SELECT 1 FROM u GROUP BY name HAVING at IN (SELECT k + 1));
SELECT * FROM t;
-- @ an outer aggregate that reads a WITH of its subquery
-- differs: the aggregate cannot move to the outer query without that WITH
CREATE TABLE t(n INT); INSERT INTO t VALUES (1), (2);
SELECT (WITH c(m) AS (SELECT 100) SELECT sum(n + (SELECT m FROM c))) FROM t;
-- @ a bare column next to max() in a subquery of an upsert
CREATE TABLE t(k INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0);
CREATE TABLE u(at INT, name TEXT); INSERT INTO u VALUES (1, 'old'), (2, 'new');
INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET v = (SELECT name FROM (SELECT name, max(at) FROM u)) RETURNING v;
