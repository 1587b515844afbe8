package delegate_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"dfs/blockstore/kv/mem"
	"dfs/cluster/lease"
	"dfs/cluster/state"
	"dfs/fs/coherence"
	"dfs/fs/delegate"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

// driverForwarder passes on the changes of the log to the delegations of a mount and to its driver.
type driverForwarder struct {
	changeForwarder
	driver *coherence.Driver
}

func (f driverForwarder) Applied(e state.AppliedEntry) {
	f.changeForwarder.Applied(e)
	changes := []meta.Change{{Index: e.Index}}
	for _, c := range e.Changes {
		if change, ok := c.What.(*meta.Change); ok {
			changes = append(changes, *change)
		}
	}
	f.driver.Applied(changes...)
}

// The delegation of a directory ends in the middle of a listing, while an earlier rename is not released. The beginning
// of the listing no longer had the old name, so the remainder must have the new one.
func TestListingSurvivesTheEndOfADelegation(t *testing.T) {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2})
	if err != nil {
		t.Fatal(err)
	}
	newestIndex := func() uint64 {
		v, _ := local.At(0)
		defer v.Close()
		return v.Index()
	}

	l := &fakeLog{Local: local}
	var driver *coherence.Driver
	waits := 0
	releaseAll := func() { driver.Released(lease.NewLogIndexSet(newestIndex(), nil)) }
	driver = coherence.NewDriver(newestIndex(), coherence.Options{
		Session: l.Session(),
		Views:   local.At,
		Now:     func() time.Duration { return time.Hour },
		Acked:   func(lease.LogIndexSet) {},
		Rejoin:  func() {},
		Hurry:   func() { waits++; releaseAll() },
	})
	driver.SetLease(2 * time.Hour)

	manager := delegate.New(l, driver, delegate.Options{Session: l.Session()})
	l.Machine().Subscribe(driverForwarder{changeForwarder{manager}, driver})
	fs := fstest.NewFS(l.Machine(), manager, fstest.NewBlocks(), manager, fsOptions(manager, l.Session(), nil))
	ctx, cancel := context.WithCancel(context.Background())
	runDone := make(chan error, 1)
	go func() { runDone <- manager.Run(ctx) }()
	defer func() { cancel(); <-runDone }()

	root := fstest.Paths(fs)
	for _, dir := range []string{"own", "other"} {
		if err := root.Mkdir(dir); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, root, "other/x", "")
	for i := range 20 {
		writeFile(t, root, fmt.Sprint("own/", i), "")
	}

	dir, otherDir := inoOf(t, root, "own"), inoOf(t, root, "other")
	if err := fs.AnswerRecall(t.Context(), otherDir); err != nil {
		t.Fatal(err)
	}
	names, err := root.List("own")
	if err != nil || len(names) != 20 {
		t.Fatal(names, err)
	}

	earlyName, lateName := names[2], names[17]
	if err := root.Remove("own/" + lateName); err != nil {
		t.Fatal(err)
	}
	if err := manager.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	releaseAll()

	// The program that asked for this rename was killed, and does not wait for its release.
	if _, err := local.Apply(t.Context(),
		meta.Rename{OldDir: otherDir, OldName: "x", NewDir: dir, NewName: "x"}); err != nil {
		t.Fatal(err)
	}
	waits = 0
	if err := fs.Rename(t.Context(), dir, earlyName, dir, lateName, 0); err != nil {
		t.Fatal(err)
	}

	handle, err := fs.Opendir(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer fs.Release(handle)

	seen := map[string]int{}
	listEntries := func(after meta.DirCursor, n int) (last meta.DirCursor) {
		entries, err := fs.Readdir(t.Context(), handle, after, n, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			seen[e.Name]++
			last = e.Cursor
		}
		return last
	}

	cursor := listEntries(0, 10)
	if seen[earlyName] != 0 || seen[lateName] != 0 {
		t.Fatalf("%q and %q are not in the order that the test needs: %v", earlyName, lateName, seen)
	}

	if err := fs.AnswerRecall(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	if manager.Delegated(dir) || waits != 0 {
		t.Fatal("the delegation has not ended, or the earlier op is released")
	}

	listEntries(cursor, 100)
	if seen[lateName] != 1 || len(seen) < 19 {
		t.Errorf("%q, formerly %q, is listed %d times: %v", lateName, earlyName, seen[lateName], seen)
	}
}
