-- A case begins with its name and its size. Each line is one request: `>` marks the setup, which is not measured, and `?` a
-- request that may fail. In braces, `n` is the size, and `text|separator` repeats the text that often, with `#` as a counter.
-- `LIST` stands for 3,000 expressions.

-- @ long list, 50_000
> CREATE TABLE t(a, b);
SELECT * FROM t WHERE a IN ({#|,})

-- @ long list of expressions, 20_000
> CREATE TABLE t(a, b);
SELECT * FROM t WHERE a IN ({b + #|,})

-- @ many rows of values, 20_000
> CREATE TABLE t(a, b);
INSERT INTO t VALUES {(#, 'x')|,}
VALUES {(#)|,}

-- @ many conditions, 900
> CREATE TABLE t(a, b);
SELECT * FROM t WHERE {a = # AND b > 1| OR }

-- @ many branches, 20_000
> CREATE TABLE t(a, b);
EXPLAIN SELECT CASE a {WHEN # THEN b| } END FROM t

-- @ many subqueries, 1_000
> CREATE TABLE t(a, b);
SELECT * FROM t WHERE a IN ({(SELECT max(a) FROM t WHERE b = #)|,})

-- @ expanded views, 200
> CREATE TABLE t(a, b);
> CREATE VIEW v AS SELECT a FROM t WHERE b IN (1, 2, 3) GROUP BY a; CREATE VIEW w AS SELECT * FROM v UNION ALL SELECT * FROM v UNION ALL SELECT * FROM v UNION ALL SELECT * FROM v;
?SELECT * FROM t WHERE a IN ({(SELECT # FROM w)|,})

-- @ expanded triggers, 300
> CREATE TABLE t(a, b);
> CREATE TABLE u(a UNIQUE, b); CREATE TRIGGER g AFTER INSERT ON u BEGIN UPDATE t SET a = 1 WHERE b = 1; DELETE FROM t WHERE a = 2; INSERT INTO t VALUES (1, 2); END;
> CREATE TABLE s(a); CREATE TRIGGER h AFTER INSERT ON s BEGIN {INSERT INTO u VALUES (#, 1);| } END;
?INSERT INTO s VALUES (1)

-- @ long literal, 6_000_000
> CREATE TABLE t(a, b);
INSERT INTO t VALUES ('{x|}', 1)

-- @ long literal in a result, 4_000_000
SELECT x'{00|}'

-- @ long name, 2_000_000
?SELECT 1 AS "{x|}"
?CREATE TABLE "{x|}"(a)
?SAVEPOINT "{x|}"
?PRAGMA table_info('{x|}')

-- @ long comment, 6_000_000
SELECT 1 /* {x|} */

-- @ long definitions, 20_000
> CREATE TABLE t(a, b);
CREATE VIEW v AS SELECT 1 IN ({#|,})
CREATE TABLE c(a CHECK (a IN ({#|,})))
ALTER TABLE c RENAME COLUMN a TO b
SELECT * FROM v

-- @ long script, 10_000
{SELECT 1;|}

-- @ many savepoints, 2_000
> CREATE TABLE t(a, b);
BEGIN; {SAVEPOINT s#; INSERT INTO t VALUES (zeroblob(4000), 1);| }
RELEASE s1; END;

-- @ insert, 10_000
> CREATE TABLE t(a, b);
INSERT INTO t SELECT zeroblob(3900), value FROM generate_series(1, {n})

-- @ insert from the same table, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
REPLACE INTO t SELECT id + 1, a, b FROM t

-- @ update, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
UPDATE t SET a = lower(a) || 'x'

-- @ update from a join, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
UPDATE t SET a = s.a FROM t AS s WHERE s.id = t.id + 1

-- @ update of keys, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, value * 7919 % {n}, value FROM generate_series(1, {n});
UPDATE t SET id = -id

-- @ delete with many returned rows, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
DELETE FROM t WHERE b > 0 RETURNING iif(id <= 10000, a, 0)

-- @ delete of many rows, 50_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, value * 7919 % {n}, value FROM generate_series(1, {n});
DELETE FROM t WHERE a IN (SELECT b FROM t)

-- @ cascade, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
> CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE, a); INSERT INTO c SELECT 1, a FROM t;
DELETE FROM p

-- @ rollback, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
BEGIN; SAVEPOINT s; UPDATE t SET b = 0; ROLLBACK TO s; COMMIT;
BEGIN; UPDATE t SET b = 0; ROLLBACK;

-- @ failed statement, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
BEGIN
?UPDATE t SET b = iif(id < {n}, 0, abs(-9223372036854775807 - 1))
COMMIT

-- @ index, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
CREATE INDEX i ON t(a)
REINDEX t
ANALYZE
DROP INDEX i

-- @ copy of a table, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
CREATE TABLE u AS SELECT * FROM t
DROP TABLE u

-- @ added and renamed columns, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
ALTER TABLE t ADD COLUMN c DEFAULT 1 CHECK (c > 0)
ALTER TABLE t RENAME COLUMN a TO z
ALTER TABLE t RENAME TO u

-- @ dropped column, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
ALTER TABLE t DROP COLUMN b

-- @ changed column, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
ALTER TABLE t ALTER COLUMN b TO b TEXT

-- @ vacuum, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
VACUUM

-- @ checks, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
PRAGMA integrity_check
PRAGMA foreign_key_check

-- @ temporary table, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
CREATE TEMP TABLE u AS SELECT * FROM t
UPDATE u SET b = 0
DROP TABLE u

-- @ temporary table in a transaction, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
BEGIN; CREATE TEMP TABLE u AS SELECT * FROM t; SAVEPOINT s;
UPDATE u SET b = 0
COMMIT

-- @ large schema, 60
> CREATE TABLE t(a); {CREATE VIEW v# AS SELECT a IN (LIST) FROM t|; };
ALTER TABLE t RENAME TO u
VACUUM
BEGIN; CREATE TABLE w(a); ROLLBACK;
DROP VIEW v1

-- @ large temporary schema altered, 20
> CREATE TABLE t(a); {CREATE TEMP VIEW v# AS SELECT a IN (LIST) FROM t|; };
ALTER TABLE t RENAME TO u

-- @ large temporary schema extended, 20
> CREATE TABLE t(a); {CREATE TEMP VIEW v# AS SELECT a IN (LIST) FROM t|; };
CREATE TEMP TABLE w(a)

-- @ large temporary schema reduced, 20
> CREATE TABLE t(a); {CREATE TEMP VIEW v# AS SELECT a IN (LIST) FROM t|; };
DROP VIEW v1

-- @ private database, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
ATTACH ':memory:' AS m
CREATE TABLE m.u(a)
INSERT INTO m.u SELECT a FROM t
DETACH m

-- @ sort, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT * FROM t ORDER BY a DESC
SELECT * FROM t ORDER BY a DESC LIMIT {n} / 2

-- @ grouping, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT count(*) FROM t GROUP BY a
SELECT DISTINCT a FROM t
SELECT count(DISTINCT a) FROM t

-- @ aggregates, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT length(group_concat(a)) FROM t

-- @ aggregates to an array, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT length(json_group_array(a)) FROM t

-- @ aggregates to an object, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT length(json_group_object(id, a)) FROM t

-- @ join, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT count(s.b) FROM t JOIN t AS s ON s.a = t.a
SELECT count(*) FROM (SELECT DISTINCT id, a FROM t) AS s LEFT JOIN t USING (id)

-- @ compound, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT a FROM t UNION SELECT a FROM t
SELECT count(*) FROM t WHERE a IN (SELECT lower(a) FROM t)

-- @ window, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
SELECT length(first_value(a) OVER (ORDER BY b ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING)) FROM t

-- @ recursion, 10_000
> CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); INSERT INTO t SELECT value, hex(value) || hex(zeroblob(1950)), value FROM generate_series(1, {n});
WITH RECURSIVE r(a, n) AS (SELECT a, 0 FROM t UNION SELECT a, n + 1 FROM r WHERE n < 1) SELECT count(*) FROM r

-- @ large value, 20_000_000
> CREATE TABLE t(a, b);
INSERT INTO t VALUES (randomblob({n}), 1)

-- @ large value read, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
SELECT * FROM t

-- @ large value copied, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
UPDATE t SET b = a

-- @ large value kept, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
UPDATE t SET b = 0 WHERE rowid = 1

-- @ large value sorted, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
SELECT a, a FROM t ORDER BY b

-- @ large value as a sort key, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
SELECT a, b FROM t ORDER BY 1

-- @ large value grouped, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
SELECT DISTINCT a FROM t UNION SELECT max(a) FROM t GROUP BY b

-- @ large value indexed, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
CREATE INDEX i ON t(a)
DELETE FROM t WHERE b = 1

-- @ large value inserted, 20_000_000
> CREATE TABLE t(a, b); INSERT INTO t VALUES (randomblob({n}), 1), (1, 2);
INSERT INTO t SELECT * FROM t RETURNING a

-- @ series, 200_000
SELECT median(value), count(DISTINCT value) FROM generate_series(1, {n})

-- @ JSON tables, 200_000
SELECT count(*) FROM json_each('[{#|,}]')
SELECT count(*) FROM json_tree('[{[#]|,}]')

-- @ fts5 with a long document, 200_000
> CREATE VIRTUAL TABLE f USING fts5(x);
INSERT INTO f VALUES ('{w#| }')
SELECT length(highlight(f, 0, '<', '>')) FROM f WHERE f MATCH 'w1*'
DELETE FROM f WHERE rowid = 1

-- @ fts5 with a long query, 500_000
> CREATE VIRTUAL TABLE f USING fts5(x);
> INSERT INTO f VALUES ('a');
?SELECT count(*) FROM f WHERE f MATCH '"{a| }"'
?SELECT count(*) FROM f WHERE f MATCH '{a*| OR }'

-- @ fts5 with many documents, 20_000
> CREATE VIRTUAL TABLE f USING fts5(x);
> CREATE TABLE docs AS SELECT 'all w' || value || ' x' || (value % 100) || ' ' || hex(value) AS x FROM generate_series(1, {n});
INSERT INTO f SELECT x FROM docs
SELECT count(*) FROM (SELECT x FROM f WHERE f MATCH 'w* all' ORDER BY rank)
CREATE VIRTUAL TABLE v USING fts5vocab(f, instance)
SELECT count(*) FROM v
INSERT INTO f(f) VALUES ('rebuild'), ('optimize'), ('integrity-check')

-- @ fts4 with a long document, 200_000
> CREATE VIRTUAL TABLE f USING fts4(x);
INSERT INTO f VALUES ('{w#| }')
SELECT length(snippet(f) || offsets(f)) FROM f WHERE f MATCH 'w1*'
DELETE FROM f WHERE rowid = 1

-- @ fts4 with a long query, 500_000
> CREATE VIRTUAL TABLE f USING fts4(x);
> INSERT INTO f VALUES ('a');
?SELECT count(*) FROM f WHERE f MATCH '"{a| }"'
?SELECT count(*) FROM f WHERE f MATCH '{a*| OR }'

-- @ fts4 with many documents, 20_000
> CREATE VIRTUAL TABLE f USING fts4(x);
> CREATE TABLE docs AS SELECT 'all w' || value || ' x' || (value % 100) || ' ' || hex(value) AS x FROM generate_series(1, {n});
INSERT INTO f SELECT x FROM docs
SELECT count(*) FROM (SELECT x FROM f WHERE f MATCH 'w* all' ORDER BY docid DESC)
CREATE VIRTUAL TABLE v USING fts4aux(f)
SELECT count(*) FROM v
INSERT INTO f(f) VALUES ('rebuild'), ('optimize'), ('integrity-check')

-- @ fts3 with a long document, 200_000
> CREATE VIRTUAL TABLE f USING fts3(x);
INSERT INTO f VALUES ('{w#| }')
SELECT length(snippet(f) || offsets(f)) FROM f WHERE f MATCH 'w1*'
DELETE FROM f WHERE rowid = 1

-- @ fts3 with a long query, 500_000
> CREATE VIRTUAL TABLE f USING fts3(x);
> INSERT INTO f VALUES ('a');
?SELECT count(*) FROM f WHERE f MATCH '"{a| }"'
?SELECT count(*) FROM f WHERE f MATCH '{a*| OR }'

-- @ trigrams, 1_000_000
> CREATE VIRTUAL TABLE f USING fts5(x, tokenize = trigram);
INSERT INTO f VALUES ('{x|}')
?SELECT count(*) FROM f WHERE f MATCH '{y|}'

-- @ tokenizer table, 500_000
> CREATE VIRTUAL TABLE k USING fts3tokenize(simple);
SELECT count(*) FROM k WHERE input = '{a| }'

-- @ rtree, 10_000
> CREATE VIRTUAL TABLE r USING rtree(id, lo, hi);
INSERT INTO r SELECT value, value, value + 1 FROM generate_series(1, {n})
SELECT count(*), rtreecheck('r') FROM r WHERE hi > 0

-- @ rtree_i32, 10_000
> CREATE VIRTUAL TABLE r USING rtree_i32(id, lo, hi);
INSERT INTO r SELECT value, value, value + 1 FROM generate_series(1, {n})
SELECT count(*), rtreecheck('r') FROM r WHERE hi > 0

-- @ vector index, 2_000
> CREATE TABLE e(v F32_BLOB(4)); CREATE INDEX i ON e(libsql_vector_idx(v));
INSERT INTO e SELECT vector32('[1, 2, 3, ' || value || ']') FROM generate_series(1, {n})
SELECT count(*) FROM vector_top_k('i', '[1, 2, 3, 4]', {n})
