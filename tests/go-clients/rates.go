package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// measureRates prints the puts and then the linearizable reads a second through an endpoint without TLS.
func measureRates(endpoint string) {
	value := strings.Repeat("v", 256)
	fmt.Println(rate(endpoint, func(ctx context.Context, client *clientv3.Client, key string) error {
		_, err := client.Put(ctx, key, value)
		return err
	}))
	fmt.Println(rate(endpoint, func(ctx context.Context, client *clientv3.Client, key string) error {
		_, err := client.Get(ctx, key)
		return err
	}))
}

// rate repeats a request from all clients for ten seconds. Any failure ends the program.
func rate(endpoint string, request func(context.Context, *clientv3.Client, string) error) float64 {
	const length = 10 * time.Second
	ctx, cancel := context.WithTimeout(context.Background(), 3*length)
	defer cancel()

	var done atomic.Int64
	var running sync.WaitGroup
	begun := time.Now()
	for number := 0; number < clients; number++ {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
		if err != nil {
			log.Fatal(err)
		}
		running.Add(1)
		go func(key string) {
			defer running.Done()
			defer client.Close()
			for time.Since(begun) < length {
				if err := request(ctx, client, key); err != nil {
					log.Fatal(err)
				}
				done.Add(1)
			}
		}(fmt.Sprintf("rate/%02d", number))
	}
	running.Wait()
	return float64(done.Load()) / time.Since(begun).Seconds()
}
