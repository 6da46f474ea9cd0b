"""Tokenizes the standard input in SQLite for `tokenizers.rs`. The arguments are `fts3` or `fts5` and the tokenizer's words.

Prints a line with each token, followed by its byte range if SQLite can report that.
"""

import sys

import apsw

module, *words = sys.argv[1:]
text = sys.stdin.buffer.read()
database = apsw.Connection(":memory:")
quoted = [f"'{word}'" for word in words]
if module == "fts3":
    database.execute(f"CREATE VIRTUAL TABLE t USING fts3tokenize({','.join(quoted)})")
    rows = database.execute("SELECT CAST(token AS BLOB), start, end FROM t WHERE input = ?", [text])
    lines = (b"%b %d..%d\n" % row for row in rows)
elif text.decode(errors="ignore").encode() == text:
    tokens = database.fts5_tokenizer(words[0], words[1:])(text, apsw.FTS5_TOKENIZE_DOCUMENT, None)
    lines = (f"{token} {start}..{end}\n".encode() for start, end, token in tokens)
else:
    # apsw rejects invalid UTF-8, so the tokens come from an index.
    database.execute(f'CREATE VIRTUAL TABLE t USING fts5(x, tokenize="{" ".join(quoted)}")')
    database.execute("CREATE VIRTUAL TABLE v USING fts5vocab(t, instance); INSERT INTO t VALUES (?)", [text])
    lines = (b"%b\n" % row for row in database.execute("SELECT CAST(term AS BLOB) FROM v ORDER BY offset"))
sys.stdout.buffer.write(b"".join(lines))
