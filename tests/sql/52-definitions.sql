-- @ the text is kept from the name on
CREATE TABLE t(a); CREATE TABLE IF NOT EXISTS T(b); CREATE TABLE "Abc" (a, b) ; create   table  if  not  exists main . [x y] ( a  int , b /* c */ text -- end
 ) ; CREATE UNIQUE  INDEX IF NOT EXISTS "I 1" ON abc ( b , A ) ; CREATE VIEW "My View" ("X", y) AS
 SELECT a , b FROM "ABC"  ; CREATE TRIGGER IF NOT EXISTS main.Tr AFTER INSERT ON abc BEGIN  SELECT 1 ; END ;
SELECT type, name, tbl_name, sql FROM sqlite_schema; DROP TABLE abc; DROP TABLE IF EXISTS nothing; DROP TABLE "X Y"; DROP VIEW "my VIEW"; SELECT name FROM sqlite_schema;
-- @ every alter table keeps what it has no reason to change
CREATE TABLE "Item"(Id INTEGER PRIMARY KEY AUTOINCREMENT, name  VARCHAR(20) CONSTRAINT Once UNIQUE, "Order" INT, CONSTRAINT Positive CHECK ("Order" >= 0));
CREATE INDEX "I 1" ON item("Order" DESC, name COLLATE nocase) WHERE "Order"  > 0; CREATE VIEW V("X", y) AS SELECT Id, "Order" FROM Item WHERE name > 'a'; CREATE TRIGGER Tr AFTER UPDATE OF "Order", name ON ITEM BEGIN UPDATE item SET "Order" = new.Id WHERE Id = old.id; INSERT INTO Item(name) SELECT y || 'x' FROM V; END;
ALTER TABLE item RENAME COLUMN "order" TO Position; SELECT name, tbl_name, sql FROM sqlite_schema;
ALTER TABLE item RENAME TO Items; SELECT name, tbl_name, sql FROM sqlite_schema;
ALTER TABLE Items RENAME COLUMN Position TO "order"; SELECT name, sql FROM sqlite_schema;
ALTER TABLE items ADD COLUMN Extra DECIMAL (8, 2) DEFAULT 'x' NOT NULL ; SELECT sql FROM sqlite_schema WHERE name = 'Items'; ALTER TABLE items DROP extra; ALTER TABLE items ADD more TEXT COLLATE NOCASE CHECK (more <> "y"); ALTER TABLE items RENAME more TO less; ALTER TABLE items RENAME less TO "LESS"; SELECT name, sql FROM sqlite_schema; PRAGMA table_info(items);
ALTER TABLE items RENAME TO ITEMS;
ALTER TABLE items RENAME "order" TO name;
-- @ children follow their parent's name
CREATE TABLE p(id INTEGER PRIMARY KEY, "Code" TEXT UNIQUE); CREATE TABLE c(x REFERENCES P("Code"), y INT REFERENCES p ON DELETE CASCADE, FOREIGN KEY (x, y) REFERENCES "p"(Code, id)); ALTER TABLE p RENAME TO parent; ALTER TABLE parent RENAME COLUMN code TO "Key"; ALTER TABLE c RENAME COLUMN y TO z; ALTER TABLE c RENAME TO Child; ALTER TABLE child ADD COLUMN w REFERENCES PARENT(id); SELECT sql FROM sqlite_schema; ALTER TABLE child DROP COLUMN w; SELECT sql FROM sqlite_schema;
ALTER TABLE child DROP COLUMN z;
-- @ not null behind a foreign key
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(a INT REFERENCES p NOT NULL, b REFERENCES p(id) ON DELETE SET NULL ON UPDATE CASCADE NOT NULL UNIQUE); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1); ALTER TABLE p ADD x REFERENCES p NOT NULL DEFAULT 1; PRAGMA foreign_key_list(c); PRAGMA table_info(c); INSERT INTO c VALUES (1, NULL);
-- @ without rowid, and a parent in the key
CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(a INT REFERENCES p ON DELETE CASCADE, b CONSTRAINT up REFERENCES p, PRIMARY KEY (a, b)) WITHOUT ROWID; INSERT INTO p VALUES (1), (2); INSERT INTO c VALUES (1, 2), (1, 1); SELECT * FROM c; PRAGMA table_info(c); INSERT INTO c(a) VALUES (1);
-- @ a table is made anew under another name, as Django does it
CREATE TABLE "book" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "title" varchar(100) NOT NULL); CREATE INDEX "book_title_idx" ON "book" ("title"); CREATE TABLE "Loan" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "book_id" integer NOT NULL REFERENCES "book" ("id") DEFERRABLE INITIALLY DEFERRED); INSERT INTO book(title) VALUES ('a'), ('b'); INSERT INTO "Loan"(book_id) VALUES (2);
PRAGMA foreign_keys = OFF; BEGIN; CREATE TABLE "new__book" ("id" integer NOT NULL PRIMARY KEY AUTOINCREMENT, "title" varchar(100) NOT NULL, "pages" integer NULL); INSERT INTO "new__book" ("id", "title", "pages") SELECT "id", "title", NULL FROM "book"; DROP TABLE "book"; ALTER TABLE "new__book" RENAME TO "book"; CREATE INDEX "book_title_idx" ON "book" ("title"); COMMIT; PRAGMA foreign_keys = ON; PRAGMA foreign_key_check;
SELECT name, tbl_name, sql FROM sqlite_schema; SELECT * FROM sqlite_sequence ORDER BY name; INSERT INTO book(title) VALUES ('c'); SELECT max(id) FROM book;
-- @ definitions in a transaction, and back to a savepoint
BEGIN; CREATE TABLE A(b); SAVEPOINT s; CREATE TABLE C(d); ALTER TABLE A ADD COLUMN e; ALTER TABLE a RENAME TO AA; CREATE VIEW v AS SELECT * FROM aa; ROLLBACK TO s; CREATE INDEX I ON a(b); RELEASE s; COMMIT; SELECT name, tbl_name, sql FROM sqlite_schema; BEGIN; DROP TABLE a; CREATE TABLE z(y); ROLLBACK; ALTER TABLE a RENAME b TO bb; SELECT name, tbl_name, sql FROM sqlite_schema; INSERT INTO a(bb) VALUES (1);
-- @ a definition that fails leaves the transaction as it was
CREATE TABLE T(a, b); INSERT INTO T VALUES (1, 1), (1, 2); BEGIN; CREATE TABLE "U"(a); SELECT name, sql FROM sqlite_schema;
CREATE UNIQUE INDEX "I" ON t(a);
ALTER TABLE t ADD COLUMN a;
ALTER TABLE u RENAME TO T;
CREATE TABLE u(b);
COMMIT; SELECT name, sql FROM sqlite_schema;
-- @ what views and defaults are called
CREATE TABLE t(a BLOB DEFAULT x'c0ffee', b DEFAULT (1 + 2), c DEFAULT -2); PRAGMA table_info(t); CREATE VIEW v AS SELECT count(*), max(a)  FROM t; SELECT * FROM v;
-- @ a table takes the place of another, with legacy_alter_table
CREATE TABLE t(a, CHECK (a > 0)); CREATE TABLE log(a); CREATE TABLE child(t REFERENCES t(a)); CREATE INDEX i ON t(a); CREATE VIEW v AS SELECT a FROM t; CREATE TRIGGER g AFTER INSERT ON log BEGIN INSERT INTO t(a) VALUES (new.a); END;
PRAGMA foreign_keys = OFF; PRAGMA legacy_alter_table = ON; ALTER TABLE t RENAME TO old; SELECT sql FROM sqlite_schema; CREATE TABLE new(a UNIQUE, b DEFAULT 2); INSERT INTO new(a) SELECT a FROM old; DROP TABLE old; ALTER TABLE new RENAME TO t; INSERT INTO log VALUES (7); SELECT * FROM t; SELECT * FROM v; SELECT sql FROM sqlite_schema;
-- @ tables of queries
CREATE TABLE T(a, b INT, c VARCHAR(9)); CREATE TABLE k AS SELECT a, b AS "B b" FROM T; CREATE TABLE LongerName AS SELECT a AS first_column, b AS second_column, c AS third_column, 1 FROM T; SELECT sql FROM sqlite_schema; ALTER TABLE k ADD COLUMN c; ALTER TABLE k DROP COLUMN a; ALTER TABLE longername RENAME TO "L n"; SELECT name, sql FROM sqlite_schema;
