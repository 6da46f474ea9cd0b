package main

import (
	"math/rand"
	"strings"
)

func init() { workloads["jobs"] = jobs }

// A job queue and a versioned key-value store, as under k3s: single statements that commit by themselves.
var jobs = workload{
	schema: `CREATE TABLE job(id INTEGER PRIMARY KEY, queue TEXT NOT NULL, state TEXT NOT NULL DEFAULT 'ready', priority INTEGER NOT NULL, attempts INTEGER NOT NULL DEFAULT 0, worker INTEGER, payload TEXT);
CREATE INDEX job_worker ON job(worker) WHERE worker IS NOT NULL;
CREATE INDEX job_ready ON job(queue, priority, id) WHERE state = 'ready';
CREATE TABLE done(queue TEXT PRIMARY KEY, jobs INTEGER NOT NULL) WITHOUT ROWID;
CREATE TABLE revision(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL, deleted INTEGER NOT NULL, value BLOB);
CREATE INDEX revision_name ON revision(name, id)`,
	load: func(c *conn, r *rand.Rand) {
		c.fill(40000, "INSERT INTO job(queue, priority, payload) SELECT 'queue' || (i % 4), i % 3, json_object('number', i, 'data', hex(randomblob(50))) FROM n")
		c.fill(30000, "INSERT INTO revision SELECT i + 1, printf('/registry/%03d/%d', i % 500, i / 500 % 10), 0, randomblob(300) FROM n")
	},
	step: func(c *conn, r *rand.Rand) {
		queue, group := r.Intn(4), r.Intn(500)
		switch choice := r.Intn(100); {
		case choice < 25:
			c.exec("INSERT INTO job(queue, priority, payload) VALUES ('queue' || ?, ?, json_object('data', ?))", queue, r.Intn(3), strings.Repeat("x", 100))
		case choice < 50:
			worker := r.Int63()
			// A worker that was refused the lock still has its job when it tries again.
			c.exec(`UPDATE job SET state = 'running', worker = ?, attempts = attempts + 1
				WHERE id = (SELECT id FROM job WHERE queue = 'queue' || ? AND state = 'ready' ORDER BY priority, id LIMIT 1)
				AND NOT EXISTS (SELECT 1 FROM job WHERE worker = ?)`, worker, queue, worker)
			for _, job := range c.rows("SELECT id, queue, payload FROM job WHERE worker = ?", worker) {
				c.transaction("BEGIN IMMEDIATE", func() {
					c.exec("DELETE FROM job WHERE id = ?", job[0])
					c.exec("INSERT INTO done VALUES (?, 1) ON CONFLICT(queue) DO UPDATE SET jobs = jobs + 1", job[1])
				})
			}
		case choice < 65:
			c.rows("SELECT id, value FROM revision WHERE name = printf('/registry/%03d/%d', ?, ?) ORDER BY id DESC LIMIT 1", group, r.Intn(10))
			c.exec("INSERT INTO revision(name, deleted, value) VALUES (printf('/registry/%03d/%d', ?, ?), 0, ?)", group, r.Intn(10), make([]byte, 300))
		default:
			c.rows(`SELECT (SELECT max(id) FROM revision), r.id, r.name, length(r.value) FROM revision r
				JOIN (SELECT max(id) AS id FROM revision WHERE name >= printf('/registry/%03d/', ?) AND name < printf('/registry/%03d0', ?) GROUP BY name) latest ON latest.id = r.id
				WHERE r.deleted = 0 ORDER BY r.name`, group, group)
		}
	},
	check: "SELECT count(*) = 0 FROM job WHERE attempts > 1",
}
