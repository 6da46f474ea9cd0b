"""The database of a shop with several stores, as an ORM would define it: 10,000 customers, 50,000 orders and 125,000 order lines."""

import contextlib
import json
import pathlib
import random
import sqlite3
import time

TABLES = """
    CREATE TABLE stores(id INTEGER PRIMARY KEY, name TEXT NOT NULL, country TEXT NOT NULL);
    CREATE TABLE categories(id INTEGER PRIMARY KEY, parent_id INTEGER REFERENCES categories, name TEXT NOT NULL);
    CREATE TABLE products(id INTEGER PRIMARY KEY, category_id INTEGER NOT NULL REFERENCES categories, sku TEXT NOT NULL UNIQUE,
        name TEXT NOT NULL, price REAL NOT NULL, active BOOLEAN NOT NULL, attributes TEXT);
    CREATE TABLE customers(id TEXT PRIMARY KEY, store_id INTEGER NOT NULL REFERENCES stores, email TEXT NOT NULL, name TEXT, city TEXT,
        created_at TEXT NOT NULL, deleted_at TEXT, UNIQUE(store_id, email));
    CREATE TABLE orders(id INTEGER PRIMARY KEY, store_id INTEGER NOT NULL REFERENCES stores, customer_id TEXT NOT NULL REFERENCES customers,
        status TEXT NOT NULL, total REAL NOT NULL, coupon TEXT, created_at TEXT NOT NULL, shipped_at TEXT);
    CREATE TABLE order_lines(id INTEGER PRIMARY KEY, order_id INTEGER NOT NULL REFERENCES orders, product_id INTEGER NOT NULL REFERENCES products,
        quantity INTEGER NOT NULL, price REAL NOT NULL);
    CREATE TABLE stock(store_id INTEGER, product_id INTEGER, quantity INTEGER NOT NULL, PRIMARY KEY(store_id, product_id));
    CREATE TABLE events(id INTEGER PRIMARY KEY, subject_type TEXT NOT NULL, subject_id INTEGER NOT NULL, action TEXT NOT NULL, at INTEGER NOT NULL);
    CREATE TABLE coupons(code TEXT, percent INTEGER);
    CREATE VIEW open_orders AS SELECT o.*, c.name, c.email FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.status IN ('new', 'paid');
    CREATE VIEW customer_totals AS SELECT customer_id, count(*) AS orders, sum(total) AS spent FROM orders GROUP BY customer_id;
"""
INDEXES = """
    CREATE INDEX categories_parent ON categories(parent_id);
    CREATE INDEX products_category ON products(category_id);
    CREATE INDEX products_price ON products(price);
    CREATE INDEX customers_deleted ON customers(deleted_at);
    CREATE INDEX customers_name ON customers(name COLLATE NOCASE);
    CREATE INDEX orders_store ON orders(store_id, created_at);
    CREATE INDEX orders_customer ON orders(customer_id);
    CREATE INDEX orders_status ON orders(status);
    CREATE INDEX orders_created ON orders(created_at);
    CREATE INDEX orders_unshipped ON orders(store_id) WHERE shipped_at IS NULL;
    CREATE INDEX order_lines_order ON order_lines(order_id);
    CREATE INDEX order_lines_product ON order_lines(product_id);
    CREATE INDEX events_subject ON events(subject_type, subject_id, at);
"""
START = 1_704_067_200
ORDERS = 50_000


def date(seconds: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(START + seconds))


def create(path: pathlib.Path) -> None:
    rng = random.Random(11)
    words = ["".join(rng.choices("abcdefghijklmnop", k=rng.randint(4, 8))) for _ in range(2000)]

    def product(i: int) -> tuple[object, ...]:
        attributes = json.dumps({"color": rng.choice(words[:12]), "tags": rng.choices(words[:100], k=3)})
        return i, rng.randint(21, 200), f"SKU-{i:05}", " ".join(rng.choices(words, k=3)), rng.randint(100, 50_000) / 100, i % 10 > 0, attributes

    def customer(i: int) -> tuple[object, ...]:
        name = " ".join(rng.choices(words, k=2)).title()
        return f"c-{i:05}", 1 + i % 10, f"u{i}@example.org", name, rng.choice(words[:200]), date(i * 3000), date(i * 3001) if i % 50 == 0 else None

    def order(i: int) -> tuple[object, ...]:
        buyer, is_open = rng.randint(1, 10_000), i > ORDERS - 500
        status = rng.choice(["new", "paid"]) if is_open else "refunded" if i % 97 == 0 else "shipped"
        head = i, 1 + buyer % 10, f"c-{buyer:05}", status, rng.randint(500, 90_000) / 100, f"SAVE{i % 300}" if i % 7 == 0 else None
        return *head, date(i * 600), None if is_open else date(i * 600 + 90_000)

    def event(i: int) -> tuple[object, ...]:
        return i, rng.choice(["order", "product"]), rng.randint(1, 5000), rng.choice(["view", "view", "edit", "share"]), START + i * 300

    tables: list[tuple[str, list[tuple[object, ...]]]] = [
        ("stores", [(i, words[i], "DE" if i % 3 else "FR") for i in range(1, 11)]),
        ("categories", [(i, i // 5 or None, words[i]) for i in range(1, 201)]),
        ("products", [product(i) for i in range(1, 5001)]),
        ("customers", [customer(i) for i in range(1, 10_001)]),
        ("orders", [order(i) for i in range(1, ORDERS + 1)]),
        ("order_lines", [(i, 1 + i * 2 // 5, rng.randint(1, 5000), rng.randint(1, 4), rng.randint(100, 9000) / 100) for i in range(1, 125_000)]),
        ("stock", [(store, i, rng.randrange(60)) for store in range(1, 11) for i in range(store, 5001, 2)]),
        ("events", [event(i) for i in range(1, 100_001)]),
        ("coupons", [(f"SAVE{i}", i % 30) for i in range(300)]),
    ]
    with contextlib.closing(sqlite3.connect(path)) as database:
        database.executescript(TABLES)
        for table, rows in tables:
            database.executemany(f"INSERT INTO {table} VALUES ({', '.join('?' * len(rows[0]))})", rows)
        database.executescript(INDEXES)
