"""The database of a forum, for the statements beside this file: 20,000 people, 200,000 posts and 400,000 comments."""

import contextlib
import json
import random
import sqlite3

TABLES = """
    CREATE TABLE person(id INTEGER PRIMARY KEY, email TEXT NOT NULL UNIQUE, name TEXT COLLATE NOCASE, team INT, active INT, settings TEXT);
    CREATE TABLE post(
        id INTEGER PRIMARY KEY, uuid TEXT UNIQUE, author INT REFERENCES person, state TEXT, made INT, score REAL, title TEXT, removed INT);
    CREATE TABLE comment(id INTEGER PRIMARY KEY, post INT REFERENCES post, author INT REFERENCES person, parent INT, made INT, body TEXT);
    CREATE TABLE tag(id INTEGER PRIMARY KEY, name TEXT UNIQUE);
    CREATE TABLE post_tag(post INT, tag INT, PRIMARY KEY(post, tag)) WITHOUT ROWID;
    CREATE TABLE reading(sensor INT, at INT, value REAL, PRIMARY KEY(sensor, at)) WITHOUT ROWID;
    CREATE TABLE task(tenant INT, id INT, state TEXT, made INT, PRIMARY KEY(tenant, id)) WITHOUT ROWID;
"""
INDEXES = """
    CREATE INDEX person_name ON person(name);
    CREATE INDEX person_team ON person(team);
    CREATE INDEX person_lower ON person(lower(email));
    CREATE INDEX person_level ON person(settings ->> 'level');
    CREATE INDEX post_author ON post(author, made);
    CREATE INDEX post_made ON post(made);
    CREATE INDEX post_queued ON post(made) WHERE state = 'queued';
    CREATE INDEX post_state ON post(state, score);
    CREATE INDEX post_removed ON post(removed);
    CREATE INDEX comment_post ON comment(post);
    CREATE INDEX comment_author ON comment(author);
    CREATE INDEX comment_parent ON comment(parent);
    CREATE INDEX post_tag_tag ON post_tag(tag);
    CREATE INDEX task_waiting ON task(tenant, made) WHERE state = 'new';
"""
START = 1_700_000_000


def create(path):
    rng = random.Random(7)
    words = ["".join(rng.choices("abcdefghijklmnop", k=rng.randint(3, 9))) for _ in range(5000)]

    def person(i):
        head = i, f"P{i}@example.org", rng.choice(words).title(), rng.randrange(200), rng.random() < 0.9
        return *head, json.dumps({"theme": rng.choice(words[:50]), "level": rng.randrange(1000)})

    def post(i):
        head = i, f"{rng.getrandbits(128):032x}", rng.randint(1, 20_000)
        state = "queued" if rng.random() < 0.001 else rng.choice(["open", "closed"])
        return *head, state, START + i * 60, rng.random(), " ".join(rng.choices(words, k=5)), i if rng.random() < 0.05 else None

    def comment(i):
        return i, rng.randint(1, 200_000), rng.randint(1, 20_000), i // 3 or None, START + i * 30, " ".join(rng.choices(words, k=8))

    with contextlib.closing(sqlite3.connect(path)) as database:
        database.executescript(TABLES)
        for table, columns, rows in (
            ("person", 6, map(person, range(1, 20_001))),
            ("post", 8, map(post, range(1, 200_001))),
            ("comment", 6, map(comment, range(1, 400_001))),
            ("tag", 2, ((i, f"tag{i}") for i in range(1, 1001))),
            ("post_tag", 2, ((i // 2 + 1, rng.randint(1, 1000)) for i in range(399_998))),
            ("reading", 3, ((sensor, at, rng.random()) for at in range(4000) for sensor in range(50))),
            ("task", 4, ((i % 3, i, "done" if i % 200 else "new", i) for i in range(20_000))),
        ):
            database.executemany(f"INSERT OR IGNORE INTO {table} VALUES ({', '.join('?' * columns)})", rows)
        database.executescript(INDEXES)
