// A program as people write it with go-dqlite: four nodes of its package `app`, here in one process, and database/sql on them.
//
//	embedded DIRECTORY ADDRESS ADDRESS ADDRESS ADDRESS
//
// Between the nodes there is TLS, so that the program itself listens on the addresses, and copies what comes to the nodes' abstract
// sockets; how they reach each other is its business as well.
package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"database/sql"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"sort"
	"strings"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/app"
	"github.com/canonical/go-dqlite/client"
)

func must(err error, what string) {
	if err != nil {
		fmt.Printf("not ok - %s: %s\n", what, err)
		os.Exit(1)
	}
}

func check(is bool, what string) {
	if !is {
		fmt.Printf("not ok - %s\n", what)
		os.Exit(1)
	}
	fmt.Printf("ok - %s\n", what)
}

// certificate makes one that the nodes show each other.
func certificate() (tls.Certificate, *x509.CertPool) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err, "making a key")
	template := x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "test"},
		DNSNames:     []string{"test"},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
		KeyUsage:     x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IsCA:         true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key)
	must(err, "making a certificate")
	parsed, err := x509.ParseCertificate(der)
	must(err, "reading a certificate")
	pool := x509.NewCertPool()
	pool.AddCert(parsed)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}

// hasClosed is set before the first node is closed.
var hasClosed int32

func closeNode(node *app.App) error {
	atomic.StoreInt32(&hasClosed, 1)
	return node.Close()
}

// report prints go-dqlite's errors, which fails the test. Its proxy owns both ends of each TCP connection, and closes one with data
// unread when a node is closed. The reset that the other end then reports is expected.
func report(level client.LogLevel, format string, arguments ...interface{}) {
	message := fmt.Sprintf(format, arguments...)
	isReset := strings.Contains(message, "connection reset by peer") || strings.Contains(message, "broken pipe")
	isExpected := atomic.LoadInt32(&hasClosed) == 1 && strings.HasPrefix(message, "proxy: ") && strings.Contains(message, " tcp ") && isReset
	if level == client.LogError && !isExpected {
		fmt.Printf("not ok - go-dqlite reports an error: %s\n", message)
	}
}

func start(ctx context.Context, directory, address string, cluster []string, cert tls.Certificate, pool *x509.CertPool) *app.App {
	own := filepath.Join(directory, address)
	must(os.MkdirAll(own, 0700), "making a directory")
	listen, dial := app.SimpleTLSConfig(cert, pool)
	// All have the same name, so one would be shown what another has given.
	listen.SessionTicketsDisabled = true
	node, err := app.New(own, app.WithAddress(address), app.WithCluster(cluster), app.WithTLS(listen, dial),
		app.WithRolesAdjustmentFrequency(time.Second), app.WithLogFunc(report))
	must(err, "starting "+address)
	must(node.Ready(ctx), "waiting for "+address)
	return node
}

func count(ctx context.Context, db *sql.DB) (n int) {
	must(db.QueryRowContext(ctx, "SELECT count(*) FROM sensor").Scan(&n), "counting")
	return n
}

// vote waits until these nodes are the voters. The package gives and takes votes; the nodes themselves must not.
func vote(ctx context.Context, node *app.App, addresses []string) bool {
	wanted := append([]string{}, addresses...)
	sort.Strings(wanted)
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		cli, err := node.Leader(ctx)
		if err != nil {
			continue
		}
		members, err := cli.Cluster(ctx)
		cli.Close()
		var voters []string
		for _, member := range members {
			if member.Role == client.Voter {
				voters = append(voters, member.Address)
			}
		}
		sort.Strings(voters)
		if err == nil && reflect.DeepEqual(voters, wanted) {
			return true
		}
	}
	return false
}

func main() {
	directory, addresses := os.Args[1], os.Args[2:]
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	cert, pool := certificate()

	var nodes []*app.App
	for number, address := range addresses {
		nodes = append(nodes, start(ctx, directory, address, addresses[:number], cert, pool))
	}
	db, err := nodes[0].Open(ctx, "app")
	must(err, "opening a database")
	_, err = db.ExecContext(ctx, "CREATE TABLE sensor(name TEXT, value REAL, at DATETIME)")
	must(err, "creating a table")
	tx, err := db.BeginTx(ctx, nil)
	must(err, "beginning a transaction")
	for number := 0; number < 100; number++ {
		_, err = tx.ExecContext(ctx, "INSERT INTO sensor VALUES (?, ?, ?)", fmt.Sprint("sensor ", number), float64(number)/2, time.Now())
		must(err, "inserting")
	}
	must(tx.Commit(), "committing")
	check(count(ctx, db) == 100, "what was committed is there")

	check(vote(ctx, nodes[0], addresses[:3]), "three nodes have become voters, and the fourth has not")
	db.Close()

	// A node that leaves hands over what it was.
	must(nodes[0].Handover(ctx), "handing over")
	must(closeNode(nodes[0]), "closing the first node")
	db, err = nodes[1].Open(ctx, "app")
	must(err, "opening the database on another node")
	check(count(ctx, db) == 100, "another node leads, and has all of it")
	_, err = db.ExecContext(ctx, "INSERT INTO sensor VALUES ('last', 1, NULL)")
	must(err, "inserting again")

	nodes[0] = start(ctx, directory, addresses[0], nil, cert, pool)
	check(count(ctx, db) == 101, "the first node has come back")

	// One that vanishes loses its vote to the one that has none.
	must(closeNode(nodes[2]), "closing the third node")
	check(vote(ctx, nodes[1], []string{addresses[0], addresses[1], addresses[3]}), "another votes in the place of one that is gone")
	check(count(ctx, db) == 101, "with what there was")
	db.Close()
	for _, number := range []int{0, 1, 3} {
		must(closeNode(nodes[number]), "closing")
	}
	fmt.Println("end")
}
