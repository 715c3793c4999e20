package main

import (
	"os"
	"path/filepath"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// persistedRequests reads the requests in the members' logs. Without them, the checker skips watches and serializable reads.
//
// The checker's parser panics on requests that its own traffic never makes, such as cetcd's listings of alarms and users.
// It therefore gets copies of the logs in which those entries are empty.
func persistedRequests(dataDirs []string) []model.EtcdRequest {
	logger := zap.NewNop()
	root, err := os.MkdirTemp("", "cetcd-robustness-")
	must(err)
	defer os.RemoveAll(root)
	var copies []string
	for number, dataDir := range dataDirs {
		state, entries, err := report.ReadAllWALEntries(logger, datadir.ToWALDir(dataDir))
		must(err)
		for _, entry := range entries {
			if entry.GetType() == raftpb.EntryNormal && !changesKeys(entry.Data) {
				entry.Data = nil
			}
		}
		copied := filepath.Join(root, strconv.Itoa(number))
		log, err := wal.Create(logger, datadir.ToWALDir(copied), nil)
		must(err)
		must(log.Save(state, entries))
		must(log.Close())
		copies = append(copies, copied)
	}
	requests, err := report.PersistedRequests(logger, copies)
	must(err)
	return requests
}

// changesKeys reports whether an entry is a request that can change keys or their history. cetcd fills the log before an
// upgrade by revoking lease 0, which does not exist.
func changesKeys(data []byte) bool {
	var request pb.InternalRaftRequest
	if proto.Unmarshal(data, &request) != nil {
		return false
	}
	return request.Put != nil || request.DeleteRange != nil || request.Txn != nil || request.Compaction != nil ||
		request.LeaseGrant != nil || request.GetLeaseRevoke().GetID() != 0
}
