// An application on go-dqlite's client, with TLS as its package app sets it up: one certificate for all, which is all that it trusts.
//
//	client CERTIFICATE KEY ADDRESS
//
// writes a row to the database app of that cluster, and prints how many voters there are and how many rows.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

func run(certificate, key, address string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(certificate)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return errors.New("no certificate to trust")
	}
	own, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		return err
	}
	config := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		RootCAs:            pool,
		Certificates:       []tls.Certificate{pair},
		ClientSessionCache: tls.NewLRUClientSessionCache(256),
		ServerName:         own.DNSNames[0],
	}
	dial := client.DialFuncWithTLS(client.DefaultDialFunc, config)
	store := client.NewInmemNodeStore()
	if err := store.Set(ctx, []client.NodeInfo{{Address: address}}); err != nil {
		return err
	}
	leader, err := client.FindLeader(ctx, store, client.WithDialFunc(dial))
	if err != nil {
		return err
	}
	defer leader.Close()
	nodes, err := leader.Cluster(ctx)
	if err != nil {
		return err
	}
	connector, err := driver.New(store, driver.WithDialFunc(dial))
	if err != nil {
		return err
	}
	sql.Register("dqlite-tls", connector)
	db, err := sql.Open("dqlite-tls", "app")
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "INSERT INTO t VALUES (?)", 7); err != nil {
		return err
	}
	var rows int
	if err := db.QueryRowContext(ctx, "SELECT count(*) FROM t").Scan(&rows); err != nil {
		return err
	}
	fmt.Println(len(nodes), "nodes,", rows, "rows")
	return nil
}

func main() {
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
