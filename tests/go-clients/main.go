// Command clients puts keys through one endpoint by 24 of etcd's official Go clients at once, until SIGTERM. It prints each
// put that failed, how long the slowest took, and the counts last. Arguments: the endpoint, the CA, the certificate and its key.
// A fifth argument is a deadline for each put; the clients then also give up a connection whose peer is gone.
// tests/python/test_go_clients.py and test_nodes.py run it. The benchmark runs it with "stalls" before the arguments.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const clients = 24

// configuration takes one endpoint, or several that are separated by commas.
func configuration(endpoint, ca, certificate, key string) clientv3.Config {
	pem, err := os.ReadFile(ca)
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		log.Fatal(err)
	}
	return clientv3.Config{
		Endpoints:   strings.Split(endpoint, ","),
		DialTimeout: 5 * time.Second,
		Logger:      zap.NewNop(),
		TLS:         &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12},
	}
}

func main() {
	if os.Args[1] == "rates" {
		measureRates(os.Args[2])
		return
	}
	if os.Args[1] == "stalls" {
		measureStalls(configuration(os.Args[2], os.Args[3], os.Args[4], os.Args[5]))
		return
	}
	if os.Args[1] == "production" {
		generate(configuration(os.Args[2], os.Args[3], os.Args[4], os.Args[5]))
		return
	}
	if os.Args[1] == "fill" {
		fill(configuration(os.Args[2], os.Args[3], os.Args[4], os.Args[5]), os.Args[6], os.Args[7])
		return
	}
	config := configuration(os.Args[1], os.Args[2], os.Args[3], os.Args[4])
	var err error
	deadline, pause := 10*time.Second, 5*time.Millisecond
	if len(os.Args) > 5 {
		if deadline, err = time.ParseDuration(os.Args[5]); err != nil {
			log.Fatal(err)
		}
		config.DialKeepAliveTime, config.DialKeepAliveTimeout = 10*time.Second, 4*time.Second
		// The nodes of Kubernetes share this machine.
		pause = 200 * time.Millisecond
	}
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var done, failed, slowest atomic.Int64
	var running sync.WaitGroup
	for number := 0; number < clients; number++ {
		client, err := clientv3.New(config)
		if err != nil {
			log.Fatal(err)
		}
		running.Add(1)
		go func(name string) {
			defer running.Done()
			defer client.Close()
			for count := 0; stopped.Err() == nil; count++ {
				begun := time.Now()
				limited, cancel := context.WithTimeout(context.Background(), deadline)
				_, err := client.Put(limited, name, strconv.Itoa(count))
				cancel()
				took := time.Since(begun).Milliseconds()
				for known := slowest.Load(); took > known && !slowest.CompareAndSwap(known, took); known = slowest.Load() {
				}
				if err != nil {
					failed.Add(1)
					fmt.Println(time.Now().UTC().Format("15:04:05.000"), name, err)
				} else {
					done.Add(1)
				}
				time.Sleep(pause)
			}
		}(fmt.Sprintf("go/%02d", number))
	}
	running.Wait()
	fmt.Println("the slowest took", slowest.Load(), "ms")
	fmt.Println(done.Load(), "done,", failed.Load(), "failed")
}
