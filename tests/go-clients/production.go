package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"log"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	nodes               = 100
	objectsPerNamespace = 200
	objectBytes         = 6000
	batch               = 20
)

type resource struct{ folder, version, kind string }

var (
	namespaces = resource{"namespaces", "v1", "Namespace"}
	leases     = resource{"leases", "coordination.k8s.io/v1", "Lease"}
	contents   = []resource{
		{"configmaps", "v1", "ConfigMap"},
		{"secrets", "v1", "Secret"},
		{"deployments", "apps/v1", "Deployment"},
		{"serviceaccounts", "v1", "ServiceAccount"},
		{"roles", "rbac.authorization.k8s.io/v1", "Role"},
	}
)

// field encodes a protobuf field that has a length.
func field(number uint64, parts ...[]byte) []byte {
	value := bytes.Join(parts, nil)
	return append(binary.AppendUvarint(binary.AppendUvarint(nil, number<<3|2), uint64(len(value))), value...)
}

func text(number uint64, value string) []byte { return field(number, []byte(value)) }

func timestamp(number uint64, at time.Time) []byte {
	return field(number, binary.AppendUvarint([]byte{8}, uint64(at.Unix())), binary.AppendUvarint([]byte{16}, uint64(at.Nanosecond())))
}

func (r resource) key(namespace, name string) string {
	return strings.Replace("/registry/"+r.folder+"/"+namespace+"/"+name, "//", "/", 1)
}

// put writes an object in the API server's format.
func (r resource) put(namespace, name string, id int, metadata, rest []byte) clientv3.Op {
	uid := fmt.Sprintf("%08x-0000-4000-8000-%012x", len(r.folder), id)
	meta := field(1, text(1, name), text(3, namespace), text(5, uid), timestamp(8, time.Unix(1_700_000_000, 0)), metadata)
	return clientv3.OpPut(r.key(namespace, name), "k8s\x00"+string(field(1, text(1, r.version), text(2, r.kind)))+string(field(2, meta, rest)))
}

func managed(manager string, r resource, fields string) []byte {
	return field(17, text(1, manager), text(2, "Update"), text(3, r.version), timestamp(4, time.Now()), text(6, "FieldsV1"), field(7, text(1, fields)))
}

func team(number int) string { return fmt.Sprintf("team-%03d", number) }

func namespace(name string, id int, phase string, metadata []byte) clientv3.Op {
	return namespaces.put("", name, id, metadata, append(field(2, text(1, "kubernetes")), field(3, text(1, phase))...))
}

// object has about objectBytes, of which a quarter is random text.
func object(number int) clientv3.Op {
	r, random := contents[number%len(contents)], make([]byte, objectBytes/8)
	rand.New(rand.NewSource(int64(number))).Read(random)
	note := hex.EncodeToString(random) + strings.Repeat("setting: a\n", (objectBytes*3/4-220)/11)
	metadata := append(field(12, text(1, "note"), text(2, note)), managed("helm", r, `{"f:metadata":{"f:annotations":{}}}`)...)
	return r.put(team(number/objectsPerNamespace), fmt.Sprintf("app-%03d", number%objectsPerNamespace), number, metadata, nil)
}

type production struct {
	client *clientv3.Client
	// The revision of each node's Lease, which the next renewal compares.
	renewed [nodes]int64
}

func (p *production) do(operation clientv3.Op) clientv3.OpResponse {
	response, err := p.client.Do(context.Background(), operation)
	for attempt := 1; attempt < 5 && err != nil && strings.Contains(err.Error(), "timed out"); attempt++ {
		response, err = p.client.Do(context.Background(), operation)
	}
	if err != nil {
		log.Fatal(err)
	}
	return response
}

// guarded makes a write in the transaction that the API server uses. It returns the new revision.
func (p *production) guarded(write clientv3.Op, revision int64, more ...clientv3.Op) int64 {
	key := string(write.KeyBytes())
	unchanged := []clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), "=", revision)}
	response := p.do(clientv3.OpTxn(unchanged, append(more, write), []clientv3.Op{clientv3.OpGet(key)})).Txn()
	if !response.Succeeded && len(response.Responses[0].GetResponseRange().Kvs) > 0 {
		return p.guarded(write, response.Responses[0].GetResponseRange().Kvs[0].ModRevision, more...)
	}
	return response.Header.Revision
}

