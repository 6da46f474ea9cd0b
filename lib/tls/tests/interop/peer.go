// A server or a client with the TLS configuration of go-dqlite's SimpleListenTLSConfig and SimpleDialTLSConfig.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"os"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	what, address := os.Args[1], os.Args[2]
	pair, err := tls.LoadX509KeyPair(os.Args[3], os.Args[4])
	must(err)
	text, err := os.ReadFile(os.Args[5])
	must(err)
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		log.Fatal("no trusted certificates")
	}
	config := &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{pair},
		RootCAs:      pool,
	}
	if what == "listen" {
		listen(config, pool, address)
	} else {
		dial(config, pair, address)
	}
}

// listen says "heard LINE" to the first line of each connection.
func listen(config *tls.Config, pool *x509.CertPool, address string) {
	config.ClientAuth = tls.RequireAndVerifyClientCert
	config.ClientCAs = pool
	listener, err := tls.Listen("tcp", address, config)
	must(err)
	fmt.Println("ACCEPT", listener.Addr())
	for {
		connection, err := listener.Accept()
		must(err)
		line, err := bufio.NewReader(connection).ReadString('\n')
		if err != nil {
			log.Print(err)
		} else {
			fmt.Fprintf(connection, "heard %s", line)
		}
		connection.Close()
	}
}

// dial sends its input, and prints what comes back.
func dial(config *tls.Config, pair tls.Certificate, address string) {
	own, err := x509.ParseCertificate(pair.Certificate[0])
	must(err)
	config.ServerName = own.DNSNames[0]
	connection, err := tls.Dial("tcp", address, config)
	must(err)
	line, err := bufio.NewReader(os.Stdin).ReadString('\n')
	must(err)
	_, err = io.WriteString(connection, line)
	must(err)
	_, err = io.Copy(os.Stdout, connection)
	must(err)
}
