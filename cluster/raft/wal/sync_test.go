package wal

import (
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"

	"dfs/blockstore/disk/disktest"
	"dfs/net/clock/clocktest"
)

func lateSyncBatch(index uint64) Batch {
	return Batch{Entries: makeEntries(index, index+1, 1), SyncLater: true}
}

// openWithHook returns a log with one unsynced entry. Its next sync calls hook.
func openWithHook(t *testing.T, hook func() error) *Log {
	armed := make(chan struct{}, 1)
	l := mustOpen(t, disktest.Faulty(disktest.NewMemory(), func(op disktest.Op, _ string) error {
		if op != disktest.Sync || len(armed) == 0 {
			return nil
		}
		<-armed
		return hook()
	}))
	armed <- struct{}{}
	mustSave(t, l, lateSyncBatch(1))
	return l
}

func TestSyncCoversOnlyEarlierWrites(t *testing.T) {
	var l *Log
	l = openWithHook(t, func() error { return l.Save(lateSyncBatch(2)) })
	for index, want := range []uint64{1, 2, AllSynced} {
		if err := l.SyncUpTo(uint64(index)); err != nil || l.FirstUnsynced() != want {
			t.Fatalf("after a sync up to %d, entry %d is unsynced: %v", index, l.FirstUnsynced(), err)
		}
	}
}

func TestFailedLateSyncEndsTheLog(t *testing.T) {
	l := openWithHook(t, func() error { return syscall.EIO })
	next := Batch{Entries: makeEntries(2, 3, 1)}
	for i, err := range []error{l.Sync(), l.Sync(), l.Save(next), l.Close(), l.SyncUpTo(1)} {
		if err == nil {
			t.Errorf("call %d has succeeded", i)
		}
	}
}

func TestSegmentStaysOpenDuringItsSync(t *testing.T) {
	for name, closeSegment := range map[string]func(*Log) error{
		"close": (*Log).Close,
		"close after a failure": func(l *Log) error {
			_ = l.Save(lateSyncBatch(9)) // a gap
			_ = l.Close()
			return nil
		},
		"snapshot": func(l *Log) error {
			return l.Save(Batch{Base: &LogPosition{9, 1}, Conf: &Conf{9, []byte("conf")}})
		},
	} {
		clocktest.Run(t, func(t *testing.T) {
			resume, results := make(chan error), make(chan error, 2)
			l := openWithHook(t, func() error { return <-resume })

			go func() { results <- l.Sync() }()
			synctest.Wait()
			go func() { results <- closeSegment(l) }()
			synctest.Wait()
			if len(results) > 0 {
				t.Errorf("a %s does not wait for the sync", name)
			}

			close(resume)
			for range 2 {
				if err := <-results; err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestSyncedBatchAmongLateOnesSurvivesPowerCut(t *testing.T) {
	for seed := range uint64(30) {
		d := disktest.NewMemory()
		batches := []Batch{lateSyncBatch(1), lateSyncBatch(2), lateSyncBatch(3)}
		durable := 1 + seed%3
		batches[durable-1].SyncLater = false

		mustSave(t, mustOpen(t, d), batches...)
		d.Crash(rand.New(rand.NewPCG(seed, 0)))
		if last := mustOpen(t, d).Last(); last < durable {
			t.Fatalf("seed %d: the log ends at %d, although entry %d was saved with a sync", seed, last, durable)
		}
	}
}
