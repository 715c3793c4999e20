package main

import (
	"log"
	"strconv"
	"strings"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// As many as the requests that an undo sends at once (crates/undo/src/apply.rs).
const fillers = 32

// fill writes a namespace with ConfigMaps of about 1 KiB, one in each request. tests/python/benchmarks/writes.py runs it.
func fill(config clientv3.Config, name, number string) {
	count, err := strconv.Atoi(number)
	if err != nil {
		log.Fatal(err)
	}
	configMaps, note := contents[0], field(12, text(1, "note"), text(2, strings.Repeat("x", 900)))
	var running sync.WaitGroup
	for first := range fillers {
		running.Add(1)
		go func() {
			defer running.Done()
			client, err := clientv3.New(config)
			if err != nil {
				log.Fatal(err)
			}
			defer client.Close()
			writer := production{client: client}
			if first == 0 {
				// cetcd recognises the keys of Kubernetes by this namespace.
				writer.do(namespace("kube-system", 0, "Active", nil))
				writer.do(namespace(name, 1, "Active", nil))
			}
			for id := first; id < count; id += fillers {
				writer.do(configMaps.put(name, "app-"+strconv.Itoa(id), id, note, nil))
			}
		}()
	}
	running.Wait()
}
