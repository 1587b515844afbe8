package delegate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

// The machine may be lost for good after any batch. So if the log has a name that was made after the close of a file,
// it must have the bytes of that file.
func TestClosedBytesReachTheLogBeforeLaterNames(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, t.TempDir())
		defer mount.stop()
		tree := mount.startJournaledTree(t)
		const files, size = 100, 1000
		dir := inoOf(t, tree, ".")

		seen := 0
		mount.log.mu.Lock()
		mount.log.maxBatchOps = 7
		mount.log.afterBatch = func() {
			v, err := mount.log.Local.At(0)
			must(t, err)
			defer v.Close()
			for i := range files {
				if _, err := v.Lookup(dir, fmt.Sprint("later", i)); err != nil {
					continue
				}
				seen++
				var st meta.Inode
				for _, name := range []string{"file", "renamed"} {
					if f, err := v.Lookup(dir, fmt.Sprint(name, i)); err == nil {
						st = f
					}
				}
				if st.Size != size {
					t.Errorf("the log has later%d, and %d bytes of the file that was closed before", i, st.Size)
				}
			}
		}
		mount.log.mu.Unlock()

		for i := range files {
			name := fmt.Sprint("file", i)
			writeFile(t, tree, name, strings.Repeat("x", size))
			if i%3 == 0 {
				must(t, tree.Rename(name, fmt.Sprint("renamed", i)))
			}
			mkdir(t, tree, fmt.Sprint("later", i))
			time.Sleep(7 * time.Millisecond)
			if i == files/2 {
				start := time.Now()
				must(t, mount.manager.WaitLogged(t.Context()))
				if took := time.Since(start); took > 50*time.Millisecond {
					t.Errorf("a caller waited %v for the flush of closed files", took)
				}
			}
		}

		must(t, mount.manager.WaitLogged(t.Context()))
		if seen < files {
			t.Errorf("only %d names were seen", seen)
		}
	})
}

// The daemon crashes while some slots are filled and others are not. The next one finds every file whole.
func TestPartlyFilledSlotsSurviveACrash(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		mount := newMount(t, dir)
		tree := mount.startJournaledTree(t)
		text := strings.Repeat("x", 1000)

		mount.log.setPaused(true)
		for i := range 20 {
			writeFile(t, tree, fmt.Sprint("file", i), text)
			mkdir(t, tree, fmt.Sprint("later", i))
			if i%2 == 0 {
				must(t, tree.Rename(fmt.Sprint("file", i), fmt.Sprint("later", i, "/file")))
			}
			time.Sleep(20 * time.Millisecond) // so the first files are flushed, and the last ones are not
		}

		want := describeTree(t, tree, ".")
		successor := mount.startSuccessor("")
		replayJournal(t, successor, mount.readLeftovers(dir))
		if got := describeTree(t, successor.otherMount(), "."); !slices.Equal(got, want) {
			t.Errorf("after the crash:\n%s\nbefore:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// Another mount looks into a new directory, or an acquired one with write-back caching, while files there wait for
// their flush. It waits for a moment only, and sees every closed file whole.
func TestRecallPromptlyShowsClosedFilesWhole(t *testing.T) {
	runWithAndWithoutWriteBack(t, checkRecallsOfClosedFiles)
}

func checkRecallsOfClosedFiles(t *testing.T, writeBack bool) {
	for seed := range testenv.Seeds(t, seedCount()) {
		clocktest.Run(t, func(t *testing.T) {
			sim := newSimulatedCluster(t, seed, 2)
			sim.start()
			makeExistingDir(t, sim.mounts[0].log, 0) // mounts answer after the first release
			ours, theirs := fstest.Paths(sim.mounts[0].fs), fstest.Paths(sim.mounts[1].fs)

			for round := range 10 {
				dir := fmt.Sprint("dir", round)
				files := 1 + int(sim.randomInt(40))
				if writeBack { // half of the files are overwritten
					sim.acquireWriteBackDir(dir, files/2)
				} else {
					must(t, ours.Mkdir(dir))
				}

				for i := range files {
					name := fmt.Sprint(dir, "/", i)
					writeFile(t, ours, name, strings.Repeat("x", 1000))
					switch sim.randomInt(6) {
					case 0:
						must(t, ours.Rename(name, name+"renamed"))
					case 1:
						must(t, ours.Remove(name))
					case 2:
						must(t, ours.Chmod(name, 0o600))
					case 3:
						must(t, ours.Truncate(name, 10))
						overwriteFile(t, ours, name, strings.Repeat("y", 1000), 0)
					}
					sim.sleepUpTo(10 * time.Millisecond)
				}

				start := time.Now()
				names, err := theirs.List(dir)
				must(t, err)
				for _, name := range names {
					if st, err := theirs.Stat(dir + "/" + name); err != nil || st.Size != 1000 {
						t.Errorf("seed %d: %s has %d bytes, %v", seed, name, st.Size, err)
					}
				}
				if took := time.Since(start); took > time.Second {
					t.Errorf("seed %d: the look at %d files took %v", seed, len(names), took)
				}
			}
		})
	}
}

// acquireWriteBackDir lets the second mount make a directory with commit=writeback and some files, and lets the first
// one acquire it.
func (c *simulatedCluster) acquireWriteBackDir(dir string, files int) {
	t := c.t
	holder, maker := c.mounts[0], c.mounts[1]
	theirs := fstest.Paths(maker.fs)
	mkdir(t, theirs, dir)
	for i := range files {
		writeFile(t, theirs, fmt.Sprint(dir, "/", i), oldText)
	}
	ino := inoOf(t, theirs, dir)
	time.Sleep(time.Second)
	if !maker.manager.GiveUpAll(t.Context()) {
		t.Fatal("the second mount keeps delegations")
	}

	_, err := maker.log.Apply(t.Context(), meta.SetWriteBack{Dir: ino, On: true})
	must(t, err)
	changeUntilAcquired(t, subtree{fstest.Paths(holder.fs), dir}, func() bool { return holder.manager.Delegated(ino) })
}

// changeUntilAcquired renames a link in an existing directory until the mount has acquired the directory with its
// files. It leaves the names as they were.
func changeUntilAcquired(t *testing.T, dir fstest.Tree, isAcquired func() bool) {
	t.Helper()
	must(t, dir.Symlink("target", "link0"))
	renames := 0
	for ; !isAcquired(); renames++ {
		if renames == 1000 {
			t.Fatal("the directory is not acquired")
		}
		must(t, dir.Rename(fmt.Sprint("link", renames), fmt.Sprint("link", renames+1)))
		time.Sleep(10 * time.Millisecond)
	}
	must(t, dir.Remove(fmt.Sprint("link", renames)))
}
