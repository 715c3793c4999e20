// Command robustness sends the traffic of etcd's robustness tests to one endpoint, and has etcd's checker judge it.
//
// Its argument is the endpoint of an empty cluster without TLS. It prints "started", and sends traffic until standard input
// is closed. That input lists the members' data directories, one on each line. The verdicts are printed as JSON: one on the
// recorded history, and two controls on copies of it with one fault each. tests/python/test_robustness.py runs it.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const (
	requestsPerSecond = 50
	checkTimeout      = 3 * time.Minute
)

// The mix of requests that a Kubernetes API server sends.
var workload = traffic.Kubernetes

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	reports, dataDirs := record(os.Args[1:2])
	persisted := persistedRequests(dataDirs)
	judge := func(reports []report.ClientReport) map[string]string {
		config := validate.Config{ExpectRevisionUnique: workload.ExpectUniqueRevision()}
		result := validate.ValidateAndReturnVisualize(zap.NewNop(), config, reports, persisted, checkTimeout)
		return map[string]string{
			"assumptions":   result.Assumptions.String(),
			"linearization": result.Linearization.String(),
			"watch":         result.Watch.String(),
			"serializable":  result.Serializable.String(),
		}
	}
	operations, events := 0, 0
	for _, one := range reports {
		operations += len(one.KeyValue)
		events += one.WatchEventCount()
	}
	must(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"operations":      operations,
		"events":          events,
		"recorded":        judge(reports),
		"with_stale_read": judge(withStaleRead(reports)),
		"with_lost_event": judge(withLostEvent(reports)),
	}))
}

// record returns what the clients saw, and the lines of standard input.
func record(endpoints []string) ([]report.ClientReport, []string) {
	ctx, logger := context.Background(), zap.NewNop()
	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	must(traffic.CheckEmptyDatabaseAtStart(ctx, logger, endpoints, clients))

	var running sync.WaitGroup
	finish, lastRevision, watched := make(chan struct{}), make(chan int64, 1), make(chan error, 1)
	// This watch lasts through all changes, and must see every revision.
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: logger, Endpoints: endpoints, MaxRevisionChan: lastRevision, ClientSet: clients,
		})
	}()
	profile := traffic.KeyValueVeryLow
	must(traffic.SimulateKeyValueTraffic(ctx, &running, &profile, endpoints, clients, workload, traffic.RunTrafficLoopParam{
		QPSLimiter:                         rate.NewLimiter(requestsPerSecond, requestsPerSecond),
		IDs:                                clients.IdentityProvider(),
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		KeyStore:                           traffic.NewKeyStore(10, "key"),
		Storage:                            traffic.NewKubernetesStorage(),
		Finish:                             finish,
	}))
	fmt.Println("started")
	input, err := io.ReadAll(os.Stdin)
	must(err)
	close(finish)
	running.Wait()

	// The checker needs a last write that succeeded.
	last, err := clients.NewClient(endpoints)
	must(err)
	written, err := last.Put(ctx, "last", "write")
	must(err)
	lastRevision <- written.Header.Revision
	must(<-watched)
	return clients.Reports(), strings.Split(strings.TrimSpace(string(input)), "\n")
}

// withStaleRead returns a copy in which one linearizable read reports the revision of the empty cluster.
func withStaleRead(reports []report.ClientReport) []report.ClientReport {
	reports = slices.Clone(reports)
	for i, one := range reports {
		for j, operation := range one.KeyValue {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if request.Type == model.Range && request.Range.Revision == 0 && response.Error == "" && response.Revision > 20 {
				response.Revision = 1
				reports[i].KeyValue = slices.Clone(one.KeyValue)
				reports[i].KeyValue[j].Output = response
				return reports
			}
		}
	}
	log.Fatal("the history has no read to change")
	return nil
}

// withLostEvent returns a copy in which one watch misses a response that has events and is followed by more.
func withLostEvent(reports []report.ClientReport) []report.ClientReport {
	reports = slices.Clone(reports)
	hasEvents := func(response model.WatchResponse) bool { return len(response.Events) > 0 }
	for i, one := range reports {
		for j, watch := range one.Watch {
			middle := len(watch.Responses) / 2
			if middle > 10 && hasEvents(watch.Responses[middle]) && slices.ContainsFunc(watch.Responses[middle+1:], hasEvents) {
				reports[i].Watch = slices.Clone(one.Watch)
				reports[i].Watch[j].Responses = slices.Delete(slices.Clone(watch.Responses), middle, middle+1)
				return reports
			}
		}
	}
	log.Fatal("the history has no watch event to remove")
	return nil
}
