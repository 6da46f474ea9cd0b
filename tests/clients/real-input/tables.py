"""Imports tables from text files in the forms that spreadsheets and databases write, and compares what a cluster then has.

    tables.py FERROLITE SERVERS DATABASE DIRECTORY

The tables are those of an SQLite file. Each is written in every form, imported into a new table with `.import`, and read again: every value has to
come back as the text that was written. Prints a line for each form, as `run` does.
"""

import csv
import io
import itertools
import os
import sqlite3
import subprocess
import sys

# How each form is encoded and written. Texts are in quotes, as some of them are blanks.
FORMS = {
    "CSV of a database": ("utf-8", {"delimiter": ",", "lineterminator": "\n"}),
    "Excel's CSV UTF-8 in most of Europe": ("utf-8-sig", {"delimiter": ";", "lineterminator": "\r\n"}),
    "Excel's Unicode text": ("utf-16", {"delimiter": "\t", "lineterminator": "\r\n"}),
    "vertical bars": ("utf-8", {"delimiter": "|", "lineterminator": "\r"}),
}


def check(program, servers, source, path, form):
    """Imports all tables in one form; returns what is wrong."""
    encoding, dialect = FORMS[form]
    database = f"tables{list(FORMS).index(form)}"

    def shell(text):
        command = [program, "shell", "--servers", servers, "--mode", "csv", "--no-headers", database]
        done = subprocess.run(command, input=text.encode(), capture_output=True, timeout=120)
        if done.returncode:
            raise RuntimeError(done.stderr.decode())
        return list(csv.reader(io.StringIO(done.stdout.decode(), newline="")))

    tables = source.execute("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'")
    for (table,) in tables.fetchall():
        rows = source.execute(f'SELECT * FROM "{table}"')
        names = [column[0] for column in rows.description]
        rows = rows.fetchall()
        if not rows:
            continue
        with open(path, "w", encoding=encoding, newline="") as file:
            writer = csv.writer(file, quoting=csv.QUOTE_NONNUMERIC, **dialect)
            writer.writerow(names)
            writer.writerows(rows)
        expected = [["" if value is None else str(value) for value in row] for row in rows]
        found = shell(f'.import "{path}" "{table}"\nSELECT * FROM "{table}" ORDER BY rowid;\n')
        for wanted, row in itertools.zip_longest(expected, found):
            if wanted != row:
                return f"{table}: {str(row)[:300]}, wanted {str(wanted)[:300]}"
    return None


def main(program, servers, database, directory):
    source = sqlite3.connect(database)
    for form in FORMS:
        try:
            found = check(program, servers, source, os.path.join(directory, "table.txt"), form)
        except (RuntimeError, subprocess.TimeoutExpired) as error:
            found = str(error)
        print(f"not ok - {form}: {' '.join(found.split())}" if found else f"ok - {form}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
