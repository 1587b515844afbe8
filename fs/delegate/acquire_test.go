package delegate_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// start runs the mounts and the leader until the end of the test.
func (c *simulatedCluster) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { c.runLeader(ctx) })
	for _, mount := range c.mounts {
		wg.Go(func() { _ = mount.driver.Run(ctx) })
		wg.Go(func() { _ = mount.manager.Run(ctx) })
		wg.Go(func() { _ = mount.fs.Run(ctx) })
	}
	c.t.Cleanup(func() {
		for _, mount := range c.mounts {
			mount.setIsolated(false)
		}
		cancel()
		wg.Wait()
	})
	time.Sleep(time.Second)
}

// setIsolated cuts a mount off from the others.
func (m *simulatedMount) setIsolated(isolated bool) {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	m.isolated = isolated
}

// makeExistingDir makes a directory with n empty files that is not delegated.
func makeExistingDir(t *testing.T, l interface {
	Apply(context.Context, meta.Op) (meta.Result, error)
}, n int) meta.Ino {
	t.Helper()
	d, err := l.Apply(t.Context(), meta.Create{Dir: meta.Root, Name: "old", Type: meta.Dir, Mode: 0o755})
	must(t, err)
	for i := range n {
		_, err := l.Apply(t.Context(), meta.Create{Dir: d.Inode.Ino, Name: fmt.Sprint(i), Type: meta.File, Mode: 0o644})
		must(t, err)
	}
	return d.Inode.Ino
}

// A mount that removes files from an old directory acquires it. Then removals need no round of the log. Other changes
// are in the log when they return.
func TestRemovalsAcquireAnExistingDirectory(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		sim := newSimulatedCluster(t, 1, 2)
		sim.start()
		a, b := sim.mounts[0], sim.mounts[1]
		dir := makeExistingDir(t, a.log, 30)
		tree := subtree{fstest.Paths(a.fs), "old"}

		for i := range 4 {
			must(t, tree.Remove(fmt.Sprint(i)))
		}
		time.Sleep(time.Second)
		if !a.manager.Delegated(dir) {
			t.Fatal("the directory is not delegated after some changes")
		}

		a.setIsolated(true) // its lease is valid for some seconds
		start := time.Now()
		for i := range 20 {
			must(t, tree.Remove(fmt.Sprint(10+i)))
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("the removals waited for %v", took)
		}

		shortCtx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if _, err := a.fs.Mkdir(shortCtx, vfs.Caller{}, dir, "sub", 0o755, nil); !errors.Is(err, fault.Timeout) {
			t.Errorf("mkdir returned before it was in the log: %v", err)
		}

		a.setIsolated(false)
		if names, err := fstest.Paths(b.fs).List("old"); err != nil || len(names) != 7 {
			t.Errorf("another mount sees %d entries, %v", len(names), err)
		}
		if a.manager.Delegated(dir) {
			t.Error("the directory is still delegated after another mount has looked")
		}

		for i := range 8 {
			must(t, tree.Symlink("x", fmt.Sprint("s", i)))
		}
		time.Sleep(time.Second)
		if a.manager.Delegated(dir) {
			t.Error("the directory was acquired back at once")
		}

		time.Sleep(time.Minute)
		for i := range 8 {
			must(t, tree.Remove(fmt.Sprint("s", i)))
		}
		time.Sleep(time.Second)
		if !a.manager.Delegated(dir) {
			t.Error("the directory was not acquired again after a minute")
		}
	})
}

// A mount acquires a directory while another one has a file in it open, which has a second name elsewhere. The other
// mount sees the removal at once, keeps its bytes, and can write.
func TestAcquiredFileStaysUsableWhereItIsOpen(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		sim := newSimulatedCluster(t, 2, 2)
		sim.start()
		a, b := sim.mounts[0], sim.mounts[1]
		dir := makeExistingDir(t, a.log, 28)
		treeA, treeB := fstest.Paths(a.fs), fstest.Paths(b.fs)

		writeFile(t, treeB, "old/open", "bytes")
		must(t, treeB.Link("old/open", "second"))
		linkedFile, err := treeB.Open("old/open", fstest.Flags{Read: true, Write: true})
		must(t, err)
		ino := inoOf(t, treeB, "second")
		writeFile(t, treeB, "old/written", "bytes")
		writtenFile, err := treeB.Open("old/written", fstest.Flags{Write: true})
		must(t, err)

		removed := 0
		acquireDir := func() {
			time.Sleep(time.Minute)
			for range 10 {
				must(t, treeA.Remove(fmt.Sprint("old/", removed)))
				removed++
			}
			time.Sleep(time.Second)
			if !a.manager.Delegated(dir) || !a.manager.Delegated(ino) {
				t.Fatal("the directory or its file is not delegated")
			}
		}

		acquireDir()
		_, err = writtenFile.WriteAt([]byte("B"), 0)
		must(t, err)
		must(t, writtenFile.Close())
		if got := readText(t, treeA, "old/written"); got != "Bytes" {
			t.Errorf("bytes written through an open file: %q", got)
		}

		acquireDir()
		must(t, treeA.Remove("old/open"))
		if st, err := b.fs.Getattr(t.Context(), ino); err != nil || st.Inode.Nlink != 1 {
			t.Errorf("after the removal the open file has %d links, %v", st.Inode.Nlink, err)
		}
		buf := make([]byte, 5)
		if _, err := linkedFile.ReadAt(buf, 0); err != nil || string(buf) != "bytes" {
			t.Errorf("%q, %v", buf, err)
		}

		_, err = linkedFile.WriteAt([]byte("B"), 0)
		must(t, err)
		must(t, linkedFile.Close())
		if got := readText(t, treeA, "second"); got != "Bytes" {
			t.Errorf("the second name has %q", got)
		}
	})
}

