"""Schemas with indexes, and generators of statements and queries for them."""

WORDS = ["run", "running", "runner", "café", "Cafe", "bridge", "bridges", "東京", "Straße", "old", "mill", *(f"w{n}" for n in range(200))]


class Documents:
    """Changes to a table `doc(id, title, body)`, whose triggers maintain full-text indexes."""

    def __init__(self, rng):
        self.rng = rng

    def word(self):
        return WORDS[int(len(WORDS) ** self.rng.random()) - 1]

    def text(self, most):
        return "".join(self.word() + self.rng.choice([" ", " ", ", ", ". "]) for _ in range(self.rng.randint(0, most)))

    def change(self):
        rng = self.rng
        rows = ", ".join(f"({rng.randint(-50, 3000)}, '{self.text(4)}', '{self.text(40)}')" for _ in range(rng.randint(1, 30)))
        return rng.choice([
            f"INSERT INTO doc VALUES {rows}",
            f"INSERT OR {rng.choice(['IGNORE', 'FAIL'])} INTO doc VALUES {rows}",
            f"INSERT INTO doc VALUES {rows} ON CONFLICT (id) DO UPDATE SET body = excluded.body",
            f"UPDATE doc SET title = '{self.text(4)}' WHERE id % 23 = {rng.randrange(23)}",
            f"DELETE FROM doc WHERE id % 5 = 0 AND id IN (SELECT rowid FROM doc_fts WHERE title MATCH '{self.word()}')",
            rng.choice(self.commands),
        ])

    def match(self):
        a, b = self.word(), self.word()
        return self.rng.choice([a, f"{a} {b}", f"{a} OR {b}", f"{a} NOT {b}", f'"{a} {b}"', f"{a[:2]}*", f"title:{a}"])


class SqliteUtils(Documents):
    """The table, index, triggers and search query that sqlite-utils generates."""

    checks = ("INSERT INTO doc_fts(doc_fts, rank) VALUES ('integrity-check', 1)",)
    commands = (*checks, "INSERT INTO doc_fts(doc_fts) VALUES ('rebuild')", "INSERT INTO doc_fts(doc_fts) VALUES ('optimize')")

    def create(self, connection):
        import sqlite_utils

        table = sqlite_utils.Database(connection, recursive_triggers=False)["doc"]
        table.create({"id": int, "title": str, "body": str}, pk="id")
        table.enable_fts(["title", "body"], create_triggers=True, tokenize="porter")
        self.search = table.search_sql(limit=20, include_rank=True)

    def queries(self):
        return [
            *(self.search.replace(":query", f"'{self.match()}'") for _ in range(4)),
            "SELECT name FROM sqlite_master WHERE rootpage = 0 AND sql LIKE '%VIRTUAL TABLE%USING FTS%content=_doc_%'",
        ]


class Indexes(Documents):
    """Full-text indexes with their own content and without content, in FTS5 and FTS4."""

    checks = tuple(f"INSERT INTO {it}({it}) VALUES ('integrity-check')" for it in ["doc_fts", "parts", "four"])
    commands = (
        *checks,
        "INSERT INTO doc_fts(doc_fts, rank) VALUES ('pgsz', 100)",
        "INSERT INTO doc_fts(doc_fts, rank) VALUES ('merge', -3)",
        "INSERT INTO parts(parts) VALUES ('optimize')",
        "INSERT INTO four(four) VALUES ('merge=3,2')",
    )

    def create(self, connection):
        connection.executescript("""
            CREATE TABLE doc(id INTEGER PRIMARY KEY, title, body);
            create virtual table doc_fts using FTS5(title, 'body', prefix='2 3', tokenize="unicode61 remove_diacritics 2 tokenchars '-'");
            CREATE VIRTUAL TABLE parts USING fts5(title, content='', tokenize=trigram);
            CREATE VIRTUAL TABLE four USING fts4(title, body, tokenize=porter);
            CREATE VIRTUAL TABLE terms USING fts5vocab(doc_fts, col);
            CREATE TRIGGER inserted AFTER INSERT ON doc BEGIN
                INSERT INTO doc_fts(rowid, title, body) VALUES (new.id, new.title, new.body);
                INSERT INTO parts(rowid, title) VALUES (new.id, new.title);
                INSERT INTO four(docid, title, body) SELECT * FROM doc WHERE id = new.id;
            END;
            CREATE TRIGGER updated AFTER UPDATE ON doc BEGIN
                UPDATE doc_fts SET title = new.title, body = new.body WHERE rowid = old.id;
                INSERT INTO parts(parts, rowid, title) VALUES ('delete', old.id, old.title), (NULL, new.id, new.title);
                UPDATE four SET (title, body) = (new.title, new.body) WHERE docid = old.id;
            END;
            CREATE TRIGGER deleted BEFORE DELETE ON doc BEGIN
                DELETE FROM doc_fts WHERE rowid = old.id;
                INSERT INTO parts(parts, rowid, title) VALUES ('delete', old.id, old.title);
                DELETE FROM four WHERE docid = old.id;
            END;
        """)

    def queries(self):
        return [
            f"SELECT rowid, rank, snippet(doc_fts, 1, '[', ']', '…', 6) FROM doc_fts('{self.match()}') ORDER BY rank, rowid LIMIT 30",
            f"SELECT rowid, highlight(doc_fts, 0, '[', ']') FROM doc_fts WHERE doc_fts MATCH '{self.match()}' ORDER BY rowid DESC",
            f"SELECT doc.title, bm25(parts) FROM doc JOIN parts ON parts.rowid = id WHERE parts MATCH '{self.word()[:4]}' ORDER BY id",
            f"SELECT docid, offsets(four), snippet(four), hex(matchinfo(four, 'pcnalx')) FROM four WHERE four MATCH '{self.match()}' ORDER BY 1",
            "SELECT * FROM terms",
        ]


