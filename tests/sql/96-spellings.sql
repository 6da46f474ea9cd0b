-- @ INSTEAD OF triggers that spell their temporary view differently
CREATE TABLE log(event TEXT);
CREATE TEMP VIEW v AS SELECT 1 AS a;
CREATE TRIGGER added INSTEAD OF INSERT ON v BEGIN INSERT INTO log VALUES ('insert'); END;
CREATE TRIGGER changed INSTEAD OF UPDATE ON V BEGIN INSERT INTO log VALUES ('update'); END;
CREATE TRIGGER removed INSTEAD OF DELETE ON "V" BEGIN INSERT INTO log VALUES ('delete'); END;
BEGIN;
INSERT INTO V VALUES (2);
UPDATE v SET a = 3;
DELETE FROM v;
COMMIT;
SELECT * FROM log;

-- @ a common table expression that is correlated within another one
CREATE TABLE t(id INTEGER PRIMARY KEY, a);
INSERT INTO t VALUES (1, 10), (2, 20);
WITH twice AS (SELECT x.a * 2 AS n), doubled AS (SELECT id, (SELECT n FROM twice) AS n FROM t AS x) SELECT * FROM doubled;
WITH RECURSIVE twice AS (SELECT r.n * 2), r(n) AS (SELECT 1 UNION SELECT (SELECT * FROM twice) FROM r WHERE n < 5) SELECT * FROM r;
WITH small AS (SELECT 1 WHERE x.a < 15), chosen AS (SELECT id FROM t AS x WHERE EXISTS (SELECT * FROM small)) DELETE FROM t WHERE id IN chosen;
SELECT * FROM t;

-- @ column names of a statement with a long chain of conditions
CREATE TABLE t(a);
SELECT count(*), max(a,1)+min(a, 2), a IN (1,2) FROM t WHERE a=0 OR a=1 OR a=2 OR a=3 OR a=4 OR a=5 OR a=6 OR a=7 OR a=8 OR a=9 OR a=10 OR a=11 OR a=12 OR a=13 OR a=14 OR a=15 OR a=16 OR a=17 OR a=18 OR a=19 OR a=20 OR a=21 OR a=22 OR a=23 OR a=24 OR a=25 OR a=26 OR a=27 OR a=28 OR a=29 OR a=30 OR a=31 OR a=32 OR a=33 OR a=34 OR a=35 OR a=36 OR a=37 OR a=38 OR a=39 OR a=40 OR a=41 OR a=42 OR a=43 OR a=44 OR a=45 OR a=46 OR a=47 OR a=48 OR a=49 OR a=50 OR a=51 OR a=52 OR a=53 OR a=54 OR a=55 OR a=56 OR a=57 OR a=58 OR a=59 OR a=60 OR a=61 OR a=62 OR a=63 OR a=64 OR a=65 OR a=66 OR a=67 OR a=68 OR a=69 OR a=70 OR a=71 OR a=72 OR a=73 OR a=74 OR a=75 OR a=76 OR a=77 OR a=78 OR a=79 OR a=80 OR a=81 OR a=82 OR a=83 OR a=84 OR a=85 OR a=86 OR a=87 OR a=88 OR a=89 OR a=90 OR a=91 OR a=92 OR a=93 OR a=94 OR a=95 OR a=96 OR a=97 OR a=98 OR a=99 OR a=100 OR a=101 OR a=102 OR a=103 OR a=104 OR a=105 OR a=106 OR a=107 OR a=108 OR a=109 OR a=110 OR a=111 OR a=112 OR a=113 OR a=114 OR a=115 OR a=116 OR a=117 OR a=118 OR a=119;

-- @ INSTEAD OF triggers keep their spelling of the view
CREATE VIEW Totals AS SELECT 1 AS a;
CREATE TRIGGER added INSTEAD OF INSERT ON totals BEGIN SELECT 1; END;
CREATE TRIGGER changed INSTEAD OF UPDATE ON TOTALS BEGIN SELECT 1; END;
SELECT name, tbl_name FROM sqlite_schema;
UPDATE totals SET a = 2;
DROP VIEW totals;
SELECT count(*) FROM sqlite_schema;

-- @ columns of a compound that is sorted with COLLATE
CREATE TABLE t(s TEXT); CREATE TABLE u(i INT);
SELECT s FROM t EXCEPT SELECT i FROM u ORDER BY 1 COLLATE NOCASE;
SELECT s FROM t UNION ALL SELECT i FROM u ORDER BY 1 COLLATE NOCASE;
SELECT (s) COLLATE RTRIM, s+1, s FROM t UNION SELECT i, 1, 1 FROM u ORDER BY 1 COLLATE NOCASE;

-- @ an index is read in two passes for NULLS FIRST
CREATE TABLE t(a); CREATE INDEX t_a ON t(a); INSERT INTO t VALUES (1), (NULL), (3), (2);
SELECT a FROM t ORDER BY 1 DESC NULLS FIRST LIMIT 3;