func (p *production) change(write clientv3.Op) {
	p.guarded(write, p.do(clientv3.OpGet(string(write.KeyBytes()))).Get().Kvs[0].ModRevision)
}

func lease(node int) clientv3.Op {
	name, uid := fmt.Sprintf("node-%03d", node), fmt.Sprintf("00000000-0000-4000-8000-%012x", node)
	fields := `{"f:metadata":{"f:ownerReferences":{".":{},"k:{\"uid\":\"` + uid + `\"}":{}}},` +
		`"f:spec":{"f:holderIdentity":{},"f:leaseDurationSeconds":{},"f:renewTime":{}}}`
	metadata := append(field(13, text(1, "Node"), text(3, name), text(4, uid), text(5, "v1")), managed("kubelet", leases, fields)...)
	spec := field(2, text(1, name), []byte{16, 40}, timestamp(4, time.Now()))
	return leases.put("kube-node-lease", name, node, metadata, spec)
}

// renew writes the Leases of count nodes in one transaction.
func (p *production) renew(number, count int) {
	node := number % nodes
	var more []clientv3.Op
	for next := 1; next < count; next++ {
		more = append(more, lease(node+next))
	}
	p.renewed[node] = p.guarded(lease(node), p.renewed[node], more...)
}

// inParallel gives each node's numbers to one goroutine.
func inParallel(count int, work func(int)) {
	var running sync.WaitGroup
	for first := range nodes {
		running.Add(1)
		go func() {
			defer running.Done()
			for number := first; number < count; number += nodes {
				work(number)
			}
		}()
	}
	running.Wait()
}

// generate writes the data of a Kubernetes cluster. It reads a step and a number from each line of its input, and prints the
// revision after that step. tests/python/support/production.py drives it.
func generate(config clientv3.Config) {
	client, err := clientv3.New(config)
	if err != nil {
		log.Fatal(err)
	}
	p := production{client: client}
	var isWriting atomic.Bool
	var writer sync.WaitGroup
	for {
		var step string
		var number int
		if _, err := fmt.Scanln(&step, &number); err != nil {
			return
		}
		switch step {
		case "namespaces":
			for index, name := range []string{"default", "kube-system", "kube-node-lease"} {
				p.guarded(namespace(name, number+index, "Active", nil), 0)
			}
			inParallel(number, func(index int) { p.guarded(namespace(team(index), index, "Active", nil), 0) })
			inParallel(number*objectsPerNamespace, func(index int) { p.guarded(object(index), 0) })
		case "renew":
			inParallel(number, func(index int) { p.renew(index, 1) })
		case "renew-batched":
			inParallel(number, func(index int) {
				if index%batch == 0 {
					p.renew(index, batch)
				}
			})
		case "delete":
			p.change(namespace(team(number), number, "Terminating", timestamp(9, time.Now())))
			for index := range objectsPerNamespace {
				p.change(clientv3.OpDelete(string(object(number*objectsPerNamespace + index).KeyBytes())))
			}
			p.change(clientv3.OpDelete(namespaces.key("", team(number))))
		case "compact":
			if _, err := client.Compact(context.Background(), int64(number)); err != nil && !strings.Contains(err.Error(), "has been compacted") {
				log.Fatal(err)
			}
		case "start":
			isWriting.Store(true)
			writer.Add(1)
			go func() {
				defer writer.Done()
				for count, began := 0, time.Now(); isWriting.Load(); count++ {
					time.Sleep(time.Until(began.Add(time.Duration(count) * time.Second / time.Duration(number))))
					p.renew(count, 1)
				}
			}()
		case "stop":
			isWriting.Store(false)
			writer.Wait()
		case "revision":
		default:
			log.Fatalf("unknown step %q", step)
		}
		fmt.Println(p.do(clientv3.OpGet("health")).Get().Header.Revision)
	}
}
