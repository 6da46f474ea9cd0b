package main

import (
	"fmt"
	"math/rand"
	"strings"
	"sync/atomic"
)

func init() { workloads["inventory"] = inventory }

var instances int64 = 3000

// The database of a container manager such as LXD: everything runs in a deferred transaction, many statements are prepared for one
// use, and the SQL contains literals and lists of varying length.
var inventory = workload{
	schema: `CREATE TABLE project(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, name TEXT NOT NULL, UNIQUE(name));
CREATE TABLE node(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, address TEXT NOT NULL, heartbeat DATETIME DEFAULT CURRENT_TIMESTAMP);
CREATE TABLE profile(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, project INTEGER NOT NULL REFERENCES project ON DELETE CASCADE, name TEXT NOT NULL, UNIQUE(project, name));
CREATE TABLE instance(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, project INTEGER NOT NULL REFERENCES project ON DELETE CASCADE, node INTEGER NOT NULL REFERENCES node ON DELETE CASCADE, name TEXT NOT NULL, kind INTEGER NOT NULL, description TEXT, UNIQUE(project, name));
CREATE INDEX instance_node ON instance(project, node, name);
CREATE TABLE setting(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, instance INTEGER NOT NULL REFERENCES instance ON DELETE CASCADE, key TEXT NOT NULL, value TEXT, UNIQUE(instance, key));
CREATE TABLE instance_profile(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, instance INTEGER NOT NULL REFERENCES instance ON DELETE CASCADE, profile INTEGER NOT NULL REFERENCES profile ON DELETE CASCADE, position INTEGER NOT NULL, UNIQUE(instance, profile));
CREATE VIEW instance_setting(project, node, name, key, value) AS SELECT p.name, n.name, i.name, s.key, s.value FROM setting s JOIN instance i ON i.id = s.instance JOIN project p ON p.id = i.project JOIN node n ON n.id = i.node`,
	load: func(c *conn, r *rand.Rand) {
		c.fill(100, "INSERT INTO project SELECT i + 1, 'project' || (i + 1) FROM n")
		c.fill(10, "INSERT INTO node(id, name, address) SELECT i + 1, 'node' || (i + 1), '10.0.0.' || i FROM n")
		c.fill(300, "INSERT INTO profile SELECT i + 1, i % 100 + 1, 'profile' || (i / 100) FROM n")
		c.fill(3000, "INSERT INTO instance SELECT i + 1, i % 100 + 1, i / 100 % 10 + 1, 'c' || (i + 1), i % 2, '' FROM n")
		c.fill(24000, "INSERT INTO setting SELECT i + 1, i / 8 + 1, 'key' || (i % 8), hex(randomblob(12)) FROM n")
		c.fill(6000, "INSERT INTO instance_profile SELECT i + 1, i / 2 + 1, i / 2 % 100 + 1 + i % 2 * 100, i % 2 FROM n")
	},
	step: func(c *conn, r *rand.Rand) {
		id := 1 + r.Intn(3000)
		project, name := (id-1)%100+1, fmt.Sprint("c", id)
		find := func() int64 {
			return c.prepared("SELECT instance.id FROM instance JOIN project ON instance.project = project.id WHERE project.name = ? AND instance.name = ?",
				fmt.Sprint("project", project), name)[0][0].(int64)
		}
		switch choice := r.Intn(100); {
		case choice < 40:
			c.transaction("BEGIN", func() {
				id := find()
				c.rows(fmt.Sprintf("SELECT key, value FROM instance_setting WHERE project = 'project%d' AND name = '%s' ORDER BY key", project, name))
				c.rows(fmt.Sprintf("SELECT p.id, p.name FROM instance_profile ip JOIN profile p ON p.id = ip.profile WHERE ip.instance = %d ORDER BY ip.position", id))
			})
		case choice < 75:
			c.transaction("BEGIN", func() {
				var ids []any
				var literals []string
				for _, row := range c.rows(fmt.Sprintf("SELECT i.id, i.name, n.name FROM instance i JOIN node n ON n.id = i.node WHERE i.project = %d AND i.kind = %d ORDER BY i.name LIMIT %d", project, id%2^1, 1+r.Intn(24))) {
					ids, literals = append(ids, row[0]), append(literals, fmt.Sprint(row[0]))
				}
				c.rows("SELECT instance, key, value FROM setting WHERE key = 'key1' AND instance IN (" + strings.Join(literals, ", ") + ")")
				c.rows("SELECT instance, profile FROM instance_profile WHERE instance IN (?"+strings.Repeat(", ?", len(ids)-1)+") ORDER BY instance, position", ids...)
			})
		case choice < 92:
			c.transaction("BEGIN", func() {
				id := find()
				c.exec(fmt.Sprintf("DELETE FROM setting WHERE instance = %d AND key IN ('key2', 'key3')", id))
				c.exec(fmt.Sprintf("INSERT INTO setting(instance, key, value) VALUES (%d, 'key2', 'running'), (%d, 'key3', '%x')", id, id, r.Int63()))
				c.exec(fmt.Sprintf("UPDATE instance SET description = 'changed at %d' WHERE id = %d", r.Intn(1e9), id))
			})
		default:
			c.transaction("BEGIN", func() {
				node := c.prepared("SELECT id FROM node WHERE name = ?", fmt.Sprint("node", 1+r.Intn(10)))[0][0]
				c.exec("INSERT INTO instance(project, node, name, kind) VALUES (?, ?, ?, 2)", project, node, fmt.Sprint("c", atomic.AddInt64(&instances, 1)))
				id := c.number("SELECT last_insert_rowid()")
				for key := 0; key < 8; key++ {
					c.exec(fmt.Sprintf("INSERT INTO setting(instance, key, value) VALUES (%d, 'key%d', ?)", id, key), "default")
				}
			})
		}
	},
	portable: true,
	check:    "SELECT (SELECT count(*) FROM setting) = 8 * (SELECT count(*) FROM instance)",
}
