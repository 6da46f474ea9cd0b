"""The worker for pyrqlite. Its messages are described in src/protocol.rs."""

import json
import logging
import sys
import threading

import pyrqlite.dbapi2 as rqlite

ADDRESSES = sys.argv[1:]
# The open connections to each node that no request is using.
idle = [[] for _ in ADDRESSES]
output = threading.Lock()


def run(request):
    node, statements = request["node"], request["statements"]
    host, port = ADDRESSES[node].rsplit(":", 1)
    try:
        connection = idle[node].pop()
    except IndexError:
        connection = rqlite.connect(host=host, port=int(port))
    try:
        level = "linearizable" if request["method"] == "follower-read" else None
        cursor = connection.cursor().execute("; ".join(one["sql"] for one in statements), consistency=level)
        connection.commit()
        return [str(row[0]) for row in cursor.fetchall()] if statements[0]["kind"] == "read" else []
    finally:
        idle[node].append(connection)


def classify(error):
    # A statement's error is raised as JSON. Of any other response, pyrqlite reveals only the status.
    message = str(error)
    is_sql_error = isinstance(error, rqlite.Error) and message.startswith("{")
    return "failed" if is_sql_error and "leadership lost" not in message and "unknown" not in message else "unknown"


def serve(request):
    try:
        report = {"outcome": "ok", "values": run(request)}
    except Exception as error:  # noqa: BLE001  # Every exception is a report.
        report = {"outcome": classify(error), "error": repr(error)}
    with output:
        print(json.dumps({"id": request["id"], **report}), flush=True)


logging.disable()
for line in sys.stdin:
    threading.Thread(target=serve, args=(json.loads(line),), daemon=True).start()