class GeoPackage:
    """A feature table whose R*Tree is maintained as in a GeoPackage. JSON functions take the place of ST_MinX and its siblings."""

    checks = ("SELECT rtreecheck('rtree_road_geom')",)

    def __init__(self, rng):
        self.rng = rng

    def create(self, connection):
        index = 'INSERT OR REPLACE INTO "rtree_road_geom" VALUES (NEW."fid", ' + ", ".join(f'NEW."geom" ->> {n}' for n in range(4)) + ");"
        remove = 'DELETE FROM "rtree_road_geom" WHERE id'
        connection.executescript(f"""
            CREATE TABLE "road" ("fid" INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, "geom" LINESTRING);
            CREATE VIRTUAL TABLE "rtree_road_geom" USING rtree(id, minx, maxx, miny, maxy);
            CREATE TRIGGER added AFTER INSERT ON "road" WHEN NEW."geom" NOT NULL BEGIN {index} END;
            CREATE TRIGGER moved AFTER UPDATE OF "geom" ON "road" WHEN OLD."fid" = NEW."fid" AND NEW."geom" NOTNULL BEGIN {index} END;
            CREATE TRIGGER renumbered AFTER UPDATE ON "road" WHEN OLD."fid" != NEW."fid" AND NEW."geom" NOTNULL BEGIN {remove} = OLD."fid"; {index} END;
            CREATE TRIGGER emptied AFTER UPDATE ON "road" WHEN NEW."geom" ISNULL BEGIN {remove} IN (OLD."fid", NEW."fid"); END;
            CREATE TRIGGER removed AFTER DELETE ON "road" WHEN OLD."geom" NOT NULL BEGIN {remove} = OLD."fid"; END;
        """)

    def box(self, size):
        x, y = self.rng.randint(-720, 720) / 4, self.rng.randint(-360, 360) / 4
        return [x, x + self.rng.randint(0, size), y, y + self.rng.randint(0, size)]

    def window(self, size):
        return "maxx >= {} AND minx <= {} AND maxy >= {} AND miny <= {}".format(*self.box(size))

    def change(self):
        rng = self.rng
        insert = "INSERT INTO road(geom) VALUES " + ", ".join(f"('{self.box(5)}')" for _ in range(rng.randint(1, 200)))
        some = f"WHERE fid % 47 = {rng.randrange(47)}"
        return rng.choice([
            insert,
            insert,
            insert + ", ('[2, 1, 0, 0]')",
            f"UPDATE road SET geom = {rng.choice(['NULL', repr(str(self.box(5)))])} {some}",
            f"UPDATE road SET fid = -fid {some} AND fid > 0",
            f"DELETE FROM road WHERE fid IN (SELECT id FROM rtree_road_geom WHERE {self.window(100)})",
        ])

    def queries(self):
        return [
            f"SELECT road.* FROM road JOIN rtree_road_geom ON fid = id WHERE {self.window(80)} ORDER BY fid",
            "SELECT count(*), min(minx), max(maxy) FROM rtree_road_geom",
            "SELECT count(*) FROM rtree_road_geom a, rtree_road_geom b WHERE b.minx BETWEEN a.minx AND a.maxx AND b.miny BETWEEN a.miny AND a.maxy",
            *self.checks,
        ]


ALL = (SqliteUtils, Indexes, GeoPackage)
