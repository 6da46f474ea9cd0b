// The worker for go-dqlite's database/sql driver. Its messages are described in src/protocol.rs.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

const sqliteConstraint = 19

type statement struct{ SQL, Kind string }

type request struct {
	ID         uint64
	Method     string
	Statements []statement
}

type report struct {
	ID      uint64   `json:"id"`
	Outcome string   `json:"outcome"`
	Values  []string `json:"values,omitempty"`
	Error   string   `json:"error,omitempty"`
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

func main() {
	var nodes []client.NodeInfo
	for _, address := range os.Args[1:] {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	store := client.NewInmemNodeStore()
	must(store.Set(ctx, nodes))
	// By default, the search for the leader waits 15 s for a paused node.
	dqlite, err := driver.New(store, driver.WithAttemptTimeout(2*time.Second))
	must(err)
	sql.Register("dqlite", dqlite)
	db, err := sql.Open("dqlite", "default")
	must(err)

	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var writing sync.Mutex
	for {
		var next request
		if err := input.Decode(&next); err == io.EOF {
			return
		} else {
			must(err)
		}
		go func() {
			result := serve(db, next)
			writing.Lock()
			defer writing.Unlock()
			must(output.Encode(result))
		}()
	}
}

func serve(db *sql.DB, r request) report {
	mayCommit := false
	values, err := run(db, r, &mayCommit)
	switch {
	case err == nil:
		return report{ID: r.ID, Outcome: "ok", Values: values}
	// The driver reports a lost connection or leader as ErrBadConn, and any other failure as its own error type.
	case !mayCommit || errors.As(err, &driver.Error{}):
		return report{ID: r.ID, Outcome: "failed", Error: err.Error()}
	default:
		return report{ID: r.ID, Outcome: "unknown", Error: err.Error()}
	}
}

// run runs a request, and sets mayCommit before the call that can commit it.
func run(db *sql.DB, r request, mayCommit *bool) ([]string, error) {
	// The methods of sql.DB repeat a write whose outcome is unknown. Those of sql.Conn do not.
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	switch r.Method {
	case "statement":
		*mayCommit = true
		return runAll(conn, r.Statements)
	case "prepared":
		stmt, err := conn.PrepareContext(ctx, r.Statements[0].SQL)
		if err != nil {
			return nil, err
		}
		defer stmt.Close()
		*mayCommit = true
		return runAll(prepared{stmt}, r.Statements)
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback()
	values, err := runAll(tx, r.Statements)
	if err != nil {
		return nil, err
	}
	*mayCommit = true
	if err = tx.Commit(); err != nil {
		// As in SQLite, a COMMIT that violates a deferred constraint leaves the transaction open. database/sql
		// considers it ended, and would return the connection to its pool.
		conn.ExecContext(ctx, "ROLLBACK")
	}
	return values, err
}

func runAll(on executor, statements []statement) (values []string, err error) {
	for _, s := range statements {
		if s.Kind == "read" {
			var value string
			err = on.QueryRowContext(ctx, s.SQL).Scan(&value)
			values = append(values, value)
		} else {
			_, err = on.ExecContext(ctx, s.SQL)
		}
		var failure driver.Error
		isIgnored := s.Kind == "ignored" && errors.As(err, &failure) && failure.Code&0xff == sqliteConstraint
		if err != nil && !isIgnored {
			return nil, err
		}
	}
	return values, nil
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
