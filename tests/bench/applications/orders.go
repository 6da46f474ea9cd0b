package main

import "math/rand"

func init() { workloads["orders"] = orders }

// Order entry with the transaction mix of TPC-C: long interactive transactions on composite keys.
var orders = workload{
	schema: `CREATE TABLE district(id INTEGER PRIMARY KEY, tax REAL, ytd INTEGER, next_order INTEGER);
CREATE TABLE customer(district INTEGER, id INTEGER, last TEXT, first TEXT, balance INTEGER, paid INTEGER, notes TEXT, PRIMARY KEY(district, id));
CREATE INDEX customer_name ON customer(district, last, first);
CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT, price INTEGER);
CREATE TABLE stock(item INTEGER PRIMARY KEY REFERENCES item, quantity INTEGER, sold INTEGER, notes TEXT);
CREATE TABLE orders(district INTEGER, id INTEGER, customer INTEGER, carrier INTEGER, PRIMARY KEY(district, id), FOREIGN KEY(district, customer) REFERENCES customer);
CREATE INDEX orders_customer ON orders(district, customer, id);
CREATE TABLE open_order(district INTEGER, id INTEGER, PRIMARY KEY(district, id));
CREATE TABLE line(district INTEGER, orders INTEGER, number INTEGER, item INTEGER REFERENCES item, quantity INTEGER, amount INTEGER, delivered INTEGER, PRIMARY KEY(district, orders, number), FOREIGN KEY(district, orders) REFERENCES orders);
CREATE TABLE payment(district INTEGER, customer INTEGER, amount INTEGER, at TEXT)`,
	load: func(c *conn, r *rand.Rand) {
		c.fill(10, "INSERT INTO district SELECT i, 0.1, 0, 1000 FROM n")
		c.fill(10000, "INSERT INTO customer SELECT i / 1000, i % 1000, 'name' || (i % 300), 'first' || i, 0, 0, hex(randomblob(150)) FROM n")
		c.fill(30000, "INSERT INTO item SELECT i, 'item ' || i, 100 + i % 900 FROM n")
		c.fill(30000, "INSERT INTO stock SELECT i, 10 + i % 90, 0, hex(randomblob(100)) FROM n")
		c.fill(10000, "INSERT INTO orders SELECT i / 1000, i % 1000, i * 7 % 1000, NULL FROM n")
		c.exec("INSERT INTO open_order SELECT district, id FROM orders WHERE id >= 700")
		c.fill(100000, "INSERT INTO line SELECT i / 10000, i / 10 % 1000, i % 10, i * 7919 % 30000, 5, 100, NULL FROM n")
	},
	step: func(c *conn, r *rand.Rand) {
		district, customer := r.Intn(10), r.Intn(1000)
		switch choice := r.Intn(100); {
		case choice < 45:
			c.transaction("BEGIN IMMEDIATE", func() {
				order := c.number("SELECT next_order, tax FROM district WHERE id = ?", district)
				c.rows("SELECT last, balance FROM customer WHERE district = ? AND id = ?", district, customer)
				c.exec("UPDATE district SET next_order = ? WHERE id = ?", order+1, district)
				c.exec("INSERT INTO orders VALUES (?, ?, ?, NULL)", district, order, customer)
				c.exec("INSERT INTO open_order VALUES (?, ?)", district, order)
				for number, lines := 0, 5+r.Intn(11); number < lines; number++ {
					item, quantity := r.Intn(30000), 1+r.Intn(10)
					price := c.number("SELECT price, name FROM item WHERE id = ?", item)
					left := c.number("SELECT quantity, notes FROM stock WHERE item = ?", item) - int64(quantity)
					if left < 10 {
						left += 91
					}
					c.exec("UPDATE stock SET quantity = ?, sold = sold + ? WHERE item = ?", left, quantity, item)
					c.exec("INSERT INTO line VALUES (?, ?, ?, ?, ?, ?, NULL)", district, order, number, item, quantity, price*int64(quantity))
				}
			})
		case choice < 88:
			amount := 1 + r.Intn(5000)
			c.transaction("BEGIN IMMEDIATE", func() {
				c.exec("UPDATE district SET ytd = ytd + ? WHERE id = ?", amount, district)
				id := c.number("SELECT id, first, balance FROM customer WHERE district = ? AND last = 'name' || ? ORDER BY first", district, r.Intn(300))
				c.exec("UPDATE customer SET balance = balance - ?, paid = paid + ? WHERE district = ? AND id = ?", amount, amount, district, id)
				c.exec("INSERT INTO payment VALUES (?, ?, ?, datetime('now'))", district, id, amount)
			})
		case choice < 92:
			c.transaction("BEGIN", func() {
				order := c.number("SELECT id, carrier FROM orders WHERE district = ? AND customer = ? ORDER BY id DESC LIMIT 1", district, customer)
				c.rows("SELECT item, quantity, amount, delivered FROM line WHERE district = ? AND orders = ?", district, order)
			})
		case choice < 96:
			c.transaction("BEGIN IMMEDIATE", func() {
				for district := 0; district < 10; district++ {
					order := c.number("SELECT coalesce(min(id), -1) FROM open_order WHERE district = ?", district)
					c.exec("DELETE FROM open_order WHERE district = ? AND id = ?", district, order)
					c.exec("UPDATE orders SET carrier = 1 WHERE district = ? AND id = ?", district, order)
					c.exec("UPDATE line SET delivered = 1 WHERE district = ? AND orders = ?", district, order)
					c.exec(`UPDATE customer SET balance = balance + (SELECT sum(amount) FROM line WHERE district = ? AND orders = ?)
						WHERE district = ? AND id = (SELECT customer FROM orders WHERE district = ? AND id = ?)`, district, order, district, district, order)
				}
			})
		default:
			next := c.number("SELECT next_order FROM district WHERE id = ?", district)
			c.rows(`SELECT count(DISTINCT s.item) FROM line l JOIN stock s ON s.item = l.item
				WHERE l.district = ? AND l.orders >= ? AND l.orders < ? AND s.quantity < 15`, district, next-20, next)
		}
	},
	portable: true,
	check:    "SELECT (SELECT sum(ytd) FROM district) = (SELECT sum(paid) FROM customer) AND (SELECT sum(next_order) FROM district) = (SELECT count(*) FROM orders)",
}
