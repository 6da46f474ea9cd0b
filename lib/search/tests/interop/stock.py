"""Runs SQL in stock SQLite for `stock.rs`. The argument is `apsw` or `sqlite3`.

A request is a line of values: the statement and its parameters. The response is a line of values for each row, and then `.`, or `!`
with an error message. A value is a letter for its type, followed by a number or by hexadecimal bytes.
"""

import importlib
import sys

DECODERS = {"n": lambda _: None, "i": int, "r": float, "t": lambda it: bytes.fromhex(it).decode(), "b": bytes.fromhex}


def encode(value):
    if isinstance(value, str):
        return "t" + value.encode().hex()
    if isinstance(value, bytes):
        return "b" + value.hex()
    return "n" if value is None else ("i" if isinstance(value, int) else "r") + repr(value)


module = importlib.import_module(sys.argv[1])
database = module.Connection(":memory:") if sys.argv[1] == "apsw" else module.connect(":memory:", isolation_level=None)
for line in sys.stdin:
    sql, *parameters = (DECODERS[word[0]](word[1:]) for word in line.split())
    try:
        for row in database.execute(sql, parameters):
            print(*map(encode, row))
        print(".", flush=True)
    except (module.Error, UnicodeDecodeError) as error:
        print("!" + encode(str(error)), flush=True)
