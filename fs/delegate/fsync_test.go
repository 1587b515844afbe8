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
	mount := newMount(t, t.TempDir())
	defer mount.stop()
	tree := mount.newDelegatedTree()
	writeFile(t, tree, "f", "first")
	f, err := tree.Open("f", fstest.Flags{Read: true, Write: true})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	loggedTree := fstest.Paths(newPlainFS(mount.log.Local, mount.blocks, vfs.Options{}))
	writeAndSync := func(text string) (directOps, batches int) {
		t.Helper()
		mount.log.mu.Lock()
		directOps = mount.log.directOps
		batches = mount.log.batches
		mount.log.mu.Unlock()

		if _, err := f.WriteAt([]byte(text), 0); err != nil {
			t.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			t.Fatal(err)
		}

		loggedFile, err := loggedTree.Open("own/f", fstest.Flags{Read: true})
		if err != nil {
			t.Fatal(err)
		}
		defer loggedFile.Close()
		got := make([]byte, len(text))
		if _, err := loggedFile.ReadAt(got, 0); err != nil || string(got) != text {
			t.Fatalf("the log has %q, %v after fsync of %q", got, err, text)
		}

		mount.log.mu.Lock()
		defer mount.log.mu.Unlock()
		return mount.log.directOps - directOps, mount.log.batches - batches
	}

	if err := f.Sync(); err != nil { // everything until now
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two!", "three"} {
		if directOps, batches := writeAndSync(text); directOps != 1 || batches != 0 {
			t.Errorf("%s went in %d ops and %d batches", text, directOps, batches)
		}
	}

	writeFile(t, tree, "before", "")
	if directOps, _ := writeAndSync("four..."); directOps != 0 {
		t.Errorf("a commit overtook an earlier op")
	}
	if _, err := loggedTree.Stat("own/before"); err != nil {
		t.Errorf("an op before the fsync is not in the log: %v", err)
	}
}

// Queued ops wait for the commit of an fsync that stores its bytes on distant peers. So all of them reach the log in
// one round trip.
func TestOpsWaitForTheCommitOfAnFsync(t *testing.T) { clocktest.Run(t, checkOpsWaitForCommit) }

func checkOpsWaitForCommit(t *testing.T) {
	mount := newMount(t, t.TempDir())
	defer mount.stop()
	tree := mount.newDelegatedTree()
	f, err := tree.Open("f", fstest.Flags{Create: true, Read: true, Write: true})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}

	writeFile(t, tree, "before", "")
	mount.blocks.OnWrite = func([]byte) error {
		time.Sleep(200 * time.Millisecond) // the latency to distant peers
		return nil
	}
	if _, err := f.WriteAt([]byte("text"), 0); err != nil {
		t.Fatal(err)
	}

	mount.log.mu.Lock()
	before := mount.log.batches + mount.log.directOps
	mount.log.mu.Unlock()
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}

	mount.log.mu.Lock()
	defer mount.log.mu.Unlock()
	if n := mount.log.batches + mount.log.directOps - before; n != 1 {
		t.Errorf("%d entries", n)
	}
}
