-- @ LEFT JOIN, and a condition that an index has as an expression
CREATE TABLE person(id); CREATE TABLE balance(person, cents); CREATE INDEX i ON balance(person, coalesce(cents, 0)); INSERT INTO person VALUES (1); INSERT INTO balance VALUES (1, -5);
SELECT id FROM person LEFT JOIN balance ON balance.person = id WHERE coalesce(cents, 0) >= 0;
-- @ JSON that comes from an index is still JSON
CREATE TABLE item(id, doc); INSERT INTO item VALUES (1, '{"tags":[1]}'); CREATE INDEX i ON item(doc -> 'tags'); SELECT json_object('tags', doc -> 'tags') FROM item;
-- @ filters on the right side of an outer join
CREATE TABLE p(id); CREATE TABLE b(person, c); CREATE INDEX i ON b(coalesce(c, 0)); INSERT INTO p VALUES (1), (2), (3); INSERT INTO b VALUES (1, -5), (2, 0), (2, 7);
SELECT id, c FROM p LEFT JOIN b ON person = id WHERE coalesce(c, 0) = 0 ORDER BY 1;
SELECT id, c FROM p LEFT JOIN b ON person = id WHERE 0 = (COALESCE(b.c, 0)) ORDER BY 1;
SELECT id, c FROM p LEFT JOIN b AS x ON person = id WHERE coalesce(x.c, 0) BETWEEN 0 AND 1 ORDER BY 1;
SELECT id, c FROM p LEFT JOIN b ON person = id WHERE coalesce(c, 0) = 0 OR coalesce(c, 0) = 7 ORDER BY 1, 2;
SELECT id, coalesce(c, 0) AS z FROM p LEFT JOIN b ON person = id WHERE z = 0 ORDER BY 1;
SELECT id FROM p LEFT JOIN b ON person = id GROUP BY id, coalesce(c, 0) HAVING coalesce(c, 0) = 0 ORDER BY 1;
SELECT id, c FROM b RIGHT JOIN p ON person = id WHERE coalesce(c, 0) = 0 ORDER BY 1;
SELECT id, c FROM p LEFT JOIN b ON coalesce(c, 0) = id - 1 ORDER BY 1;
-- @ outer joins in views, subqueries, triggers and writes
CREATE TABLE p(id); CREATE TABLE b(person, c); CREATE INDEX i ON b(coalesce(c, 0)); INSERT INTO p VALUES (1), (2), (3); INSERT INTO b VALUES (1, -5), (2, 0), (2, 7);
CREATE VIEW v AS SELECT id, coalesce(c, 0) AS z FROM p LEFT JOIN b ON person = id; SELECT * FROM v WHERE z = 0 ORDER BY 1;
WITH w AS (SELECT * FROM v) SELECT id FROM p WHERE id IN (SELECT id FROM w WHERE z >= 0) ORDER BY 1;
CREATE TABLE log(n); CREATE TRIGGER g AFTER INSERT ON p BEGIN INSERT INTO log SELECT id FROM p LEFT JOIN b ON person = id WHERE coalesce(c, 0) = 0; END;
INSERT INTO p VALUES (4); SELECT n FROM log ORDER BY 1;
UPDATE log SET n = -n FROM p LEFT JOIN b ON person = id WHERE coalesce(c, 0) = 0 AND n = id + 1; SELECT n FROM log ORDER BY 1;
DELETE FROM p WHERE id IN (SELECT id FROM v WHERE z = 0); SELECT id FROM p;
-- @ other keys that are not NULL for a missing row
CREATE TABLE p(id); CREATE TABLE b(person, c); INSERT INTO p VALUES (1), (2); INSERT INTO b VALUES (1, 5);
CREATE INDEX i ON b(c IS NULL); CREATE INDEX j ON b(CASE WHEN c > 0 THEN 'y' ELSE 'n' END); CREATE INDEX k ON b(typeof(c) COLLATE NOCASE); CREATE INDEX l ON b(1 + ifnull(c, 0));
SELECT id FROM p LEFT JOIN b ON person = id WHERE (c IS NULL) = 1;
SELECT id FROM p LEFT JOIN b ON person = id WHERE CASE WHEN c > 0 THEN 'y' ELSE 'n' END = 'n';
SELECT id FROM p LEFT JOIN b ON person = id WHERE typeof(c) COLLATE NOCASE = 'NULL';
SELECT id FROM p LEFT JOIN b ON person = id WHERE ifnull(c, 0) + 1 = 1;
-- @ an affinity converts the indexed value
CREATE TABLE t(a, n INT, d); INSERT INTO t VALUES (1, 1, '{"id":"1"}'), ('2', 2, '{"id":2}'), (3.0, 3, '{"id":"x"}');
CREATE INDEX i ON t(a || ''); CREATE INDEX j ON t(n + 1); CREATE INDEX k ON t(CAST(n AS TEXT)); CREATE INDEX l ON t(d ->> 'id');
CREATE TABLE u(id INTEGER PRIMARY KEY, m INT, s TEXT, x); INSERT INTO u VALUES (1, 1, '2', '1'), (2, 2, '3', 2);
SELECT n FROM u CROSS JOIN t WHERE a || '' = m ORDER BY 1; SELECT n FROM u CROSS JOIN t WHERE m IS (a || '') ORDER BY 1;
SELECT n FROM u CROSS JOIN t WHERE n + 1 = s ORDER BY 1; SELECT n FROM u CROSS JOIN t WHERE a || '' BETWEEN m AND m ORDER BY 1;
SELECT n FROM u CROSS JOIN t WHERE CAST(n AS TEXT) = m ORDER BY 1; SELECT n FROM u CROSS JOIN t WHERE CAST(n AS TEXT) = x ORDER BY 1;
SELECT id, n FROM u LEFT JOIN t ON d ->> 'id' = u.id ORDER BY 1; SELECT id, n FROM u LEFT JOIN t ON d ->> 'id' = s ORDER BY 1;
SELECT n FROM t WHERE a || '' = CAST(1 AS INT); SELECT n FROM t WHERE n + 1 = CAST(2 AS TEXT); SELECT n FROM t WHERE CAST(n AS TEXT) = 2;
SELECT n FROM t WHERE a || '' = (SELECT m FROM u ORDER BY 1); SELECT n FROM t WHERE a || '' IN (SELECT m FROM u) ORDER BY 1;
SELECT id, (SELECT count(*) FROM t WHERE d ->> 'id' = u.id) AS found FROM u ORDER BY 1;
SELECT n FROM (SELECT DISTINCT CAST(x AS INT) AS y FROM u) CROSS JOIN t WHERE a || '' = y ORDER BY 1;
-- @ an affinity in a trigger and in writes
CREATE TABLE t(a, n INT, d); INSERT INTO t VALUES (1, 1, '{"id":"1"}'), ('2', 2, '{"id":2}'), (3.0, 3, '{"id":"x"}');
CREATE INDEX i ON t(a || ''); CREATE INDEX j ON t(n + 1); CREATE INDEX k ON t(CAST(n AS TEXT)); CREATE INDEX l ON t(d ->> 'id');
CREATE TABLE u(id INTEGER PRIMARY KEY, m INT, s TEXT, x); INSERT INTO u VALUES (1, 1, '2', '1'), (2, 2, '3', 2);
CREATE TABLE log(by_row, by_table); CREATE TRIGGER g AFTER UPDATE ON u BEGIN INSERT INTO log SELECT (SELECT count(*) FROM t WHERE a || '' = NEW.m), (SELECT count(*) FROM u CROSS JOIN t WHERE a || '' = m); END;
UPDATE u SET x = 0 WHERE id = 1; SELECT * FROM log;
DELETE FROM t WHERE a || '' = CAST(2 AS INT); UPDATE t SET d = NULL WHERE n + 1 = CAST(2 AS TEXT); SELECT n, d FROM t ORDER BY 1;
-- @ a key that compares columns of different collations
CREATE TABLE t(n, s TEXT COLLATE NOCASE, b TEXT); INSERT INTO t VALUES (1, 'a', 'A'), (2, 'b', 'b'); CREATE INDEX i ON t(s = b);
SELECT n FROM t WHERE (b = s) = 1; SELECT b = s AS same FROM t ORDER BY s = b, n; SELECT n FROM t WHERE (s = b) = 1 ORDER BY 1;
-- @ indexed JSON is embedded as JSON
CREATE TABLE t(id INTEGER PRIMARY KEY, a, d, o); CREATE INDEX i ON t(lower(a)); CREATE INDEX j ON t(d -> 't'); CREATE INDEX k ON t(json_extract(d, '$.k'));
INSERT INTO t VALUES (1, 'A', '{"t":[1],"k":1}', 0), (2, 'a', '{"t":[2],"k":1}', 0), (3, 'b', '{"t":[2],"k":{"x":2}}', 1); CREATE TABLE u(x, n); INSERT INTO u VALUES ('a', 1), ('z', 3);
SELECT json_group_array(d -> 't') AS j FROM t;
SELECT json_set('{}', '$.a', coalesce(NULL, d -> 't')) AS j FROM t;
SELECT json_object('k', CASE WHEN id THEN json_extract(d, '$.k') END) AS j FROM t WHERE id = 3;
SELECT json_quote(+(d -> 't')) AS j FROM t ORDER BY 1;
-- @ indexed expressions beside aggregates
CREATE TABLE t(id INTEGER PRIMARY KEY, a, d, o); CREATE INDEX i ON t(lower(a)); CREATE INDEX j ON t(d -> 't'); CREATE INDEX k ON t(json_extract(d, '$.k'));
INSERT INTO t VALUES (1, 'A', '{"t":[1],"k":1}', 0), (2, 'a', '{"t":[2],"k":1}', 0), (3, 'b', '{"t":[2],"k":{"x":2}}', 1); CREATE TABLE u(x, n); INSERT INTO u VALUES ('a', 1), ('z', 3);
SELECT lower(a) || count(*) AS v FROM t WHERE id < 3; SELECT lower(a) || count(*) AS v FROM t WHERE lower(a) = 'a';
SELECT lower(a) || count(*) AS v, o FROM t WHERE lower(a) = 'b'; SELECT lower(a) || count(*) AS v FROM t WHERE lower(a) = 'a' GROUP BY id;
SELECT lower(a) || 1 AS v FROM t WHERE lower(a) > '' GROUP BY o ORDER BY 1;
SELECT count(*) FROM t WHERE lower(a) > '' GROUP BY o HAVING lower(a) = 'a'; SELECT o FROM t WHERE lower(a) > '' GROUP BY o ORDER BY lower(a) DESC;
SELECT x, lower(a) || count(*) AS v FROM u LEFT JOIN t ON lower(a) = x GROUP BY x ORDER BY 1;
SELECT x, (SELECT lower(a) || count(*) FROM t WHERE lower(a) = x) AS v FROM u WHERE n = 1;
SELECT lower(a) || count(*) FROM t WHERE lower(a) = 'a' UNION ALL SELECT 'a' ORDER BY lower(a) || count(*);
-- @ groups of an indexed expression
CREATE TABLE t(id INTEGER PRIMARY KEY, a, d, o); CREATE INDEX i ON t(lower(a)); CREATE INDEX j ON t(d -> 't'); CREATE INDEX k ON t(json_extract(d, '$.k'));
INSERT INTO t VALUES (1, 'A', '{"t":[1],"k":1}', 0), (2, 'a', '{"t":[2],"k":1}', 0), (3, 'b', '{"t":[2],"k":{"x":2}}', 1); CREATE TABLE u(x, n); INSERT INTO u VALUES ('a', 1), ('z', 3);
SELECT lower(a) AS v, count(*) FROM t GROUP BY v HAVING v > 'a'; SELECT upper(lower(a)) AS v, count(*) FROM t GROUP BY lower(a) ORDER BY 1;
SELECT length(d -> 't') AS v FROM t GROUP BY d -> 't'; SELECT d -> 't' AS v, count(*) FROM t GROUP BY 1 ORDER BY 1;
SELECT json_extract(d, '$.k') AS k, count(*) FROM t GROUP BY k ORDER BY k; SELECT count(*) FROM t GROUP BY json_extract(d, '$.k') HAVING json_extract(d, '$.k') = 1;
SELECT json_array(d -> 't') AS v FROM t GROUP BY d -> 't' ORDER BY 1;
-- @ blobs beside an index on a concatenation
CREATE TABLE t(a TEXT, b TEXT, c TEXT); CREATE INDEX i ON t(a || b); INSERT INTO t VALUES ('a', x'62', x'63');
SELECT b || c AS v, a || b AS w FROM t; SELECT count(*) FROM t WHERE c || b = 'cb';
-- @ dates in a partial index
CREATE TABLE t(id INTEGER PRIMARY KEY, at, m); INSERT INTO t VALUES (1, '2019-05-01 10:00', '+1 day'), (2, '2021-05-01 10:00', '+1 day'), (3, '2021-05-01 11:00', NULL);
CREATE INDEX i ON t(at) WHERE DATE(at) > '2020' AND coalesce(strftime('%Y', at), '') <> ''; CREATE UNIQUE INDEX j ON t(date(at)) WHERE datetime(at, m) IS NOT NULL;
CREATE UNIQUE INDEX k ON t(date(at)) WHERE julianday(at) > julianday('2020-01-01'); SELECT name, sql FROM sqlite_schema WHERE type = 'index' ORDER BY 1;
INSERT INTO t VALUES (4, '2021-05-01 12:00', '-1 day'); INSERT INTO t VALUES (5, '2022-01-01', '-1 day'); UPDATE t SET at = '2023-01-01' WHERE id = 1; DELETE FROM t WHERE id = 2;
SELECT id FROM t WHERE at > '2021' AND DATE(at) > '2020' AND coalesce(strftime('%Y', at), '') <> '' ORDER BY at;
VACUUM; INSERT INTO t VALUES (6, '2022-01-01 01:00', '+1 day'); ALTER TABLE t RENAME COLUMN at TO day; ALTER TABLE t RENAME TO log;
INSERT INTO log VALUES (7, '2024-01-01', '+1 day'); SELECT name, sql FROM sqlite_schema WHERE type = 'index' ORDER BY 1; PRAGMA integrity_check;
-- @ a row that makes an index depend on the clock
CREATE TABLE t(a, m); CREATE INDEX i ON t(date(a, m)); CREATE TABLE u(a); CREATE INDEX j ON u(a) WHERE unixepoch(a) > 0;
INSERT INTO t VALUES ('2020-01-01', '+1 day'); INSERT INTO t VALUES ('NOW', '+1 day'); INSERT INTO t VALUES ('2020-01-01', 'localtime'); INSERT INTO t VALUES (NULL, 'utc');
UPDATE t SET a = 'now'; SELECT a FROM t WHERE date(a, m) = '2020-01-02'; INSERT INTO u VALUES ('now'); SELECT count(*) FROM u;
CREATE TABLE v(a); INSERT INTO v VALUES ('now'); CREATE INDEX k ON v(strftime('%Y', a)); CREATE INDEX k ON v(a) WHERE time(a) > ''; SELECT date(a) = date() AS same FROM v;
-- @ a row that makes a constraint or a column depend on the clock
CREATE TABLE t(a CHECK (date(a) IS NOT NULL), b, c AS (Date(b, '+1 day')), x); INSERT INTO t(a, b) VALUES ('2020-01-01', '2020-01-01');
INSERT INTO t(a, b) VALUES ('now', '2020-01-01'); INSERT INTO t(a, b) VALUES ('2020-01-01', 'now'); INSERT INTO t(a) VALUES ('never');
ALTER TABLE t ADD COLUMN d CHECK (time(d) = d); UPDATE t SET d = 'now'; ALTER TABLE t DROP COLUMN x; ALTER TABLE t RENAME COLUMN b TO e;
SELECT * FROM t; SELECT sql FROM sqlite_schema;
-- @ a key that is a string in double quotes
CREATE TABLE t(a); INSERT INTO t VALUES (1); CREATE INDEX i ON t("none" COLLATE NOCASE, a); CREATE UNIQUE INDEX j ON t(("none")); INSERT INTO t VALUES (2);
SELECT cid, name FROM pragma_index_info('i'); DROP INDEX j; INSERT INTO t VALUES (2); VACUUM; SELECT a FROM t ORDER BY 1; PRAGMA integrity_check;
-- @ an upsert on an index with dates
CREATE TABLE t(at, n); CREATE UNIQUE INDEX i ON t(date(at)); INSERT INTO t VALUES ('2020-01-01', 1);
INSERT INTO t VALUES ('2020-01-01 10:00', 2) ON CONFLICT (date(at)) DO UPDATE SET n = 5; SELECT * FROM t;
CREATE UNIQUE INDEX j ON t(n) WHERE date(at) > '2000'; INSERT INTO t VALUES ('2021-01-01', 5) ON CONFLICT (n) WHERE date(at) > '2000' DO UPDATE SET n = 6; SELECT * FROM t;
-- @ an indexed expression in a join without an index
CREATE TABLE a(k, s, o); CREATE TABLE b(k, v); CREATE TABLE log(n); CREATE INDEX i ON a(k, length(s));
INSERT INTO a VALUES (1, 'x', 0), (2, 'yy', 0), (1, 'zzz', 5), (7, 'wwww', 0), (NULL, NULL, 0); INSERT INTO b VALUES (1, 1), (2, 2), (2, 3), (9, 3);
SELECT length(s) AS n FROM a LEFT JOIN b ON b.k = a.k ORDER BY +n;
SELECT a.k, length(s) AS n, o FROM a JOIN b ON b.k = a.k ORDER BY a.k, length(s);
SELECT a.k, length(s) AS n, count(*) AS c FROM a LEFT JOIN b ON b.k = a.k GROUP BY a.k, length(s) ORDER BY 1, 2;
SELECT sum(length(s)) AS n, count(v) AS c FROM a LEFT JOIN b ON b.k = a.k AND length(s) <> v WHERE length(s) < 4;
SELECT sum(a.k) AS k, count(v) AS c FROM a LEFT JOIN b ON b.v = length(s);
SELECT sum(length(s)) AS n, count(*) AS c FROM a FULL JOIN b ON b.k = a.k;
SELECT sum(length(s)) AS n FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE b.k = a.k);
SELECT v, (SELECT sum(length(s) * x.v) FROM a LEFT JOIN b ON b.k = a.k) AS n FROM b AS x ORDER BY v, k;
CREATE TRIGGER g AFTER INSERT ON log BEGIN INSERT INTO a SELECT 7, printf('%.*c', sum(length(s)), '.'), 0 FROM a LEFT JOIN b ON b.k = a.k; END;
INSERT INTO log VALUES (1), (2); SELECT changes() AS c, last_insert_rowid() AS r; SELECT length(s) AS n FROM a ORDER BY rowid;
