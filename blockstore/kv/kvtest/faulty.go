package kvtest

import (
	"errors"
	"sync/atomic"

	"dfs/blockstore/kv"
	"dfs/net/fault"
)

// Call names a call of a store that can fail.
type Call string

// The calls that a test can fail.
const (
	Get    Call = "get"
	Scan   Call = "scan"
	Set    Call = "set"
	Delete Call = "delete"
	Commit Call = "commit"
	Wipe   Call = "wipe"
)

// Faulty returns s with faults. It calls fail before each call of s; an error from fail becomes the call's. Every
// other failed commit is stored all the same, as on a disk that breaks at that moment, unless the error is
// fault.NoSpace.
func Faulty(s kv.Store, fail func(Call) error) kv.Store { return &faultyStore{Store: s, fail: fail} }

type faultyStore struct {
	kv.Store
	fail          func(Call) error
	failedCommits atomic.Int64
}

func (s *faultyStore) At(version uint64) kv.Reader { return faultyReader{s.Store.At(version), s} }

func (s *faultyStore) Begin(version uint64) kv.Txn {
	t := s.Store.Begin(version)
	return &faultyTxn{faultyReader{t, s}, t}
}

func (s *faultyStore) Wipe() error {
	if err := s.fail(Wipe); err != nil {
		return err
	}
	return s.Store.Wipe()
}

type faultyReader struct {
	kv.Reader
	store *faultyStore
}

func (r faultyReader) Get(key []byte) ([]byte, bool, error) {
	if err := r.store.fail(Get); err != nil {
		return nil, false, err
	}
	return r.Reader.Get(key)
}

func (r faultyReader) Scan(prefix, from []byte, fn func(key, value []byte) bool) error {
	if err := r.store.fail(Scan); err != nil {
		return err
	}
	return r.Reader.Scan(prefix, from, fn)
}

type faultyTxn struct {
	faultyReader
	txn kv.Txn
}

func (t *faultyTxn) Set(key, value []byte) error {
	if err := t.store.fail(Set); err != nil {
		return err
	}
	return t.txn.Set(key, value)
}

func (t *faultyTxn) Delete(key []byte) error {
	if err := t.store.fail(Delete); err != nil {
		return err
	}
	return t.txn.Delete(key)
}

func (t *faultyTxn) Commit() error {
	err := t.store.fail(Commit)
	if err == nil {
		return t.txn.Commit()
	}
	if !errors.Is(err, fault.NoSpace) && t.store.failedCommits.Add(1)%2 == 0 {
		return errors.Join(err, t.txn.Commit())
	}
	return err
}
