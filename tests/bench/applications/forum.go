package main

import (
	"math/rand"
	"strings"
)

func init() { workloads["forum"] = forum }

// A web application: each step is a page of a few queries, and one in ten also writes.
var forum = workload{
	schema: `CREATE TABLE person(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, bio TEXT);
CREATE TABLE login(token TEXT PRIMARY KEY, person INTEGER NOT NULL REFERENCES person, seen INTEGER);
CREATE TABLE topic(id INTEGER PRIMARY KEY, board INTEGER NOT NULL, author INTEGER NOT NULL REFERENCES person, title TEXT, replies INTEGER NOT NULL DEFAULT 0, active INTEGER);
CREATE INDEX topic_board ON topic(board, active);
CREATE TABLE post(id INTEGER PRIMARY KEY, topic INTEGER NOT NULL REFERENCES topic, author INTEGER NOT NULL REFERENCES person, body TEXT);
CREATE INDEX post_topic ON post(topic);
CREATE INDEX post_author ON post(author);
CREATE TRIGGER count_replies AFTER INSERT ON post BEGIN UPDATE topic SET replies = replies + 1, active = NEW.id WHERE id = NEW.topic; END`,
	load: func(c *conn, r *rand.Rand) {
		c.fill(5000, "INSERT INTO person SELECT i, 'user' || i, hex(randomblob(40)) FROM n")
		c.fill(5000, "INSERT INTO login SELECT 'token' || i, i, 0 FROM n")
		c.fill(10000, "INSERT INTO topic SELECT i, i % 20, i * 31 % 5000, 'Topic number ' || i, 0, i FROM n")
		c.fill(100000, "INSERT INTO post SELECT i, i * 7919 % 10000, i * 104729 % 5000, hex(randomblob(120)) FROM n")
	},
	step: func(c *conn, r *rand.Rand) {
		person, topic := r.Intn(5000), r.Intn(10000)
		c.rows("SELECT p.id, p.name FROM login l JOIN person p ON p.id = l.person WHERE l.token = 'token' || ?", person)
		switch choice := r.Intn(100); {
		case choice < 35:
			c.rows("SELECT t.id, t.title, t.replies, p.name FROM topic t JOIN person p ON p.id = t.author WHERE t.board = ? ORDER BY t.active DESC LIMIT 20", r.Intn(20))
		case choice < 80:
			c.rows("SELECT title, replies FROM topic WHERE id = ?", topic)
			c.rows("SELECT o.id, o.body, p.name FROM post o JOIN person p ON p.id = o.author WHERE o.topic = ? ORDER BY o.id LIMIT 20", topic)
		case choice < 90:
			c.rows("SELECT count(*) FROM post WHERE author = ?", person)
			c.rows("SELECT t.title, substr(o.body, 1, 80) FROM post o JOIN topic t ON t.id = o.topic WHERE o.author = ? ORDER BY o.id DESC LIMIT 10", person)
		default:
			c.transaction("BEGIN IMMEDIATE", func() {
				c.exec("INSERT INTO post(topic, author, body) VALUES (?, ?, ?)", topic, person, strings.Repeat("some words ", 20))
				c.exec("UPDATE login SET seen = seen + 1 WHERE token = 'token' || ?", person)
			})
		}
	},
	portable: true,
	check:    "SELECT (SELECT sum(replies) FROM topic) = (SELECT count(*) FROM post)",
}
