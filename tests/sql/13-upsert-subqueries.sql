-- @ a bare column inside an expression next to max() in a subquery of an upsert
CREATE TABLE latest(k PRIMARY KEY, v); CREATE TABLE reading(k, at, v); INSERT INTO latest VALUES (1, ''), (2, '');
INSERT INTO reading VALUES (1, 2, 'middle'), (1, 3, 'new'), (1, 1, 'old'), (2, 5, 'first'), (2, 9, 'last');
INSERT INTO latest(k) VALUES (1), (2) ON CONFLICT DO UPDATE SET v = (SELECT v || max(at) FROM reading WHERE k = excluded.k) RETURNING *;
INSERT INTO latest(k) VALUES (1) ON CONFLICT DO UPDATE SET v = (SELECT v FROM (SELECT v, min(at) FROM reading)) RETURNING v, (SELECT upper(v) || max(at) FROM reading);
INSERT INTO latest(k) VALUES (1) ON CONFLICT DO UPDATE SET v = (SELECT sum(at) FROM reading HAVING at = 2) RETURNING v;
CREATE TRIGGER copy AFTER INSERT ON reading BEGIN INSERT INTO latest VALUES (NEW.k, NEW.v) ON CONFLICT DO UPDATE SET v = (SELECT v || max(at) FROM reading WHERE k = NEW.k); END;
INSERT INTO reading VALUES (1, 0, 'oldest'), (2, 10, 'later'), (1, 7, 'newest'); SELECT * FROM latest;
-- @ functions, settings and query forms in a subquery of an upsert
CREATE TABLE t(k TEXT PRIMARY KEY, v) WITHOUT ROWID; CREATE TABLE u(n, s TEXT, b); CREATE VIEW big AS SELECT * FROM u WHERE n > 1;
INSERT INTO t VALUES ('a', 0), ('b', 0); INSERT INTO u VALUES (1, 'a', x'41'), (3, 'A', x'42'), (2, 'b', x'43'), (4, 'a', x'44');
INSERT INTO t(k) VALUES ('a'), ('b') ON CONFLICT DO UPDATE SET v = (SELECT n FROM big WHERE s = t.k ORDER BY n DESC LIMIT 1) RETURNING *;
INSERT INTO t(k) VALUES ('a') ON CONFLICT DO UPDATE SET v = (SELECT typeof(b || b) || last_insert_rowid() FROM u) RETURNING v;
INSERT INTO t(k) VALUES ('a') ON CONFLICT DO UPDATE SET v = (SELECT n FROM u UNION SELECT 0 ORDER BY 1 LIMIT 1 OFFSET 1 + 1) RETURNING v;
INSERT INTO t(k) VALUES ('b') ON CONFLICT DO UPDATE SET v = (SELECT sum(n) OVER (ORDER BY n) FROM u WHERE s <> t.k ORDER BY 1 DESC) RETURNING v;
WITH c AS (SELECT s, count(*) AS n FROM u GROUP BY s) INSERT INTO t(k) VALUES ('a'), ('b') ON CONFLICT DO UPDATE SET v = (SELECT n FROM c WHERE s = t.k) RETURNING *;
PRAGMA case_sensitive_like = ON;
INSERT INTO t(k) VALUES ('a') ON CONFLICT DO UPDATE SET v = (SELECT count(*) FROM u WHERE s LIKE 'a') RETURNING v;
-- @ an error in a subquery of an upsert leaves the transaction open
CREATE TABLE t(k PRIMARY KEY, v); INSERT INTO t VALUES (1, 0); BEGIN; INSERT INTO t VALUES (2, 0);
INSERT INTO t VALUES (3, 0), (1, 0) ON CONFLICT DO UPDATE SET v = (SELECT abs(-9223372036854775807 - k) FROM t WHERE k = 1);
COMMIT; SELECT * FROM t;
-- @ an uncorrelated subquery of an upsert is evaluated once
CREATE TABLE t(k PRIMARY KEY, v); CREATE TABLE go(k); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
INSERT INTO t(k) VALUES (1), (2), (3) ON CONFLICT DO UPDATE SET v = (SELECT max(v) + 1 FROM t) RETURNING *;
INSERT INTO t VALUES (1, 9), (2, 5), (3, 1) ON CONFLICT DO UPDATE SET v = excluded.v WHERE excluded.v > (SELECT max(v) FROM t) RETURNING *;
INSERT INTO t VALUES (4, 0), (1, 0), (5, 0), (2, 0) ON CONFLICT DO UPDATE SET v = (SELECT count(*) FROM t) RETURNING *;
INSERT INTO t VALUES (6, 0), (1, 0), (2, 0) ON CONFLICT DO UPDATE SET v = -1 WHERE EXISTS (SELECT 1 FROM t WHERE k = 6) RETURNING *;
INSERT INTO t VALUES (7, 0), (1, 0) ON CONFLICT DO UPDATE SET v = v + (SELECT count(*) FROM t) RETURNING k, v;
CREATE TRIGGER bump AFTER INSERT ON go BEGIN INSERT INTO t(k) VALUES (NEW.k), (3) ON CONFLICT DO UPDATE SET v = (SELECT max(v) + 1 FROM t); END;
INSERT INTO go VALUES (1), (2); SELECT * FROM t;
-- @ RETURNING of an upsert precedes the AFTER triggers
CREATE TABLE t(k INTEGER PRIMARY KEY, name UNIQUE, v); CREATE TABLE log(k); CREATE TABLE child(k REFERENCES t ON UPDATE CASCADE);
PRAGMA foreign_keys = ON; INSERT INTO t VALUES (1, 'a', 0), (2, 'b', 0); INSERT INTO child VALUES (2);
CREATE TRIGGER updated AFTER UPDATE ON t WHEN (SELECT count(*) FROM log) < 99 BEGIN INSERT INTO log VALUES (NEW.k); END;
CREATE TRIGGER changed AFTER UPDATE OF v ON t BEGIN INSERT INTO log VALUES (NEW.k); END;
CREATE TRIGGER inserted AFTER INSERT ON t WHEN NEW.k IN (SELECT k FROM t) BEGIN INSERT INTO log VALUES (NEW.k); UPDATE t SET name = upper(name) WHERE k = NEW.k; END;
INSERT INTO t VALUES (1, 'x', 1), (3, 'c', 1), (1, 'y', 2) ON CONFLICT (k) DO UPDATE SET v = excluded.v RETURNING k, (SELECT count(*) || t.name FROM log WHERE log.k = t.k);
INSERT INTO t VALUES (7, 'b', 1), (1, 'z', 3) ON CONFLICT (k) DO UPDATE SET v = 5 ON CONFLICT (name) DO UPDATE SET k = excluded.k RETURNING k, (SELECT count(*) FROM log WHERE log.k = t.k), (SELECT count(*) FROM child WHERE child.k = t.k);
PRAGMA recursive_triggers = ON;
INSERT INTO t VALUES (1, 'x', 1), (4, 'd', 1) ON CONFLICT (k) DO UPDATE SET v = 6 RETURNING k, (SELECT count(*) || t.name FROM log WHERE log.k = t.k);
SELECT k, count(*) FROM log GROUP BY k; SELECT * FROM t;
-- @ RETURNING of an upsert whose AFTER trigger deletes or ignores the row
CREATE TABLE t(k PRIMARY KEY, v INT, twice AS (v * 2)); INSERT INTO t VALUES (1, 0), (2, 0);
CREATE TRIGGER gone AFTER UPDATE ON t BEGIN DELETE FROM t WHERE k = NEW.k; SELECT RAISE(IGNORE) WHERE NEW.k = 1; END;
INSERT INTO t VALUES (1, 5), (2, 6) ON CONFLICT DO UPDATE SET v = excluded.v RETURNING k, (SELECT t.twice);
SELECT * FROM t;
