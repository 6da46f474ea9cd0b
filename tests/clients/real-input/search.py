"""Files and dumps with full-text and R*Tree tables move from SQLite to a cluster and back, by every route.

    search.py PROGRAM SERVERS DIRECTORY

After each move, both sides make the same changes and must give the same answers. Prints a line per check.
"""

import contextlib
import http.client
import pathlib
import sqlite3
import subprocess
import sys

PROGRAM, SERVERS, DIRECTORY = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])

SCHEMA = """
CREATE TABLE [text](id INTEGER PRIMARY KEY, body TEXT);
create virtual table HOUSING using FTS5(body, 'a note' UNINDEXED, -- the owner's note
    tokenize = "unicode61 tokenchars '-'", prefix = 2);
CREATE VIRTUAL TABLE [text fts] USING FTS5 ([body], content=[text]);
CREATE VIRTUAL TABLE bare USING fts5(body, content='');
CREATE VIRTUAL TABLE terms USING fts5vocab(bare, 'row');
CREATE VIRTUAL TABLE three USING fts3;
CREATE VIRTUAL TABLE four USING "fts4"(content="text", tokenize=porter);
CREATE VIRTUAL TABLE box USING rtree(id, x0, x1, +label);
CREATE VIEW [all cups] AS SELECT rowid [the id] FROM housing WHERE housing MATCH 'cup';
CREATE TRIGGER [text_ai] AFTER INSERT ON [text] BEGIN
    INSERT INTO housing(rowid, body) VALUES (new.id, new.[body]);
    INSERT INTO [text fts] (rowid, [body]) VALUES (new.id, new.[body]);
    INSERT INTO bare(rowid, body) VALUES (new.id, new.body);
    INSERT INTO three(docid, content) VALUES (new.id, new.body);
    INSERT INTO four(docid, id, body) VALUES (new.id, new.id, new.body);
    INSERT INTO box VALUES (new.id, new.id, new.id + 5, new.body);
END;
"""
CHANGES = """
WITH RECURSIVE n(i) AS (SELECT ifnull(max(id), 0) + 3 FROM text UNION ALL SELECT i + 3 FROM n LIMIT 60)
INSERT INTO text SELECT i, 'café-' || (i % 7) || iif(i % 4, ' cups', ' cup of tea') FROM n;
DELETE FROM housing WHERE rowid % 5 = 0;
DELETE FROM box WHERE id % 5 = 0;
"""
QUERIES = """
SELECT * FROM [all cups];
SELECT rowid, body FROM housing('"cafe-3"');
SELECT rowid, body, CAST(rank * 1e6 AS INT) FROM [text fts]('tea') ORDER BY rowid;
SELECT rowid FROM bare('cafe 2');
SELECT * FROM terms;
SELECT docid, * FROM three WHERE three MATCH 'tea';
SELECT docid, * FROM four WHERE four MATCH 'cup 5';
SELECT id, label FROM box WHERE x1 > 100 ORDER BY id;
INSERT INTO housing(housing) VALUES ('integrity-check');
INSERT INTO [text fts]([text fts], rank) VALUES ('integrity-check', 1);
INSERT INTO three(three) VALUES ('integrity-check');
INSERT INTO four(four) VALUES ('integrity-check');
SELECT rtreecheck('box');
PRAGMA integrity_check;
"""


def run(*command, script=""):
    ran = subprocess.run(command, input=script, capture_output=True, encoding="utf-8", timeout=120, check=False)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


def stock(file, script):
    return run("sqlite3", "-batch", "-bail", file, script=script)


def shell(database, script):
    return run(PROGRAM, "shell", "--servers", SERVERS, database, script=script)


def post(database, path, body):
    with contextlib.closing(http.client.HTTPConnection(SERVERS.split(",")[0], timeout=120)) as connection:
        connection.request("POST", path, body, {"X-Namespace": database})
        response = connection.getresponse()
        answer = response.read().decode()
        assert response.status == 200 and "error" not in answer, answer


def dump_by_name(file, registers):
    """A dump with the rows of every table, like rqlite's. Python's iterdump also `registers` virtual tables."""
    lines = ["BEGIN TRANSACTION"] + ["PRAGMA writable_schema=ON"] * registers
    with contextlib.closing(sqlite3.connect(file)) as database:
        objects = "SELECT type, name, sql, quote(sql) FROM sqlite_master WHERE sql NOT NULL ORDER BY type, name"
        for kind, name, sql, quoted in database.execute(objects):
            row = f"INSERT INTO sqlite_master(type,name,tbl_name,rootpage,sql)VALUES('table','{name}','{name}',0,{quoted})"
            lines.append(row if registers and sql.startswith("CREATE VIRTUAL") else sql)
            if kind == "table":
                columns = database.execute("SELECT name FROM pragma_table_info(?)", [name])
                values = "||','||".join(f'quote("{column}")' for (column,) in columns)
                lines += [f'INSERT INTO "{name}" VALUES({it})' for (it,) in database.execute(f'SELECT {values} FROM "{name}"')]
    return ";\n".join([*lines, "COMMIT", ""])


def by_import(file, database):
    run(PROGRAM, "import", file, "--database", database, "--servers", SERVERS)


def by_own_dump(file, database):
    by_import(file, f"{database}-source")
    shell(database, shell(f"{database}-source", ".dump"))


# rqlite's dump creates `four` before its content table, so that table must name its columns.
EXPLICIT = SCHEMA.replace('(content="text"', '(id, body, content="text"')
ROUTES = {
    "import": (SCHEMA, by_import),
    "boot": (f"PRAGMA page_size = 512; {SCHEMA}", lambda file, to: post(to, "/boot", file.read_bytes())),
    "load": (f"PRAGMA page_size = 65536; PRAGMA encoding = 'UTF-16be'; {SCHEMA}", lambda file, to: post(to, "/db/load", file.read_bytes())),
    "dump": (SCHEMA, lambda file, to: shell(to, stock(file, ".dump"))),
    "vacuumed-dump": (f"{SCHEMA} VACUUM;", lambda file, to: post(to, "/db/load", stock(file, ".dump").encode())),
    "python-dump": (SCHEMA, lambda file, to: shell(to, dump_by_name(file, True))),
    "rqlite-dump": (EXPLICIT, lambda file, to: post(to, "/db/load", dump_by_name(file, False).encode())),
    "own-dump": (SCHEMA, by_own_dump),
}


def check(database, schema, move):
    original, exported, dumped = (DIRECTORY / f"{database}.{kind}" for kind in ["db", "exported", "dumped"])
    stock(original, schema + CHANGES)
    move(original, database)
    script = QUERIES + CHANGES + QUERIES
    assert shell(database, script) == stock(original, script), "the cluster's answers differ"
    run(PROGRAM, "export", database, exported, "--servers", SERVERS)
    stock(dumped, shell(database, ".dump"))
    expected = stock(original, script)
    for file in exported, dumped:
        assert stock(file, script) == expected, f"the answers of {file.name} differ"


DIRECTORY.mkdir(parents=True, exist_ok=True)
for route, (schema, move) in ROUTES.items():
    try:
        check(f"search-{route}", schema, move)
        print(f"ok - search tables by {route}")
    except AssertionError as error:
        print(f"not ok - search tables by {route}:", *str(error).split()[:60])
