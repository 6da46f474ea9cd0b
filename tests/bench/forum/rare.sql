-- Statements that are less common than those in queries.sql and changes.sql. Each shows what one optimization is for.
-- `{{N text}}` stands for N copies of the text, in which # is the number of the copy.
-- @ correlated-view-in-update
UPDATE person SET active = (SELECT count(*) FROM (SELECT id, author FROM post WHERE removed IS NULL) v WHERE v.author = person.id) WHERE id < 20
-- @ expression-in-subquery
SELECT name FROM person WHERE lower(email) IN (SELECT value FROM json_each('["p5@example.org", "p77@example.org"]'))
-- @ expression-in-list
SELECT name FROM person WHERE lower(email) IN ('p5@example.org', 'p77@example.org')
-- @ group-in-other-order
SELECT made, author, count(*) FROM post GROUP BY made, author LIMIT 5
-- @ group-by-key-page
SELECT p.title, count(*) FROM post p JOIN comment c ON c.post = p.id GROUP BY p.id, p.title ORDER BY p.made DESC LIMIT 5
-- @ exists-inequality
SELECT id FROM person a WHERE team = 7 AND EXISTS (SELECT 1 FROM comment c WHERE c.made > a.id)
-- @ long-list
SELECT count(*) FROM comment WHERE made % 1500 IN (7, 14, 21, 28, 35, 42, 49, 56, 63, 70, 77, 84, 91, 98, 105, 112, 119, 126, 133, 140, 147, 154, 161, 168, 175, 182, 189, 196, 203, 210, 217, 224, 231, 238, 245, 252, 259, 266, 273, 280, 287, 294, 301, 308, 315, 322, 329, 336, 343, 350, 357, 364, 371, 378, 385, 392, 399, 406, 413, 420, 427, 434, 441, 448, 455, 462, 469, 476, 483, 490, 497, 504, 511, 518, 525, 532, 539, 546, 553, 560, 567, 574, 581, 588, 595, 602, 609, 616, 623, 630, 637, 644, 651, 658, 665, 672, 679, 686, 693, 700, 707, 714, 721, 728, 735, 742, 749, 756, 763, 770, 777, 784, 791, 798, 805, 812, 819, 826, 833, 840, 847, 854, 861, 868, 875, 882, 889, 896, 903, 910, 917, 924, 931, 938, 945, 952, 959, 966, 973, 980, 987, 994, 1001, 1008, 1015, 1022, 1029, 1036, 1043, 1050, 1057, 1064, 1071, 1078, 1085, 1092, 1099, 1106, 1113, 1120, 1127, 1134, 1141, 1148, 1155, 1162, 1169, 1176, 1183, 1190, 1197, 1204, 1211, 1218, 1225, 1232, 1239, 1246, 1253, 1260, 1267, 1274, 1281, 1288, 1295, 1302, 1309, 1316, 1323, 1330, 1337, 1344, 1351, 1358, 1365, 1372, 1379, 1386, 1393, 1400)
-- @ joins-in-parentheses
SELECT c.id FROM person a JOIN (post p JOIN comment c ON c.post = p.id) ON p.author = a.id WHERE a.id = 77
-- @ partial-not-null
CREATE INDEX person_settings ON person(settings) WHERE settings IS NOT NULL;
SELECT id FROM person WHERE settings = '{}'
-- @ right-join
SELECT a.name, p.id FROM post p RIGHT JOIN person a ON a.id = p.author WHERE a.team = 7
-- @ first-without-limit
SELECT (SELECT id FROM post ORDER BY author, score)
-- @ second-index-column
SELECT title FROM post WHERE score BETWEEN 0.5 AND 0.5001
-- @ or-with-limit
SELECT title FROM post WHERE state = 'open' OR author = 7 LIMIT 10
-- @ subquery-per-group
SELECT (SELECT count(*) FROM comment WHERE author = a.team), count(*) FROM person a GROUP BY team
-- @ subquery-before-offset
SELECT id, (SELECT count(*) FROM comment WHERE author = a.id) FROM person a ORDER BY id LIMIT 20 OFFSET 10000
-- @ subquery-after-or
SELECT count(*) FROM person a WHERE active OR (SELECT sum(made) FROM comment WHERE author = a.id) > 0
-- @ unused-left-join
SELECT sum(made) FROM (SELECT c.made, p.title, a.name, b.email, up.body FROM comment c LEFT JOIN post p ON p.id = c.post
    LEFT JOIN person a ON a.id = c.author LEFT JOIN person b ON b.id = p.author LEFT JOIN comment up ON up.id = c.parent)
