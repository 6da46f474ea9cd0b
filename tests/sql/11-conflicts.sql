-- @ the first INSERT into a table with AUTOINCREMENT and a capital in its name
CREATE TABLE Invoice(id INTEGER PRIMARY KEY AUTOINCREMENT, cents); INSERT INTO Invoice(cents) VALUES (9), (2), (3); SELECT changes(), total_changes();
CREATE TABLE Receipt(id INTEGER PRIMARY KEY AUTOINCREMENT, cents); INSERT INTO Receipt(cents) SELECT 1 WHERE 0; SELECT changes(), total_changes();
-- @ the rows of a window or a sort are not changes
CREATE TABLE t(id INTEGER PRIMARY KEY, mail); INSERT INTO t VALUES (11, 'c'), (12, 'b'), (13, 'a');
DELETE FROM t WHERE id IN (SELECT id FROM (SELECT id, row_number() OVER (PARTITION BY mail) AS n FROM t) WHERE n > 1); SELECT changes(), total_changes(), last_insert_rowid();
SELECT sum(id) OVER (ORDER BY id ROWS 1 PRECEDING) FROM t ORDER BY id; SELECT last_insert_rowid();
UPDATE t SET mail = mail WHERE id IN (SELECT id FROM t ORDER BY mail LIMIT 1); SELECT changes(), total_changes();
CREATE TABLE ranks(n); INSERT INTO ranks SELECT rank() OVER (ORDER BY mail) FROM t; SELECT changes(), total_changes(), last_insert_rowid();
CREATE TRIGGER g AFTER DELETE ON t BEGIN INSERT INTO ranks SELECT count(*) OVER () FROM t; END; DELETE FROM t WHERE id = 11; SELECT changes(), total_changes();
-- @ schema changes leave the counters alone
CREATE TABLE t(x, y); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3);
CREATE INDEX i ON t(x); SELECT changes(), total_changes(), last_insert_rowid();
CREATE TABLE Copy AS SELECT * FROM t LIMIT 2; SELECT changes(), total_changes(), last_insert_rowid();
CREATE VIEW v AS SELECT x FROM t; CREATE TRIGGER g INSTEAD OF DELETE ON v BEGIN SELECT 1; END; SELECT changes(), total_changes(), last_insert_rowid();
DROP VIEW v; ALTER TABLE t ADD z; ALTER TABLE t DROP y; ALTER TABLE t RENAME TO u; DROP TABLE Copy; SELECT changes(), total_changes(), last_insert_rowid();
INSERT INTO u VALUES (4, 4); SELECT changes(), total_changes(), last_insert_rowid();
-- @ a failed statement counts the rows that it keeps
CREATE TABLE t(a UNIQUE); INSERT INTO t VALUES (1), (2);
INSERT OR FAIL INTO t VALUES (3), (4), (5), (1); SELECT changes(), total_changes();
INSERT INTO t VALUES (6), (1); SELECT changes(), total_changes();
INSERT INTO t VALUES (7); INSERT INTO t VALUES (abs(-9223372036854775807 - 1)); SELECT changes(), total_changes();
BEGIN; INSERT OR FAIL INTO t VALUES (8), (1); SELECT changes(), total_changes(); COMMIT;
-- @ keys on the same columns share their conflict clause
CREATE TABLE t(k UNIQUE PRIMARY KEY ON CONFLICT ROLLBACK); INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); INSERT INTO t VALUES (1); SELECT count(*) FROM t;
CREATE TABLE u(a, b, n, UNIQUE (a, b), UNIQUE (A, b DESC) ON CONFLICT REPLACE); INSERT INTO u VALUES (1, 1, 1), (1, 1, 2); SELECT * FROM u;
CREATE TABLE v(a PRIMARY KEY, n, UNIQUE (a) ON CONFLICT IGNORE); INSERT INTO v VALUES (1, 1), (1, 2); ALTER TABLE v ADD m; INSERT INTO v VALUES (1, 3, 3); SELECT * FROM v;
-- @ the target of an upsert leaves out the COLLATE of its index
CREATE TABLE u(id INTEGER PRIMARY KEY, mail, code UNIQUE, n DEFAULT 0); CREATE UNIQUE INDEX i ON u(trim(mail) COLLATE NOCASE);
INSERT INTO u(id, mail, code) VALUES (1, 'a', 1), (2, ' A', 2), (3, 'b', 3) ON CONFLICT (trim(mail)) DO NOTHING;
INSERT INTO u(id, mail, code) VALUES (3, 'A ', 3), (4, 'c', 4) ON CONFLICT ((trim(mail)) COLLATE nocase) DO UPDATE SET n = n + 1 RETURNING id;
INSERT INTO u(id, mail, code) VALUES (1, 'd', 9) ON CONFLICT (trim(mail)) DO UPDATE SET n = 7;
INSERT INTO u(id, mail, code) VALUES (9, 'd', 1) ON CONFLICT (trim(mail)) DO NOTHING;
INSERT INTO u(id, mail, code) VALUES (9, 'd', 1), (9, 'B', 9) ON CONFLICT (code) DO NOTHING ON CONFLICT (trim(mail)) DO UPDATE SET n = 8;
INSERT INTO u(mail) VALUES ('a') ON CONFLICT (trim(mail) COLLATE binary) DO NOTHING; SELECT * FROM u ORDER BY id;
-- @ the target of an upsert is spelled differently from its index
CREATE TABLE u(Mail, a, b, gone); CREATE UNIQUE INDEX i ON u(lower(Mail)) WHERE gone IS NULL; CREATE UNIQUE INDEX j ON u(a || b); INSERT INTO u VALUES ('a', 'x', 'y', NULL);
INSERT INTO u(mail) VALUES ('A') ON CONFLICT (LOWER(mail)) WHERE GONE IS NULL DO NOTHING;
INSERT INTO u AS o(mail) VALUES ('A') ON CONFLICT (lower(o.mail)) WHERE (o.gone ISNULL) DO UPDATE SET mail = excluded.mail;
INSERT INTO u(a, b) VALUES ('xy', '') ON CONFLICT (a || b) DO NOTHING;
INSERT INTO u(rowid, gone) VALUES (1, 5) ON CONFLICT (rowid) DO UPDATE SET gone = excluded.gone; SELECT * FROM u;
-- @ names in the target of an upsert must exist
CREATE TABLE t(k UNIQUE);
INSERT INTO t VALUES (1) ON CONFLICT (k) WHERE missing DO NOTHING; INSERT INTO t VALUES (1) ON CONFLICT (k) WHERE excluded.k DO NOTHING;
INSERT INTO t AS x VALUES (1) ON CONFLICT (t.k) DO NOTHING; INSERT INTO t VALUES (1) ON CONFLICT (k) WHERE missing(k) DO NOTHING;
INSERT OR IGNORE INTO t VALUES (1) ON CONFLICT (k + 1) DO NOTHING; SELECT count(*) FROM t;
-- @ a conflict inside DO UPDATE aborts the statement only, whatever OR says
CREATE TABLE seat(id INTEGER PRIMARY KEY, guest TEXT UNIQUE NOT NULL); INSERT INTO seat VALUES (1, 'ann'), (2, 'bo');
BEGIN; INSERT INTO seat VALUES (7, 'cy');
INSERT OR ROLLBACK INTO seat VALUES (1, 'di') ON CONFLICT (id) DO UPDATE SET guest = 'bo';
INSERT OR FAIL INTO seat VALUES (8, 'ed'), (1, 'di') ON CONFLICT (id) DO UPDATE SET guest = NULL;
SELECT count(*) FROM seat; COMMIT;
INSERT OR FAIL INTO seat VALUES (8, 'ed'), (1, 'di') ON CONFLICT (id) DO UPDATE SET id = 2;
INSERT OR FAIL INTO seat VALUES (9, 'fay'), (10, 'bo') ON CONFLICT (id) DO UPDATE SET id = 2;
INSERT OR IGNORE INTO seat VALUES (1, 'di') ON CONFLICT (id) DO UPDATE SET guest = 'bo'; SELECT * FROM seat ORDER BY id;
CREATE TABLE booking(id); CREATE TRIGGER g AFTER INSERT ON booking BEGIN INSERT INTO seat VALUES (new.id, 'gil') ON CONFLICT (id) DO UPDATE SET guest = 'bo'; END;
BEGIN; INSERT OR ROLLBACK INTO booking VALUES (1); COMMIT; SELECT count(*) FROM booking;
-- @ OR IGNORE keeps DO UPDATE
CREATE TABLE t(id INTEGER PRIMARY KEY, a UNIQUE, b UNIQUE, n NOT NULL CHECK (n < 9)); INSERT INTO t VALUES (1, 1, 1, 0);
INSERT OR IGNORE INTO t VALUES (2, 1, 2, 0), (3, 3, 1, 0), (1, 4, 4, 0), (5, 5, 5, NULL), (6, 6, 6, 9), (7, 7, 7, 0) ON CONFLICT (a) DO UPDATE SET n = n + 1; SELECT changes();
INSERT OR IGNORE INTO t VALUES (7, 8, 8, 3) ON CONFLICT DO UPDATE SET n = excluded.n RETURNING *; SELECT * FROM t ORDER BY id;
-- @ OR IGNORE keeps the DO UPDATE of a trigger
CREATE TABLE visit(page NOT NULL, guest, UNIQUE (page, guest)); CREATE TABLE hits(page PRIMARY KEY, n); CREATE TABLE inbox(page NOT NULL, guest);
CREATE TRIGGER counted AFTER INSERT ON visit BEGIN INSERT INTO hits VALUES (new.page, 1) ON CONFLICT (page) DO UPDATE SET n = n + 1; END;
INSERT OR IGNORE INTO visit VALUES ('a', 1), ('a', 2), ('a', 1), (NULL, 3); SELECT * FROM hits;
CREATE TRIGGER passed AFTER INSERT ON inbox BEGIN INSERT OR IGNORE INTO visit VALUES (new.page, new.guest); END;
INSERT INTO inbox VALUES ('a', 2), ('a', 3); INSERT OR IGNORE INTO inbox VALUES (NULL, 1), ('a', 4), ('a', 4); INSERT OR IGNORE INTO inbox VALUES (NULL, 1); SELECT * FROM hits;
-- @ OR REPLACE applies to the constraints that an upsert does not target
CREATE TABLE t(id INTEGER PRIMARY KEY, a UNIQUE, b UNIQUE, c); CREATE UNIQUE INDEX i ON t(abs(c)) WHERE c < 0; CREATE INDEX j ON t(c);
CREATE TABLE log(x); CREATE TRIGGER g BEFORE UPDATE ON t BEGIN INSERT INTO log VALUES (old.id); END;
INSERT INTO t VALUES (1, 1, 1, -1), (2, 2, 2, -2), (3, 3, 3, -3), (4, 4, 4, 4);
REPLACE INTO t VALUES (1, 9, 2, -3), (5, 4, 2, 0) ON CONFLICT (a) DO UPDATE SET c = 8 RETURNING id; SELECT changes(), last_insert_rowid();
INSERT OR REPLACE INTO t VALUES (4, 5, 4, 1) ON CONFLICT (a) DO NOTHING; SELECT * FROM t ORDER BY id; SELECT * FROM log; PRAGMA integrity_check;
-- @ constraints keep their own clauses in an upsert
CREATE TABLE t(a UNIQUE, r UNIQUE ON CONFLICT REPLACE, i UNIQUE ON CONFLICT IGNORE, f UNIQUE ON CONFLICT FAIL); INSERT INTO t VALUES (1, 1, 1, 1), (2, 2, 2, 2);
INSERT INTO t VALUES (3, 1, 2, 3), (4, 1, 4, 4), (2, 1, 5, 5) ON CONFLICT (a) DO NOTHING; SELECT * FROM t ORDER BY a;
INSERT INTO t VALUES (6, 6, 6, 6), (7, 2, 7, 4) ON CONFLICT (a) DO NOTHING; SELECT * FROM t ORDER BY a;
INSERT INTO t VALUES (8, 2, 8, 8), (9, 9, 2, 9), (10, 10, 10, 10), (11, 11, 11, 2) ON CONFLICT (r) DO UPDATE SET a = -a; SELECT * FROM t ORDER BY a;
INSERT INTO t VALUES (12, 12, 12, 12), (4, 13, 13, 13) ON CONFLICT (r) DO NOTHING; SELECT * FROM t ORDER BY a; PRAGMA integrity_check;
INSERT INTO t VALUES (14, 14, 4, 14) ON CONFLICT (r) DO NOTHING ON CONFLICT (f) DO NOTHING ON CONFLICT (i) DO UPDATE SET a = 0; SELECT * FROM t ORDER BY a;
-- @ the rowid and a UNIQUE replace, beside other clauses
CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, a UNIQUE ON CONFLICT REPLACE, b UNIQUE ON CONFLICT IGNORE, c NOT NULL DEFAULT 0);
INSERT INTO t VALUES (1, NULL, 1, 1), (2, 2, 2, 2); INSERT INTO t VALUES (1, NULL, 3, 3); INSERT INTO t VALUES (1, 2, 2, 4); SELECT * FROM t ORDER BY id;
INSERT INTO t VALUES (1, 2, 5, NULL); INSERT INTO t VALUES (1, 2, 5, 5); SELECT changes(), * FROM t ORDER BY id; PRAGMA integrity_check;
-- @ subqueries in DO UPDATE compare with the affinity and collation of the table
CREATE TABLE t(k TEXT PRIMARY KEY, n INT, s TEXT COLLATE NOCASE) WITHOUT ROWID; CREATE TABLE u(k INT, s TEXT); INSERT INTO u VALUES (1, 'A'); INSERT INTO t VALUES ('1', 0, 'a'), ('2', 0, 'b');
INSERT INTO t(k) VALUES (1), (2), (1) ON CONFLICT DO UPDATE SET n = (SELECT count(*) + t.n FROM u WHERE t.s = u.s); SELECT * FROM t;
INSERT INTO t AS x(k) VALUES (1) ON CONFLICT DO UPDATE SET n = n + 10 * (SELECT count(*) FROM u WHERE x.k = 1) WHERE k IN (SELECT k + 0 FROM u); SELECT * FROM t;
INSERT INTO t(k) VALUES (2) ON CONFLICT DO UPDATE SET n = (SELECT 9 UNION SELECT n + 5) WHERE '1' = (SELECT k FROM u); SELECT * FROM t;
CREATE TRIGGER g AFTER INSERT ON u BEGIN INSERT INTO t(k) VALUES (new.k) ON CONFLICT DO UPDATE SET n = -1 WHERE s = (SELECT s FROM u WHERE k = new.k); END;
INSERT INTO u VALUES (2, 'B'); SELECT * FROM t;
-- @ an UPDATE of the whole table meets its conflicts in rowid order
CREATE TABLE t(id, a UNIQUE, b UNIQUE); INSERT INTO t VALUES (1, 3, 9), (2, 2, 8), (3, 1, 7);
UPDATE t SET a = a + 1; UPDATE t SET a = a - 1; UPDATE OR IGNORE t SET a = b * 0 WHERE 1; SELECT * FROM t ORDER BY id;
UPDATE OR REPLACE t SET b = 0; SELECT * FROM t;
-- @ a constraint's own FAIL keeps no orphan
PRAGMA foreign_keys = ON; CREATE TABLE p(id PRIMARY KEY); INSERT INTO p VALUES (1); CREATE TABLE c(a UNIQUE ON CONFLICT FAIL, p REFERENCES p);
INSERT INTO c VALUES (1, 9), (1, 1); SELECT changes(), count(*) FROM c;
INSERT INTO c VALUES (1, 1), (2, 1), (1, 1); SELECT changes(), count(*) FROM c;
BEGIN; INSERT INTO c VALUES (3, 1), (4, 1); INSERT INTO c VALUES (5, 9), (1, 1); COMMIT; SELECT count(*) FROM c;
-- @ OR IGNORE in a trigger that fires another trigger with DO UPDATE
-- differs: rejected, because the engine would skip the update
CREATE TABLE a(x); CREATE TABLE b(x); CREATE TABLE c(k PRIMARY KEY, n); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1, 0);
CREATE TRIGGER f AFTER INSERT ON a BEGIN UPDATE OR IGNORE b SET x = 2; END; CREATE TRIGGER g AFTER UPDATE ON b BEGIN INSERT INTO c VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET n = n + 1; END;
INSERT INTO a VALUES (1);
-- @ OR IGNORE in a trigger beside a DO UPDATE that does not inherit it
CREATE TABLE a(x); CREATE TABLE b(x); CREATE TABLE d(x UNIQUE); CREATE TABLE c(k PRIMARY KEY, n); INSERT INTO b VALUES (1); INSERT INTO c VALUES (1, 0);
CREATE TRIGGER f AFTER INSERT ON a BEGIN UPDATE b SET x = 2; UPDATE OR IGNORE d SET x = 1; END;
CREATE TRIGGER g AFTER UPDATE ON b BEGIN INSERT INTO c VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET n = n + 1; INSERT OR IGNORE INTO d VALUES (1); END;
INSERT INTO a VALUES (1), (2); SELECT * FROM c, d;
