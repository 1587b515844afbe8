package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"
)

// interceptTableSyncs makes the store sync tables as on Windows, and calls before ahead of each sync.
func interceptTableSyncs(t *testing.T, before func(name string) error) {
	realSyncManifest := syncManifest
	realSyncTable := syncTable
	t.Cleanup(func() { syncManifest, syncTable = realSyncManifest, realSyncTable })
	if runtime.GOOS != "windows" {
		syncManifest = syncTablesFirst
	}
	syncTable = func(name string) error {
		if err := before(name); err != nil || realSyncTable == nil {
			return err
		}
		return realSyncTable(name)
	}
}

// This test also fails if a new version of badger stops calling syncManifest.
func TestTablesAreSyncedBeforeManifest(t *testing.T) {
	var mu sync.Mutex
	var synced []uint64
	compacted := make(chan struct{})
	interceptTableSyncs(t, func(name string) error {
		mu.Lock()
		defer mu.Unlock()
		id, _ := table.ParseFileID(name)
		if id == 3 && !slices.Contains(synced, id) { // the first two tables come from flushes
			for _, input := range []uint64{1, 2} {
				if _, err := os.Stat(table.NewFilename(input, filepath.Dir(name))); err != nil {
					t.Errorf("an input is gone before the compaction's output is synced: %v", err)
				}
			}
			close(compacted)
		}
		synced = append(synced, id)
		return nil
	})

	dir := t.TempDir()
	opts := Options{MemtableBytes: 1 << 20}
	s := openStore(t, dir, opts)
	for v := uint64(1); v <= 2; v++ {
		txn := s.Begin(v)
		err := errors.Join(txn.Set(fmt.Append(nil, v), nil), txn.Commit(), s.Flush(t.Context()))
		mu.Lock()
		ok := slices.Contains(synced, v)
		mu.Unlock()
		if err != nil || !ok || s.Durable() != v {
			t.Fatalf("version %d: %v; durable is %d, and its table is synced: %v", v, err, s.Durable(), ok)
		}
	}

	select {
	case <-compacted:
	case <-time.After(time.Minute):
		t.Fatal("no output of a compaction was synced")
	}

	if err := errors.Join(s.Verify(), s.Close()); err != nil {
		t.Fatal(err)
	}

	interceptTableSyncs(t, func(string) error { return errors.New("the disk has failed") })
	if s, err := Open(dir, opts); err == nil {
		s.Close()
		t.Error("an opening has not synced the last table, as it must after a kill")
	}
}
