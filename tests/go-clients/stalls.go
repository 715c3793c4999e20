package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	putDeadline = 10 * time.Second
	putPause    = 20 * time.Millisecond
)

// round is what the clients saw. crates/bench/src/defrag.rs and tests/python/benchmarks/upkeep.py read it.
type round struct {
	// The longest time that a client went without an acknowledged put, apart from its own pause.
	LongestStall float64  `json:"longest_stall_seconds"`
	FailedPuts   []string `json:"failed_puts"`
}

// measureStalls prints "connected" once every client has written. The clients then put 256 bytes every 20 ms until standard
// input is closed, and the round is printed as JSON.
func measureStalls(config clientv3.Config) {
	var (
		seen    = round{FailedPuts: []string{}}
		lock    sync.Mutex
		stopped atomic.Bool
		running sync.WaitGroup
	)
	value := strings.Repeat("v", 256)
	for number := range clients {
		client, err := clientv3.New(config)
		if err != nil {
			log.Fatal(err)
		}
		key := fmt.Sprintf("defrag/%d", number)
		put := func() error {
			limited, cancel := context.WithTimeout(context.Background(), putDeadline)
			defer cancel()
			_, err := client.Put(limited, key, value)
			return err
		}
		if err := put(); err != nil {
			log.Fatal(err)
		}
		running.Add(1)
		go func() {
			defer running.Done()
			defer client.Close()
			for waitingSince := time.Now(); !stopped.Load(); {
				sent := time.Now()
				err := put()
				stall := time.Since(waitingSince).Seconds()
				lock.Lock()
				seen.LongestStall = max(seen.LongestStall, stall)
				if err != nil {
					at := sent.UTC().Format(time.RFC3339Nano)
					seen.FailedPuts = append(seen.FailedPuts, fmt.Sprintf("%s put %s failed after %v: %v", at, key, time.Since(sent), err))
				}
				lock.Unlock()
				time.Sleep(putPause)
				if err == nil {
					waitingSince = time.Now()
				}
			}
		}()
	}
	fmt.Println("connected")
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		log.Fatal(err)
	}
	stopped.Store(true)
	running.Wait()
	if err := json.NewEncoder(os.Stdout).Encode(seen); err != nil {
		log.Fatal(err)
	}
}
