package delegate_test

import (
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// If no op is queued, fsync sends the file's commit to the log without a batch. Otherwise the commit follows all
// earlier ops.
func TestFsyncDoesNotOvertakeQueuedOps(t *testing.T) { clocktest.Run(t, checkFsyncOrder) }

func checkFsyncOrder(t *testing.T) {
	r := newMount(t, t.TempDir())
	defer r.stop()
	tree := r.newDelegatedTree()
	writeFile(t, tree, "f", "first")
	f, err := tree.Open("f", fstest.Flags{Read: true, Write: true})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	there := fstest.Paths(newPlainFS(r.log.Local, r.blocks, vfs.Options{}))
	sync := func(text string) (throughLog, batches int) {
		t.Helper()
		r.log.mu.Lock()
		throughLog = r.log.directOps
		batches = r.log.batches
		r.log.mu.Unlock()

		if _, err := f.WriteAt([]byte(text), 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}

		g, err := there.Open("own/f", fstest.Flags{Read: true})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		got := make([]byte, len(text))
		if _, err := g.ReadAt(got, 0); err != nil || string(got) != text {
			t.Fatalf("the log has %q, %v after fsync of %q", got, err, text)
		}

		r.log.mu.Lock()
		defer r.log.mu.Unlock()
		return r.log.directOps - throughLog, r.log.batches - batches
	}

	if err := f.Sync(); err != nil { // everything until now
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two!", "three"} {
		if throughLog, batches := sync(text); throughLog != 1 || batches != 0 {
			t.Errorf("%s went in %d ops and %d batches", text, throughLog, batches)
		}
	}

	writeFile(t, tree, "before", "")
	if throughLog, _ := sync("four..."); throughLog != 0 {
		t.Errorf("a commit overtook an earlier op")
	}
	if _, err := there.Stat("own/before"); err != nil {
		t.Errorf("an op before the fsync is not in the log: %v", err)
	}
}

// Ops that wait for others also wait for the commit of an fsync that stores its bytes on distant peers. So all are in
// the log after one round trip.
func TestOpsWaitForTheCommitOfAnFsync(t *testing.T) { clocktest.Run(t, checkOpsWaitForCommit) }

func checkOpsWaitForCommit(t *testing.T) {
	r := newMount(t, t.TempDir())
	defer r.stop()
	tree := r.newDelegatedTree()
	f, err := tree.Open("f", fstest.Flags{Create: true, Read: true, Write: true})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}

	writeFile(t, tree, "before", "")
	r.blocks.OnWrite = func([]byte) error {
		time.Sleep(200 * time.Millisecond) // the distance
		return nil
	}
	if _, err := f.WriteAt([]byte("text"), 0); err != nil {
		t.Fatal(err)
	}

	r.log.mu.Lock()
	before := r.log.batches + r.log.directOps
	r.log.mu.Unlock()
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}

	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if n := r.log.batches + r.log.directOps - before; n != 1 {
		t.Errorf("%d entries", n)
	}
}
