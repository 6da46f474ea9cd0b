-- @ the WHEN of a permanent trigger ignores temporary tables
CREATE TABLE main.t(a); CREATE TABLE main.u(a); CREATE TABLE main.log(name); INSERT INTO main.u VALUES (1);
CREATE VIEW main.all_u AS SELECT a FROM u; CREATE VIEW main.v AS SELECT a FROM t;
CREATE TRIGGER main.scalar BEFORE INSERT ON t WHEN (SELECT a FROM u) = 1 BEGIN INSERT INTO log VALUES ('scalar'); END;
CREATE TRIGGER main.listed AFTER INSERT ON t WHEN NEW.a IN u BEGIN INSERT INTO log VALUES ('listed'); END;
CREATE TRIGGER main.viewed AFTER INSERT ON t WHEN EXISTS (SELECT 1 FROM all_u WHERE a = NEW.a) BEGIN INSERT INTO log VALUES ('viewed'); END;
CREATE TRIGGER main.joined AFTER INSERT ON t WHEN EXISTS (SELECT 1 FROM json_each('[1]') JOIN u ON u.a = value) BEGIN INSERT INTO log VALUES ('joined'); END;
CREATE TRIGGER main.recursed AFTER INSERT ON t WHEN (WITH RECURSIVE c(n) AS (SELECT a FROM u UNION ALL SELECT n + 1 FROM c WHERE n < 3) SELECT count(*) FROM c) = 3 BEGIN INSERT INTO log VALUES ('recursed'); END;
CREATE TRIGGER main.instead INSTEAD OF INSERT ON v WHEN NEW.a IN (SELECT a FROM u) BEGIN INSERT INTO log VALUES ('instead'); INSERT INTO t VALUES (NEW.a); END;
CREATE TEMP TABLE u(a); INSERT INTO temp.u VALUES (2);
CREATE TEMP TRIGGER own AFTER INSERT ON main.t WHEN (SELECT a FROM u) = 2 BEGIN INSERT INTO log VALUES ('own'); END;
INSERT INTO main.t VALUES (1); SELECT name FROM main.log ORDER BY 1; DELETE FROM main.log;
DROP TRIGGER own; INSERT INTO main.v VALUES (1); SELECT name FROM main.log ORDER BY 1;
-- @ the WHEN of a temporary trigger follows the temporary table that hides a permanent one
CREATE TABLE main.t(a); CREATE TABLE main.u(a); CREATE TABLE main.log(a); INSERT INTO main.u VALUES (1);
CREATE TEMP TRIGGER own AFTER INSERT ON main.t WHEN NEW.a IN (SELECT a FROM u) BEGIN INSERT INTO log VALUES (NEW.a); END;
CREATE TEMP TABLE u(a); INSERT INTO temp.u VALUES (2); INSERT INTO main.t VALUES (1), (2); SELECT * FROM main.log;
DROP TABLE temp.u; INSERT INTO main.t VALUES (1), (2); SELECT * FROM main.log;
