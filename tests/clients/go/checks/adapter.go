package main

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/canonical/go-dqlite/driver"
)

// job is a write of conformance/matrix.py, which describes the protocol.
type job struct {
	Servers  []string
	Database string
	Mode     string
	SQL      []string
}

// adapter runs the jobs on standard input.
func adapter() {
	lines := bufio.NewScanner(os.Stdin)
	ready := func() {
		fmt.Println("ready")
		lines.Scan()
	}
	for lines.Scan() {
		var j job
		err := json.Unmarshal(lines.Bytes(), &j)
		if err == nil {
			err = j.run(context.Background(), ready)
		}
		if err != nil {
			fmt.Println("error", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			fmt.Println("ok")
		}
	}
}

func (j job) run(ctx context.Context, ready func()) error {
	d, err := driver.New((&suite{servers: j.Servers}).store(), driver.WithLogFunc(quiet))
	if err != nil {
		return err
	}
	connector, err := d.OpenConnector(j.Database)
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	// Unlike sql.DB, a sql.Conn does not repeat a statement whose outcome is unknown.
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if j.Mode != "transaction" {
		ready()
		_, err = conn.ExecContext(ctx, j.SQL[0])
		return err
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, statement := range j.SQL {
		if _, err := tx.Exec(statement); err != nil {
			return err
		}
	}
	ready()
	return tx.Commit()
}
