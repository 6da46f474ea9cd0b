package main

import (
	"math/rand"
	"strings"
	"sync/atomic"
)

func init() { workloads["telemetry"] = telemetry }

var clock int64 = 200000

// Sensors: batches of readings, upserts of the latest value, dashboards, and deletion of the oldest rows.
var telemetry = workload{
	schema: `CREATE TABLE reading(id INTEGER PRIMARY KEY, device INTEGER NOT NULL, at INTEGER NOT NULL, value REAL, details TEXT);
CREATE INDEX reading_device ON reading(device, at);
CREATE TABLE latest(device INTEGER PRIMARY KEY, at INTEGER, value REAL)`,
	load: func(c *conn, r *rand.Rand) {
		c.fill(200000, "INSERT INTO reading SELECT i, i % 500, i, i % 97 * 0.5, json_object('unit', 'C', 'battery', i % 100) FROM n")
	},
	step: func(c *conn, r *rand.Rand) {
		switch choice := r.Intn(100); {
		case choice < 80:
			now, device := atomic.AddInt64(&clock, 20), r.Intn(500)
			var values []any
			for i := int64(0); i < 20; i++ {
				values = append(values, r.Intn(500), now+i, r.Float64()*50, `{"unit":"C","battery":77}`)
			}
			c.transaction("BEGIN IMMEDIATE", func() {
				c.exec("INSERT INTO reading(device, at, value, details) VALUES (?, ?, ?, ?)"+strings.Repeat(", (?, ?, ?, ?)", 19), values...)
				c.exec("INSERT INTO latest VALUES (?, ?, ?) ON CONFLICT(device) DO UPDATE SET at = excluded.at, value = excluded.value", device, now, r.Float64())
			})
		case choice < 98:
			c.rows(`SELECT at / 10000, avg(value), max(value), min(json_extract(details, '$.battery')) FROM reading
				WHERE device = ? AND at > ? GROUP BY 1`, r.Intn(500), atomic.LoadInt64(&clock)-100000)
		default:
			c.exec("DELETE FROM reading WHERE id IN (SELECT id FROM reading ORDER BY id LIMIT 800)")
		}
	},
	check: "SELECT count(*) = max(id) - min(id) + 1 FROM reading",
}
