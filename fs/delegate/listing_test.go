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

func (b driverForwarder) Applied(e state.AppliedEntry) {
	b.changeForwarder.Applied(e)
	cs := []meta.Change{{Index: e.Index}}
	for _, c := range e.Changes {
		if ch, ok := c.What.(*meta.Change); ok {
			cs = append(cs, *ch)
		}
	}
	b.driver.Applied(cs...)
}

// The delegation of a directory ends in the middle of a listing, while an earlier rename is not released. The beginning
// of the listing no longer had the old name, so the remainder must have the new one.
func TestListingSurvivesTheEndOfADelegation(t *testing.T) {
	local, err := metatest.NewLocal(mem.New(), metatest.LocalOptions{Peers: 2})
	if err != nil {
		t.Fatal(err)
	}
	newest := func() uint64 {
		v, _ := local.At(0)
		defer v.Close()
		return v.Index()
	}

	l := &fakeLog{Local: local}
	var driver *coherence.Driver
	waits := 0
	release := func() { driver.Released(lease.NewLogIndexSet(newest(), nil)) }
	driver = coherence.NewDriver(newest(), coherence.Options{
		Session: l.Session(),
		Views:   local.At,
		Now:     func() time.Duration { return time.Hour },
		Acked:   func(lease.LogIndexSet) {},
		Rejoin:  func() {},
		Hurry:   func() { waits++; release() },
	})
	driver.SetLease(2 * time.Hour)

	m := delegate.New(l, driver, delegate.Options{Session: l.Session()})
	l.Machine().Subscribe(driverForwarder{changeForwarder{m}, driver})
	fs := fstest.NewFS(l.Machine(), m, fstest.NewBlocks(), m, fsOptions(m, l.Session(), nil))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	defer func() { cancel(); <-ended }()

	top := fstest.Paths(fs)
	for _, dir := range []string{"own", "other"} {
		if err := top.Mkdir(dir); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, top, "other/x", "")
	for i := range 20 {
		writeFile(t, top, fmt.Sprint("own/", i), "")
	}

	dir, other := inoOf(t, top, "own"), inoOf(t, top, "other")
	if err := fs.AnswerRecall(t.Context(), other); err != nil {
		t.Fatal(err)
	}
	names, err := top.List("own")
	if err != nil || len(names) != 20 {
		t.Fatal(names, err)
	}

	early, late := names[2], names[17]
	if err := top.Remove("own/" + late); err != nil {
		t.Fatal(err)
	}
	if err := m.WaitLogged(t.Context()); err != nil {
		t.Fatal(err)
	}
	release()

	// The program that asked for this rename was killed, and does not wait for its release.
	if _, err := local.Apply(t.Context(),
		meta.Rename{OldDir: other, OldName: "x", NewDir: dir, NewName: "x"}); err != nil {
		t.Fatal(err)
	}
	waits = 0
	if err := fs.Rename(t.Context(), dir, early, dir, late, 0); err != nil {
		t.Fatal(err)
	}

	h, err := fs.Opendir(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer fs.Release(h)

	seen := map[string]int{}
	list := func(after meta.DirCursor, n int) (last meta.DirCursor) {
		ls, err := fs.Readdir(t.Context(), h, after, n, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range ls {
			seen[e.Name]++
			last = e.Cursor
		}
		return last
	}

	at := list(0, 10)
	if seen[early] != 0 || seen[late] != 0 {
		t.Fatalf("%q and %q are not in the order that the test needs: %v", early, late, seen)
	}

	if err := fs.AnswerRecall(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	if m.Delegated(dir) || waits != 0 {
		t.Fatal("the delegation has not ended, or the earlier op is released")
	}

	list(at, 100)
	if seen[late] != 1 || len(seen) < 19 {
		t.Errorf("%q, formerly %q, is listed %d times: %v", late, early, seen[late], seen)
	}
}
