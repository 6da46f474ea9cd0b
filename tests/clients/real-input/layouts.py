"""Imports SQLite files of every layout, and compares what a cluster then has with what was in them.

    layouts.py FERROLITE SERVERS DIRECTORY

Stock sqlite3 makes the files: every two settings of LAYOUT stand together in at least one of them, and each file has tables and
indexes of every kind. Each is imported. Then the same changes are made to the file and to the cluster, and both are compared
table by table: as the cluster answers, and as sqlite3 reads an exported file, which has to pass its integrity check. Prints a line for each file,
as `run` does.
"""

import csv
import io
import itertools
import os
import sqlite3
import subprocess
import sys

csv.field_size_limit(1 << 30)

LAYOUT = {
    "page_size": [512 << n for n in range(8)],
    "encoding": ["UTF-8", "UTF-16le", "UTF-16be"],
    "auto_vacuum": ["NONE", "FULL", "INCREMENTAL"],
    "reserved": [0, 8, 32],
    "format": [1, 2, 3, 4],
    "journal_mode": ["DELETE", "PERSIST", "WAL"],
}

# The rows of each are compared in the order of these columns.
TABLES = {
    "plain": "id",
    "counted": "id",
    "keyed": '"the c"',
    "whole": "id",
    "worked": "rowid",
    "later": "rowid",
    "long": "rowid",
    "empty": "a",
    "sqlite_sequence": "name",
}

# Texts that UTF-8 and UTF-16 put into different orders, with capitals, blanks at the end, and none at all.
TEXT = "char(65 + x % 26, 200 + x * 7, 57344 + x, 65536 + x) || substr('Ab  ', 1, x % 5)"
NUMBERS = "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n LIMIT {})"
CONTENT = f"""
CREATE TABLE plain(id INTEGER PRIMARY KEY, name TEXT COLLATE NOCASE, n INT, r REAL, b BLOB, UNIQUE (name, n));
CREATE INDEX down ON plain(n DESC, name);
CREATE INDEX part ON plain(r) WHERE n > 3;
CREATE INDEX expression ON plain(upper(name), n + 1);
CREATE INDEX trimmed ON plain(name COLLATE RTRIM DESC);
{NUMBERS.format(400)} INSERT INTO plain
    SELECT x * 3 - 500, {TEXT}, x % 7, x / 4.0, CASE x % 3 WHEN 0 THEN zeroblob(x) WHEN 1 THEN x END FROM n;
CREATE TABLE counted(id INTEGER PRIMARY KEY AUTOINCREMENT, a);
INSERT INTO counted VALUES (5, 'five'), (70000000000, NULL), (9, 9.5);
DELETE FROM counted WHERE id > 9;
CREATE TABLE keyed(a TEXT, "the c" UNIQUE, b INT, d AS (b * 2), PRIMARY KEY (b DESC, a)) WITHOUT ROWID;
{NUMBERS.format(300)} INSERT INTO keyed SELECT {TEXT}, x, x % 10 FROM n;
ALTER TABLE keyed ADD COLUMN e DEFAULT 'since then';
CREATE INDEX keyed_default ON keyed(e, a);
CREATE INDEX keyed_part ON keyed("the c") WHERE b > 5;
CREATE INDEX keyed_expression ON keyed(lower(a), d);
CREATE TABLE whole(id INTEGER PRIMARY KEY, a) WITHOUT ROWID;
INSERT INTO whole VALUES (3, 'c'), (-1, 'a'), (2, NULL);
CREATE TABLE worked(a INT, b AS (a * 2) STORED, c AS (a || 'c'), d TEXT);
{NUMBERS.format(200)} INSERT INTO worked SELECT x, {TEXT} FROM n;
CREATE INDEX stored ON worked(b, d);
CREATE INDEX virtual ON worked(c);
CREATE TABLE later(a);
INSERT INTO later VALUES (1), (2.0), ('3');
ALTER TABLE later ADD COLUMN b TEXT DEFAULT 'since then';
CREATE INDEX later_b ON later(b, a);
CREATE TABLE long(a, b);
{NUMBERS.format(40)} INSERT INTO long SELECT zeroblob(x * x * 60), {TEXT} || hex(zeroblob(x * 53)) FROM n;
CREATE INDEX long_b ON long(b);
CREATE TABLE empty(a, b UNIQUE);
CREATE TABLE gone(a);
{NUMBERS.format(90)} INSERT INTO gone SELECT zeroblob(2000) FROM n;
DROP TABLE gone;
CREATE TABLE seen(what);
CREATE VIEW names AS SELECT name FROM plain WHERE n = 1;
CREATE TRIGGER looks AFTER UPDATE ON plain BEGIN INSERT INTO seen VALUES (new.name); END;
ANALYZE;
"""

CHANGES = [
    "UPDATE plain SET name = name || '!', n = n + 1 WHERE n < 5",
    "DELETE FROM plain WHERE r > 80",
    "INSERT INTO counted(a) VALUES ('next')",
    "UPDATE keyed SET e = a, b = b + 10 WHERE b % 2 = 0",
    "DELETE FROM keyed WHERE \"the c\" IN (7, 8, 9)",
    "INSERT INTO keyed(a, b, \"the c\") VALUES ('new', 3, 1000)",
    "UPDATE whole SET id = id + 10",
    "UPDATE worked SET a = a + 1000 WHERE b > 100",
    "UPDATE later SET b = 'now' WHERE a = 2",
    "DELETE FROM long WHERE length(a) > 50000",
    "INSERT INTO empty VALUES (1, 2)",
]


