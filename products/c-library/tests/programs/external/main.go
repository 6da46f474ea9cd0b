// Three nodes of go-dqlite's `app` package that use the program's own connections (WithExternalConn), as in MicroCluster.
//
//	external DIRECTORY
//
// The package forwards every accepted connection to its node's socket, even after Close, and panics if that fails.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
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

func check(holds bool, what string) {
	if !holds {
		fmt.Printf("not ok - %s\n", what)
		os.Exit(1)
	}
	fmt.Printf("ok - %s\n", what)
}

// upgrade is what the package sends first on each accepted connection.
const upgrade = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: dqlite\r\n\r\n"

// host is the program's part of a member. It keeps accepting connections after its node is closed.
type host struct {
	address   string
	directory string
	accepted  chan net.Conn
	node      *app.App
}

func listen(directory string) *host {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err, "listening")
	address := listener.Addr().String()
	h := &host{address: address, directory: filepath.Join(directory, address), accepted: make(chan net.Conn)}
	must(os.Mkdir(h.directory, 0700), "creating a directory")
	go func() {
		for {
			conn, err := listener.Accept()
			must(err, "accepting")
			h.accepted <- conn
		}
	}()
	return h
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(conn, make([]byte, len(upgrade))); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (h *host) start(ctx context.Context, cluster []string) {
	node, err := app.New(h.directory, app.WithAddress(h.address), app.WithCluster(cluster), app.WithExternalConn(dial, h.accepted))
	must(err, "starting a node")
	must(node.Ready(ctx), "waiting for a node")
	h.node = node
}

// close closes the node, and then connects to its host as a peer or a client may.
func (h *host) close(ctx context.Context) {
	must(h.node.Close(), "closing a node")
	for i := 0; i < 10; i++ {
		conn, err := dial(ctx, h.address)
		must(err, "connecting to the host of a closed node")
		_, err = io.Copy(io.Discard, conn)
		must(err, "waiting for the host to close the connection")
		conn.Close()
	}
}

func members(ctx context.Context, node *app.App) (ids []uint64) {
	leader, err := node.Leader(ctx)
	must(err, "finding the leader")
	defer leader.Close()
	listed, err := leader.Cluster(ctx)
	must(err, "listing the members")
	for _, member := range listed {
		ids = append(ids, member.ID)
	}
	return ids
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	var hosts []*host
	var addresses []string
	var joined []uint64
	for i := 0; i < 3; i++ {
		h := listen(os.Args[1])
		h.start(ctx, addresses)
		hosts, addresses, joined = append(hosts, h), append(addresses, h.address), append(joined, h.node.ID())
	}

	db, err := hosts[0].node.Open(ctx, "app")
	must(err, "opening a database")
	_, err = db.ExecContext(ctx, "CREATE TABLE t(n)")
	must(err, "creating a table")
	_, err = db.ExecContext(ctx, "INSERT INTO t VALUES (?)", 42, 43)
	check(err == nil, "Exec ignores a surplus value")
	_, err = db.QueryContext(ctx, "SELECT ?", 1, 2)
	check(err != nil && err.Error() == "bind parameters", "Query rejects a surplus value as dqlite does")
	db.Close()

	// These spares never start. Their IDs are lower than those of the running nodes.
	leader, err := hosts[0].node.Leader(ctx)
	must(err, "finding the leader")
	for _, id := range []uint64{9, 5} {
		unused, err := net.Listen("tcp", "127.0.0.1:0")
		must(err, "listening")
		go func() {
			for conn, err := unused.Accept(); err == nil; conn, err = unused.Accept() {
				conn.Close()
			}
		}()
		must(leader.Add(ctx, client.NodeInfo{ID: id, Address: unused.Addr().String(), Role: client.Spare}), "adding a spare")
		joined = append(joined, id)
	}
	leader.Close()
	check(reflect.DeepEqual(members(ctx, hosts[0].node), joined), "members are listed in join order")

	must(hosts[0].node.Handover(ctx), "handing over")
	hosts[0].close(ctx)
	check(reflect.DeepEqual(members(ctx, hosts[1].node), joined), "the next leader lists them in the same order")
	db, err = hosts[1].node.Open(ctx, "app")
	must(err, "opening the database on another node")
	var n int
	must(db.QueryRowContext(ctx, "SELECT n FROM t").Scan(&n), "reading")
	check(n == 42, "the cluster continues without the closed node")
	db.Close()

	hosts[1].close(ctx)
	hosts[2].close(ctx)
	fmt.Println("ok - connections to the hosts of closed nodes cause no panic")
	fmt.Println("end")
}
