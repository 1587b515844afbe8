package raft

import (
	"errors"

	"dfs/cluster/raft/wal"
	"dfs/net/fault"

	etcd "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// libraryStorage presents the log to the library. The library only reads it; its writes become effects.
type libraryStorage struct {
	log  *wal.Log
	hard *pb.HardState // as of the start
	conf *pb.ConfState // as of the start

	snap          *pb.Snapshot // newest opened snapshot; nil: none
	wantsSnapshot bool         // the library asked for a snapshot
	firstVisible  uint64       // first entry that the library may see; 0: no restriction
}

var _ etcd.Storage = (*libraryStorage)(nil)

// InitialState implements etcd.Storage.
func (s *libraryStorage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return s.hard, s.conf, nil
}

// Entries implements etcd.Storage.
func (s *libraryStorage) Entries(lo, hi, max uint64) ([]*pb.Entry, error) {
	es, err := s.log.Entries(lo, hi, max)
	if err != nil {
		return nil, s.toLibraryError(lo, err)
	}
	out := make([]*pb.Entry, len(es))
	for i, e := range es {
		out[i] = &pb.Entry{Index: new(e.Index), Term: new(e.Term), Type: new(pb.EntryType(e.Kind)), Data: e.Data}
	}
	return out, nil
}

// toLibraryError returns the error that the library expects if the log lacks the entry at lo. Other errors stay as they
// are.
func (s *libraryStorage) toLibraryError(lo uint64, err error) error {
	switch {
	case !errors.Is(err, fault.NotExist):
		return err
	case lo < s.log.First():
		return etcd.ErrCompacted
	}
	return etcd.ErrUnavailable
}

// Term implements etcd.Storage.
func (s *libraryStorage) Term(i uint64) (uint64, error) {
	term, err := s.log.Term(i)
	if err != nil {
		return 0, s.toLibraryError(i, err)
	}
	return term, nil
}

// LastIndex implements etcd.Storage.
func (s *libraryStorage) LastIndex() (uint64, error) { return s.log.Last(), nil }

// FirstIndex implements etcd.Storage.
func (s *libraryStorage) FirstIndex() (uint64, error) {
	return max(s.log.First(), s.firstVisible), nil
}

// Snapshot implements etcd.Storage. It returns only the position of a snapshot, because the follower pulls the chunks
// by itself. If no open snapshot reaches the first visible entry, it asks for a new one, and the library tries again
// later.
func (s *libraryStorage) Snapshot() (*pb.Snapshot, error) {
	if s.snap == nil || s.snap.GetMetadata().GetIndex()+1 < max(s.log.First(), s.firstVisible) {
		s.wantsSnapshot = true
		return nil, etcd.ErrSnapshotTemporarilyUnavailable
	}
	return s.snap, nil
}

// toWAL converts the library's entries into those of the log. The data is shared.
func toWAL(es []*pb.Entry) []wal.Entry {
	out := make([]wal.Entry, len(es))
	for i, e := range es {
		out[i] = wal.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Kind: uint8(e.GetType()), Data: e.GetData()}
	}
	return out
}
