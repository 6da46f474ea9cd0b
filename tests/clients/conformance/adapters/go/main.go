// The adapter for go-dqlite's database/sql driver. Its messages are described in src/protocol.rs.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

type statement struct{ SQL, Kind string }

type request struct {
	Connection uint64
	Servers    []string
	Database   string
	Method     string
	Statements []statement
}

type report struct {
	Connection uint64   `json:"connection"`
	Outcome    string   `json:"outcome"`
	Values     []string `json:"values,omitempty"`
	Error      string   `json:"error,omitempty"`
}

// executor is a connection or a transaction.
type executor interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// prepared is an executor that ignores the text, because it has been prepared.
type prepared struct{ *sql.Stmt }

func (p prepared) ExecContext(context.Context, string, ...any) (sql.Result, error) { return p.Exec() }
func (p prepared) QueryRowContext(context.Context, string, ...any) *sql.Row        { return p.QueryRow() }

var ctx = context.Background()

// connection is a caller of the shared pool.
type connection struct {
	db   *sql.DB
	conn *sql.Conn
	tx   *sql.Tx
	// The error of the last commit.
	failure error
}

func open(r request) *sql.DB {
	var nodes []client.NodeInfo
	for _, address := range r.Servers {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	store := client.NewInmemNodeStore()
	must(store.Set(ctx, nodes))
	// By default, the search for the leader waits 15 s for a paused node.
	dqlite, err := driver.New(store, driver.WithAttemptTimeout(2*time.Second), driver.WithLogFunc(func(client.LogLevel, string, ...any) {}))
	must(err)
	connector, err := dqlite.OpenConnector(r.Database)
	must(err)
	return sql.OpenDB(connector)
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var writing sync.Mutex
	var db *sql.DB
	connections := map[uint64]*connection{}
	for {
		var next request
		if err := input.Decode(&next); err == io.EOF {
			return
		} else {
			must(err)
		}
		if db == nil {
			db = open(next)
		}
		if connections[next.Connection] == nil {
			connections[next.Connection] = &connection{db: db}
		}
		go func(c *connection) {
			result := c.serve(next)
			writing.Lock()
			defer writing.Unlock()
			must(output.Encode(result))
		}(connections[next.Connection])
	}
}

func (c *connection) serve(r request) report {
	values, err := c.call(r)
	if c.tx == nil && c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
	switch {
	case err == nil:
		return report{Connection: r.Connection, Outcome: "ok", Values: values}
	// The driver reports a lost connection or leader as ErrBadConn, and any other failure as its own error type.
	case errors.As(err, &driver.Error{}):
		return report{Connection: r.Connection, Outcome: "failed", Error: err.Error()}
	default:
		return report{Connection: r.Connection, Outcome: "unknown", Error: err.Error()}
	}
}

func (c *connection) call(r request) (values []string, err error) {
	switch r.Method {
	case "step", "shared":
		return run(c.tx, r)
	case "commit":
		if c.tx != nil {
			if c.failure, c.tx = c.tx.Commit(), nil; c.failure != nil {
				// As in SQLite, a COMMIT that violates a deferred constraint leaves the transaction open. database/sql
				// considers it ended, and would return the connection to its pool.
				c.conn.ExecContext(ctx, "ROLLBACK")
			}
		}
		return nil, c.failure
	case "rollback", "close":
		if c.tx != nil {
			err, c.tx = c.tx.Rollback(), nil
		}
		return nil, err
	}
	// The methods of sql.DB repeat a write whose outcome is unknown. Those of sql.Conn do not.
	if c.conn, err = c.db.Conn(ctx); err != nil {
		return nil, err
	}
	switch r.Method {
	case "deferred":
		c.tx, err = c.conn.BeginTx(ctx, nil)
		return nil, err
	case "prepared":
		stmt, err := c.conn.PrepareContext(ctx, r.Statements[0].SQL)
		if err != nil {
			return nil, err
		}
		defer stmt.Close()
		return run(prepared{stmt}, r)
	}
	return run(c.conn, r)
}

func run(on executor, r request) ([]string, error) {
	var texts []string
	for _, s := range r.Statements {
		texts = append(texts, s.SQL)
	}
	if r.Statements[0].Kind == "read" {
		values := []string{""}
		return values, on.QueryRowContext(ctx, texts[0]).Scan(&values[0])
	}
	_, err := on.ExecContext(ctx, strings.Join(texts, "; "))
	return nil, err
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