// The next daemon replays the removals that had not reached the log.
func TestRemovalsSurviveACrash(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		mount := newMount(t, dir)
		must(t, mount.manager.BeginJournal(t.Context(), mount.log.Session()))
		existingDir := makeExistingDir(t, mount.log.Local, 25)
		tree := fstest.Paths(mount.fs)
		for i := 0; !mount.manager.Delegated(existingDir); i++ {
			must(t, tree.Remove(fmt.Sprint("old/", i)))
			time.Sleep(10 * time.Millisecond)
		}

		mount.log.freeze()
		names, err := tree.List("old")
		must(t, err)
		for _, n := range names {
			must(t, tree.Remove("old/"+n))
		}

		successor := mount.startSuccessor("")
		replayJournal(t, successor, mount.readLeftovers(dir))
		if remaining, err := fstest.Paths(successor.fs).List("old"); err != nil || len(remaining) != 0 {
			t.Errorf("%d of %d files are back, %v", len(remaining), len(names), err)
		}
	})
}

// Mounts are cut off again and again, and lose their leases, while they acquire a directory from each other. In the end
// all of them agree with the log, and nothing waits.
func TestMountsAgreeWithLogAfterLostLeases(t *testing.T) {
	runWithAndWithoutWriteBack(t, func(t *testing.T, writeBack bool) {
		for seed := range testenv.Seeds(t, seedCount()) {
			clocktest.Run(t, func(t *testing.T) { runLeaseLossStorm(t, seed, writeBack) })
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
	})
}

func runLeaseLossStorm(t *testing.T, seed uint64, writeBack bool) {
	sim := newSimulatedCluster(t, seed, 3)
	sim.start()
	dir := sim.makeSharedDir(writeBack)

	programsDone := make(chan struct{})
	var storm, programs sync.WaitGroup
	storm.Go(func() {
		for {
			select {
			case <-programsDone:
				return
			case <-time.After(time.Second):
			}
			mount := sim.mounts[int(sim.randomInt(3))]
			mount.setIsolated(true)
			sim.sleepUpTo(8 * time.Second)
			mount.setIsolated(false)
			sim.clearBackoffs()
		}
	})

	for i, mount := range sim.mounts {
		programs.Go(func() { mount.runProgram(t.Context(), sim.programRandom(seed, i), dir, 10) })
	}
	programs.Wait()
	close(programsDone)
	storm.Wait()
	time.Sleep(10 * time.Second)

	v, err := sim.local.At(0)
	must(t, err)
	defer v.Close()
	entries, err := v.List(dir, 0, 10)
	must(t, err)

	for i, mount := range sim.mounts {
		if queued := mount.manager.Status().Queue; queued != 0 {
			t.Errorf("mount %d: %d ops wait", i, queued)
		}
		for _, name := range candidateNames {
			call := historyCall{Kind: statName, Name: name}
			must(t, mount.runCall(t.Context(), dir, &call))
			want := uint64(0)
			for _, e := range entries {
				if e.Name == name {
					want = uint64(e.Inode.Ino)
				}
			}
			if call.Ino != want {
				t.Errorf("mount %d: %s is inode %d, and %d in the log", i, name, call.Ino, want)
			}
		}
	}
}

// Two mounts change names in one directory in turns. They soon stop acquiring it from each other.
func TestAlternatingMountsStopAcquiringADirectory(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		sim := newSimulatedCluster(t, 2, 2)
		sim.start()
		makeExistingDir(t, sim.mounts[0].log, 30)

		start := time.Now()
		for i := range testenv.ByTier(150, 500, 500) {
			tree := subtree{fstest.Paths(sim.mounts[i%2].fs), "old"}
			for k := range 3 {
				must(t, tree.Symlink("x", fmt.Sprint("s", k)))
			}
			for k := range 3 {
				must(t, tree.Remove(fmt.Sprint("s", k)))
			}
		}

		if sim.acquires > 6 {
			t.Errorf("%d acquires in %v", sim.acquires, time.Since(start))
		}
	})
}
