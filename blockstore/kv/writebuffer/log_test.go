package writebuffer

import (
	"cmp"
	"testing"

	"dfs/blockstore/kv/mem"
)

// manualSyncLog syncs only on request.
type manualSyncLog struct{ synced uint64 }

func (l *manualSyncLog) FirstUnsynced() uint64 { return l.synced + 1 }

func (l *manualSyncLog) SyncUpTo(index uint64) error {
	l.synced = max(l.synced, index)
	return nil
}

func TestBaseStoreNeverGetsAheadOfSyncedLog(t *testing.T) {
	base := mem.New()
	log := &manualSyncLog{synced: 2}
	s := New(base, Options{FlushVersions: 2, MaxVersions: 10, LargeBytes: 500})
	s.GateOnLog(log)

	commit := func(times, bytes int) (err error) {
		for range times {
			s.SetFloor(s.Newest())
			txn := s.Begin(s.Newest() + 1)
			err = cmp.Or(err, txn.Set([]byte("key"), make([]byte, bytes)), txn.Commit())
			txn.Close()
		}
		return err
	}
	requireBaseVersion := func(what string, err error, want uint64) {
		if err != nil || base.Newest() != want || log.synced != want {
			t.Fatalf("%s: %d is below and %d is synced, want %d: %v", what, base.Newest(), log.synced, want, err)
		}
	}

	requireBaseVersion("small transactions", commit(11, 1), 2)
	requireBaseVersion("a full buffer", commit(1, 1), 7)
	requireBaseVersion("a large transaction", commit(1, 1000), 13)
	requireBaseVersion("a drain", cmp.Or(commit(1, 1), s.Drain()), 14)
}
