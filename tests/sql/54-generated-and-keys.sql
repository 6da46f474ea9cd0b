-- @ UPDATE where a generated NOT NULL column precedes its source
CREATE TABLE line(total INT AS (qty * 2) NOT NULL, qty INT); INSERT INTO line(qty) VALUES (1); UPDATE line SET qty = qty + 2; UPDATE line SET qty = NULL;
UPDATE OR IGNORE line SET qty = NULL; UPDATE OR IGNORE line SET qty = qty + 1; UPDATE OR REPLACE line SET qty = NULL; INSERT INTO line VALUES (NULL); INSERT OR IGNORE INTO line VALUES (NULL);
SELECT * FROM line; SELECT name, "notnull" FROM pragma_table_xinfo('line');
-- @ a generated NOT NULL column that depends on another
CREATE TABLE t(a INT, b INT, twice AS (b * 2), sum AS (a + twice) NOT NULL CHECK (sum < 99)); INSERT INTO t VALUES (1, 1); UPDATE t SET a = 5; UPDATE t SET b = NULL; UPDATE t SET b = 70; SELECT * FROM t;
ALTER TABLE t ADD COLUMN c; UPDATE t SET a = 6; SELECT sql FROM sqlite_schema WHERE name = 't'; ALTER TABLE t DROP COLUMN sum; UPDATE t SET b = NULL; SELECT * FROM t;
-- @ a generated NOT NULL column in an upsert and under a trigger
CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, g AS (nullif(a, id * 10)) NOT NULL); INSERT INTO t VALUES (1, 20); INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET a = 10;
UPDATE t SET id = 2; UPDATE t SET a = '10'; CREATE TRIGGER early BEFORE UPDATE ON t BEGIN SELECT 1; END; UPDATE t SET a = 10; UPDATE t SET a = 11; SELECT * FROM t;
-- @ copying a table with generated columns
CREATE TABLE a(g AS (x * 2) STORED, x INT, y); CREATE TABLE b(h AS (Z * 2) STORED, z INT, y); CREATE TABLE c(g AS (x * 3) STORED, x INT, y); INSERT INTO a VALUES (1, 2);
INSERT INTO b SELECT * FROM a; INSERT INTO b SELECT * FROM a WHERE x; INSERT INTO b SELECT * FROM b; INSERT INTO c SELECT * FROM a; SELECT * FROM b;
-- @ DELETE with RETURNING of generated columns
CREATE TABLE t(g AS (a * 2), a INT, h TEXT AS (c || g) COLLATE NOCASE, id INTEGER PRIMARY KEY, c, k AS (id + 1)); CREATE TABLE log(g, a, c);
INSERT INTO t(a, c) VALUES (1, 'x'), (2, 'y'), (3, 'z'), (4, 'w'); DELETE FROM t WHERE id = 1 RETURNING *; DELETE FROM t WHERE g = 4 RETURNING upper(h), rowid, (SELECT c || k), -a;
CREATE TRIGGER gone AFTER DELETE ON t BEGIN INSERT INTO log VALUES (OLD.g, OLD.a, OLD.c); END; DELETE FROM t RETURNING c, g; SELECT * FROM log;
-- @ DELETE with RETURNING from a STRICT table without a rowid
CREATE TABLE t(label TEXT AS (k || n), k TEXT PRIMARY KEY, n REAL) STRICT, WITHOUT ROWID; INSERT INTO t VALUES ('a', 1.5); REPLACE INTO t VALUES ('a', 2.5) RETURNING *; DELETE FROM t RETURNING *;
-- @ REINDEX of generated keys
-- accepts when temporary: SQLite 3.40 does not find a temporary table in REINDEX
CREATE TABLE t(a, b TEXT AS (c + 1) UNIQUE, c AS (a * 2), UNIQUE (c, a)); INSERT INTO t VALUES (1), (2); REINDEX t; SELECT a FROM t WHERE b = '5';
INSERT INTO t VALUES (1); INSERT INTO t VALUES (2) ON CONFLICT (b) DO UPDATE SET a = 3; DELETE FROM t WHERE a = 1; SELECT * FROM t; PRAGMA integrity_check;
-- @ an upsert converts the sources of generated columns first
CREATE TABLE t(id INTEGER PRIMARY KEY, price REAL, half AS (price / 2) UNIQUE, code TEXT, kind AS (typeof(code)) CHECK (kind = 'text')); CREATE INDEX sums ON t(half + id) WHERE half > 0;
INSERT INTO t VALUES (1, 1, 1); INSERT INTO t VALUES (1, 0, 0) ON CONFLICT DO UPDATE SET price = 7, code = 8; SELECT * FROM t WHERE half = 3.5;
INSERT INTO t VALUES (1, 0, 0) ON CONFLICT DO UPDATE SET id = '2', price = '9'; SELECT * FROM t; PRAGMA integrity_check;
-- @ an upsert converts an indexed generated column
CREATE TABLE doc(id INTEGER PRIMARY KEY, body, n INT AS (body ->> 'n'), label TEXT AS (id + (body ->> 'n'))); CREATE UNIQUE INDEX ns ON doc(n); CREATE INDEX labels ON doc(label, id);
INSERT INTO doc VALUES (1, '{"n":1}'); INSERT INTO doc VALUES (1, '{"n":"2"}') ON CONFLICT (id) DO UPDATE SET body = excluded.body; SELECT id FROM doc WHERE n = 2 AND label = '3';
CREATE TABLE feed(body); CREATE TRIGGER fed AFTER INSERT ON feed BEGIN INSERT INTO doc VALUES (9, NEW.body) ON CONFLICT (n) DO UPDATE SET body = '{"n":"5"}'; END;
INSERT INTO feed VALUES ('{"n":2}'); SELECT id FROM doc WHERE label = '6'; PRAGMA integrity_check;
-- @ update actions of a parent with generated columns
CREATE TABLE p(g INT AS (n * 2 + 1) UNIQUE, k TEXT, id INTEGER PRIMARY KEY, n INT, UNIQUE (k, id));
CREATE TABLE c(k TEXT, id INT, FOREIGN KEY (k, id) REFERENCES p(k, id) ON UPDATE CASCADE); CREATE TABLE d(g INT REFERENCES p(g) ON UPDATE CASCADE);
INSERT INTO p VALUES ('a', 1, 1); INSERT INTO c VALUES ('a', 1); INSERT INTO d VALUES (3); UPDATE p SET k = 'b', n = 2; SELECT * FROM c, d;
INSERT INTO p VALUES ('x', 1, 0) ON CONFLICT (id) DO UPDATE SET k = 'c', n = 3; SELECT * FROM c, d; UPDATE p SET id = 2; SELECT * FROM c, d;
-- @ a deferred key after a generated column
CREATE TABLE p(id INTEGER PRIMARY KEY, k TEXT UNIQUE); INSERT INTO p VALUES (1, 'a');
CREATE TABLE c(g AS (1), p INT REFERENCES p DEFERRABLE INITIALLY DEFERRED, k TEXT REFERENCES p(k) DEFERRABLE INITIALLY DEFERRED, n);
BEGIN; INSERT INTO c VALUES (1, 'a', 99), (5, 'a', 1); DELETE FROM c WHERE n = 99; COMMIT; DELETE FROM c; COMMIT; SELECT count(*) FROM c;
-- @ a generated column of NEW after the rowid has changed
CREATE TABLE t(id INTEGER PRIMARY KEY, code AS ('T' || id), same AS (id), n); CREATE TABLE c(t INT REFERENCES t ON UPDATE CASCADE); CREATE TABLE log(a, b, c, d);
CREATE TRIGGER moved AFTER UPDATE ON t WHEN OLD.rowid = 1 BEGIN INSERT INTO log VALUES (OLD.code, NEW.code, NEW.same, OLD.rowid); END;
INSERT INTO t VALUES (1, 0); INSERT INTO c VALUES (1); UPDATE t SET id = 2 RETURNING code; SELECT * FROM log, c;
-- @ shifting the keys of a table without a rowid
CREATE TABLE t(n INTEGER PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO t VALUES (3, 'c'), (1, 'a'), (2, 'b'); UPDATE t SET n = n - 1; UPDATE t SET n = n + 1; SELECT * FROM t;
UPDATE t SET n = n - d FROM (SELECT 1 AS d) WHERE v > ''; SELECT * FROM t; UPDATE OR IGNORE t SET n = n + 1; SELECT * FROM t; UPDATE t SET n = 9 WHERE v = 'none';
-- @ shifting a descending key of several columns
CREATE TABLE t(g AS (pos * 2), list TEXT, pos INT, PRIMARY KEY (list COLLATE NOCASE, pos DESC)) WITHOUT ROWID; INSERT INTO t VALUES ('a', 1), ('A', 2), ('a', 3), ('B', 1);
UPDATE t SET pos = pos + 1; UPDATE t SET pos = pos - 1; SELECT list, pos FROM t LIMIT 3;
-- @ REPLACE meets a moved key again
CREATE TABLE t(n PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO t VALUES (2, 'b'), (1, 'a'), (3, 'c'), (7, 'g'); UPDATE OR REPLACE t SET n = n + 1; SELECT * FROM t;
-- @ shifting a unique column in key order
CREATE TABLE t(k TEXT PRIMARY KEY, rank INT UNIQUE, v) WITHOUT ROWID; INSERT INTO t VALUES ('c', 1, 0), ('b', 2, 0), ('a', 3, 0); UPDATE t SET rank = rank + 1; UPDATE t SET rank = rank - 1; SELECT * FROM t;
-- @ triggers fire in key order
CREATE TABLE t(k PRIMARY KEY, v) WITHOUT ROWID; CREATE TABLE log(x); CREATE TABLE run(n); INSERT INTO t VALUES (2, 0), (3, 0), (1, 0), (4, 0);
CREATE TRIGGER changed AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (OLD.k); END; CREATE TRIGGER removed BEFORE DELETE ON t BEGIN INSERT INTO log VALUES (-OLD.k); SELECT RAISE(IGNORE) WHERE OLD.k = 0; END;
CREATE TRIGGER shift AFTER INSERT ON run BEGIN UPDATE t SET k = k - 1; DELETE FROM t WHERE k < 1 AND v; END;
UPDATE t SET v = 1; INSERT INTO run VALUES (1), (2); DELETE FROM t; SELECT group_concat(x) FROM log; SELECT * FROM t;
-- @ aggregates read a table without a rowid in key order
CREATE TABLE t(k PRIMARY KEY, v) WITHOUT ROWID; INSERT INTO t VALUES (3, 'c'), (1, 'a'), (2, 'b'); SELECT group_concat(v), count(*) FROM t; SELECT json_group_array(x.v) FROM t AS x; SELECT v, row_number() OVER () FROM t;
-- @ a copy of a table without a rowid is in key order
CREATE TABLE t(k PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES (2), (1); CREATE TABLE u AS SELECT * FROM t; SELECT rowid, k FROM u;
-- @ the key of a table without a rowid, by the table's name
CREATE TABLE kv(v COLLATE rtrim, k, g AS (1), s AS (2) STORED, part, PRIMARY KEY (part DESC, k COLLATE nocase, part)) WITHOUT ROWID; CREATE TABLE plain(k PRIMARY KEY);
SELECT name FROM pragma_index_info('kv'); PRAGMA index_xinfo(KV); PRAGMA index_xinfo(sqlite_autoindex_kv_1); PRAGMA index_info(plain);
-- @ the other indexes of a table without a rowid end in its key
CREATE TABLE t(a, b, c UNIQUE, PRIMARY KEY (a, b DESC)) WITHOUT ROWID; CREATE INDEX i ON t(c, a); CREATE INDEX j ON t(a COLLATE NoCase);
PRAGMA index_xinfo(i); PRAGMA index_xinfo(j); PRAGMA index_xinfo(sqlite_autoindex_t_1); PRAGMA index_info(i);