def layouts():
    """Layouts that have every two settings together somewhere."""
    names = list(LAYOUT)
    missing = {
        ((a, x), (b, y))
        for a, b in itertools.combinations(names, 2)
        for x in LAYOUT[a]
        for y in LAYOUT[b]
    }
    candidates = list(itertools.product(*LAYOUT.values()))
    while missing:
        best = max(candidates, key=lambda it: len(missing.intersection(itertools.combinations(zip(names, it), 2))))
        missing.difference_update(itertools.combinations(zip(names, best), 2))
        yield dict(zip(names, best))


def make(path, layout):
    """Has sqlite3 make a file, and checks that it is of the layout."""
    old = "on" if layout["format"] < 4 else "off"
    script = f""".bail on
.dbconfig legacy_file_format {old}
.filectrl reserve_bytes {layout['reserved']}
PRAGMA synchronous = OFF;
PRAGMA page_size = {layout['page_size']};
PRAGMA encoding = '{layout['encoding']}';
PRAGMA auto_vacuum = {layout['auto_vacuum']};
{CONTENT}
PRAGMA journal_mode = {layout['journal_mode']};
INSERT INTO seen VALUES ('journal');
"""
    made = subprocess.run(["sqlite3", "-batch", path], input=script, text=True, capture_output=True)
    if made.returncode or made.stderr:
        raise RuntimeError(f"sqlite3 cannot make {path}: {made.stderr}")
    with open(path, "r+b") as file:
        header = file.read(100)
        # ALTER TABLE takes an old file to format 3. Those of 1 and 2 differ from it in nothing but that number, where no column was added.
        if layout["format"] < 4:
            file.seek(47)
            file.write(bytes([layout["format"]]))
    page_size = int.from_bytes(header[16:18], "big")
    encoding = ["UTF-8", "UTF-16le", "UTF-16be"][header[59] - 1]
    made = (page_size if page_size > 1 else 65536, encoding, header[20], header[47] == 4)
    assert made == (layout["page_size"], layout["encoding"], layout["reserved"], layout["format"] == 4), made
    vacuum = (any(header[52:56]), any(header[64:68]))
    assert vacuum == (layout["auto_vacuum"] != "NONE", layout["auto_vacuum"] == "INCREMENTAL"), vacuum


def queries(file):
    """One for each table, whose rows have the table's name in front."""
    for table, order in TABLES.items():
        columns = file.execute(f"PRAGMA table_xinfo({table})")
        columns = ", ".join(f'quote("{column[1]}")' for column in columns)
        yield f"SELECT '{table}', {columns} FROM {table} ORDER BY {order}"


def difference(expected, actual):
    """Says where two lists of rows differ."""
    for wanted, found in itertools.zip_longest(expected, actual):
        if wanted != found:
            return f"{str(found)[:300]}, wanted {str(wanted)[:300]}"
    return None


def check(program, servers, path):
    """Imports a file; returns what is wrong."""
    database = "layouts"

    def run(*arguments, **options):
        done = subprocess.run([program, *arguments, "--servers", servers], text=True, capture_output=True, timeout=120, **options)
        # An import reports its lossless conversions. Any other message is a failure.
        expected = ("warning: converted ", "warning: removed the ", "warning: disabled auto_vacuum")
        if done.returncode or not all(line.startswith(expected) for line in done.stderr.splitlines()):
            raise RuntimeError(f"{arguments[0]}: {done.stderr}")
        return done.stdout

    def ask(*statements):
        text = run("shell", "--mode", "csv", "--no-headers", database, input=";\n".join(statements) + ";\n")
        return list(csv.reader(io.StringIO(text, newline="")))

    run("import", path, "--database", database, "--replace")
    said = ask("PRAGMA integrity_check")
    if said != [["ok"]]:
        return f"the cluster's integrity check: {said}"
    exported = f"{path}.exported"
    for when in ("imported", "changed"):
        file = sqlite3.connect(path)
        if when == "changed":
            for change in CHANGES:
                file.execute(change)
            file.commit()
            ask(*CHANGES)
        if os.path.exists(exported):
            os.remove(exported)
        run("export", database, exported)
        copy = sqlite3.connect(exported)
        said = copy.execute("PRAGMA integrity_check").fetchall()
        if said != [("ok",)]:
            return f"{when}: sqlite3's integrity check: {said}"
        asked = list(queries(file))
        expected, kept = ([list(row) for query in asked for row in source.execute(query)] for source in (file, copy))
        for where, rows in (("in the cluster", ask(*asked)), ("exported", kept)):
            found = difference(expected, rows)
            if found:
                return f"{when}, {where}: {found}"
        file.close()
        copy.close()
    return None


def main(program, servers, directory):
    for layout in layouts():
        name = ", ".join(f"{name} {value}" for name, value in layout.items())
        path = os.path.join(directory, f"{'-'.join(map(str, layout.values()))}.db")
        try:
            make(path, layout)
            found = check(program, servers, path)
        except (RuntimeError, sqlite3.Error, subprocess.TimeoutExpired) as error:
            found = str(error)
        print(f"not ok - {name}: {' '.join(found.split())}" if found else f"ok - {name}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
