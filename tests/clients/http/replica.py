"""The same as replica.mjs, with libSQL's client for Python."""

import json
import sys

import libsql


def report(run):
    try:
        outcome = {"rows": run()}
    except Exception as error:  # noqa: BLE001
        outcome = {"error": str(error)}
    print(json.dumps(outcome), flush=True)


def connect(file, url, token=""):
    opened.append(libsql.connect(file, sync_url=url, auth_token=token, isolation_level=None))
    return []


opened = []
report(lambda: connect(*sys.argv[1:]))
for line in sys.stdin:
    sql = line.strip()
    report(lambda sql=sql: (opened[0].execute(sql).fetchall() if sql else opened[0].sync()) or [])
