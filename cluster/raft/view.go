package raft

import (
	"errors"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// view presents the log to the consensus library.
type view struct {
	log  *wal.Log
	hard *pb.HardState
	conf *pb.ConfState

	snap *pb.Snapshot // newest opened snapshot; nil: none
	want bool         // the library asked for a snapshot
	from uint64       // first entry that the library may see; 0: no restriction
}

var _ etcd.Storage = (*view)(nil)

// InitialState implements etcd.Storage.
func (v *view) InitialState() (*pb.HardState, *pb.ConfState, error) { return v.hard, v.conf, nil }

// Entries implements etcd.Storage.
func (v *view) Entries(lo, hi, max uint64) ([]*pb.Entry, error) {
	es, err := v.log.Entries(lo, hi, max)
	if err != nil {
		return nil, v.unavailable(lo, err)
	}
	out := make([]*pb.Entry, len(es))
	for i, e := range es {
		out[i] = &pb.Entry{Index: new(e.Index), Term: new(e.Term), Type: new(pb.EntryType(e.Kind)), Data: e.Data}
	}
	return out, nil
}

func (v *view) unavailable(lo uint64, err error) error {
	switch {
	case !errors.Is(err, fault.NotExist):
		return err
	case lo < v.log.First():
		return etcd.ErrCompacted
	}
	return etcd.ErrUnavailable
}

// Term implements etcd.Storage.
func (v *view) Term(i uint64) (uint64, error) {
	term, err := v.log.Term(i)
	if err != nil {
		return 0, v.unavailable(i, err)
	}
	return term, nil
}

// LastIndex implements etcd.Storage.
func (v *view) LastIndex() (uint64, error) { return v.log.Last(), nil }

// FirstIndex implements etcd.Storage.
func (v *view) FirstIndex() (uint64, error) { return max(v.log.First(), v.from), nil }

// Snapshot implements etcd.Storage. It returns only the position of a snapshot. The follower pulls the chunks by
// itself.
func (v *view) Snapshot() (*pb.Snapshot, error) {
	if v.snap == nil || v.snap.GetMetadata().GetIndex()+1 < max(v.log.First(), v.from) {
		v.want = true
		return nil, etcd.ErrSnapshotTemporarilyUnavailable
	}
	return v.snap, nil
}

func toWAL(es []*pb.Entry) []wal.Entry {
	out := make([]wal.Entry, len(es))
	for i, e := range es {
		out[i] = wal.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Kind: uint8(e.GetType()), Data: e.GetData()}
	}
	return out
}