-- @ hash-join-without-rows
SELECT count(*) FROM tag t JOIN comment c ON c.body = t.name || '' WHERE t.id + 0 < 0
-- @ join-without-rows
SELECT count(*) FROM person a JOIN comment c ON c.body = a.settings WHERE a.active = 5
-- @ state-and-author
SELECT title FROM post WHERE author = 77 AND state = 'open'
-- @ change-few-not-null
CREATE TABLE job AS SELECT id, nullif(id % 5000 = 0, 0) AS lock, 0 AS tries FROM person;
CREATE INDEX job_lock ON job(lock);
UPDATE job SET tries = tries + 1 WHERE lock IS NOT NULL
-- @ range-and-order
SELECT title FROM post WHERE made BETWEEN 1700600000 AND 1700601000 ORDER BY id
-- @ series
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) SELECT sum(i) FROM n
-- @ large-union
SELECT count(*) FROM (SELECT post FROM comment UNION SELECT author FROM post)
-- @ likely
SELECT title FROM post WHERE likely(author = 77) AND NOT (made <> 5)
-- @ keyset-or-in-join
SELECT p.id, a.name FROM person a JOIN post p ON p.author = a.id WHERE p.made > 1711990000 OR (p.made = 1711990000 AND p.id > 5)
-- @ in-subquery-and-state
SELECT title FROM post WHERE state = 'open' AND id IN (SELECT post FROM comment WHERE author = 77)
-- @ feed-with-authors
SELECT v.id FROM (SELECT id, author FROM post UNION ALL SELECT id, author FROM comment) v JOIN person a ON a.id = v.author WHERE a.active ORDER BY v.id DESC LIMIT 10
-- @ or-in-index-order
SELECT title FROM post WHERE state = 'open' OR state = 'closed' ORDER BY state, score LIMIT 5
-- @ index-few-values
CREATE INDEX post_by_state ON post(state)
-- @ order-by-constant
SELECT id FROM person WHERE active = 1 ORDER BY active DESC, name LIMIT 5
-- @ order-by-constant-in-view
SELECT id FROM (SELECT * FROM person WHERE active = 1) ORDER BY active DESC, name LIMIT 5
-- @ small-partial-index
SELECT * FROM task WHERE tenant = 0 AND state = 'new' AND made <> 5 ORDER BY id DESC
-- @ delete-from-tree
CREATE TABLE node(id INTEGER PRIMARY KEY, up INT REFERENCES node);
INSERT INTO node SELECT id, nullif(id / 2, 0) FROM person ORDER BY id;
DELETE FROM node WHERE id > 19900
-- @ table-in-large-schema
{{500 CREATE TABLE t#(a INTEGER PRIMARY KEY, b UNIQUE);
CREATE TRIGGER g# AFTER INSERT ON t# BEGIN UPDATE t# SET b = a WHERE a = NEW.a; END;
}}CREATE TABLE last(a)
-- @ recursion-without-index
WITH RECURSIVE t(id) AS (SELECT 1 UNION SELECT p.id FROM person p JOIN t ON p.active = t.id LIMIT 300) SELECT count(*) FROM t
-- @ top-groups-by-key
SELECT a.id, a.name, count(p.id) n FROM person a LEFT JOIN post p ON p.author = a.id GROUP BY a.id, a.name ORDER BY n DESC, a.id LIMIT 10
-- @ json-each-of-table
SELECT count(*) FROM person, json_each(settings) j WHERE j.value = 77
-- @ update-from-groups
UPDATE person SET active = g.n FROM (SELECT author, count(*) n FROM post GROUP BY author) g WHERE g.author = person.id
-- @ update-from-few-groups
UPDATE post SET score = g.n FROM (SELECT post, count(*) n FROM comment WHERE id < 500 GROUP BY post) g WHERE g.post = post.id
