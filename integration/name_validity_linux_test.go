package integration

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/integration/harness"
)

// oldFilesEnv gives the name of every file the long validity, however young the file is.
var oldFilesEnv = []string{"DFS_FORCE_OLD_FILES=1"}

// shortNameValidity is the time after which the kernel looks up a name with the short validity again.
const shortNameValidity = coherence.NameValidity + coherence.DeliverySlack

func needLongNames(t *testing.T) {
	if !kernelAtLeast(t, 6, 18) {
		t.Skip("needs Linux 6.18")
	}
}

// cachedFolder is a folder of files that a reader has cached and that a writer changes.
type cachedFolder struct {
	t              *testing.T
	reader, writer *harness.Peer
	dir            string
}

const cachedFiles = 30

func newCachedFolder(t *testing.T, reader, writer *harness.Peer, dir string) cachedFolder {
	f := cachedFolder{t, reader, writer, dir}
	must(t, os.Mkdir(reader.Path(dir), 0o755))
	for i := range cachedFiles {
		must(t, writeFile(f.path(reader, i), []byte("old")))
	}
	f.statAll(writer) // ends the delegations
	f.statAll(reader)
	return f
}

func (f cachedFolder) path(p *harness.Peer, i int) string { return p.Path(f.dir, fmt.Sprint(i)) }

func (f cachedFolder) statAll(p *harness.Peer) {
	for i := range cachedFiles {
		_, err := os.Stat(f.path(p, i))
		must(f.t, err)
	}
}

// countRequests returns the reader's requests for a stat of each file after a pause.
func (f cachedFolder) countRequests(pause time.Duration) int {
	sleep(pause)
	const metric = "dfs_mount_request_seconds_count"
	before := f.reader.Metric(metric)
	f.statAll(f.reader)
	return int(f.reader.Metric(metric) - before)
}

// awaitLongNames returns when the reader has cached the files' names with the long validity, and their listing.
func (f cachedFolder) awaitLongNames() {
	waitUntil(f.t, "the names are long", func() bool { return f.countRequests(shortNameValidity) < cachedFiles/4 })
	f.listing(f.reader)
}

func (f cachedFolder) listing(p *harness.Peer) string {
	entries, err := os.ReadDir(p.Path(f.dir))
	must(f.t, err)
	return fmt.Sprint(entries)
}

// changeFile removes, renames or replaces a file.
func (f cachedFolder) changeFile(i int) {
	path := f.path(f.writer, i)
	switch i % 3 {
	case 0:
		must(f.t, os.Remove(path))
	case 1:
		must(f.t, os.Rename(path, path+".moved"))
	case 2:
		must(f.t, errors.Join(writeFile(path+".new", []byte("newer")), os.Rename(path+".new", path)))
	}
}

func (f cachedFolder) changeAll() {
	for i := range cachedFiles {
		f.changeFile(i)
	}
}

// verifyFile compares what both mounts show of a file.
func (f cachedFolder) verifyFile(i int) {
	describe := func(p *harness.Peer) string {
		var st unix.Stat_t
		err := unix.Stat(f.path(p, i), &st)
		return fmt.Sprintf("inode %d with %d bytes (%v)", st.Ino, st.Size, err)
	}
	if got, want := describe(f.reader), describe(f.writer); got != want {
		f.t.Errorf("file %d is %s instead of %s", i, got, want)
	}
}

func (f cachedFolder) verifyAll() {
	for i := range cachedFiles {
		f.verifyFile(cachedFiles - 1 - i) // the newest change first
	}
	if got, want := f.listing(f.reader), f.listing(f.writer); got != want {
		f.t.Errorf("the listing is %s instead of %s", got, want)
	}
}

// keepBusy lets the reader change the folder, and so lock it, until stop is called.
func (f cachedFolder) keepBusy() (stop func()) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for path := f.reader.Path(f.dir, "busy"); !stopped.Load(); {
			if err := errors.Join(os.Symlink("x", path), os.Remove(path)); err != nil {
				f.t.Error(err)
				return
			}
		}
	})
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

func (f cachedFolder) changeWithConflict() {
	for i := 0; i < cachedFiles; i += 10 {
		file, err := os.Open(f.path(f.reader, cachedFiles-1-i))
		must(f.t, err)
		defer file.Close()
	}
	defer f.keepBusy()()
	for i := range cachedFiles {
		f.changeFile(i)
		f.verifyFile(i)
	}
}

func (f cachedFolder) changeWhileFrozen() {
	f.reader.FreezeDaemon()
	f.changeAll()
	time.AfterFunc(shortNameValidity, f.reader.Thaw)
}

// betweenDaemons kills the daemon, and calls fn before the next one starts. The guard gets no chance to expire names.
func (f cachedFolder) betweenDaemons(fn func()) {
	guard := f.reader.Guard()
	if guard == 0 {
		f.t.Fatal("the mount has no guard")
	}
	must(f.t, unix.Kill(guard, unix.SIGSTOP))
	restart := f.reader.CrashWithoutRestart()
	defer restart()
	must(f.t, unix.Kill(guard, unix.SIGKILL))
	fn()
}

func (f cachedFolder) changeWhileKilled() { f.betweenDaemons(f.changeAll) }

// killWithInnerMount mounts a file system inside the drive between two daemons, so the second may not expire the names.
func (f cachedFolder) killWithInnerMount() {
	needMounts(f.t)
	mountPoint := f.reader.Path("inner")
	must(f.t, os.Mkdir(mountPoint, 0o755))
	fd, err := unix.Open(mountPoint, unix.O_PATH|unix.O_CLOEXEC, 0)
	must(f.t, err)
	defer unix.Close(fd)
	defer unix.Unmount(mountPoint, unix.MNT_DETACH)

	f.betweenDaemons(func() {
		must(f.t, unix.Mount("tmpfs", fmt.Sprint("/proc/self/fd/", fd), "tmpfs", 0, ""))
		f.changeAll()
	})

	f.verifyAll()
	var inner unix.Statfs_t
	if err := unix.Statfs(mountPoint, &inner); err != nil || inner.Type != unix.TMPFS_MAGIC {
		f.t.Errorf("the inner mount is gone: %v", err)
	}
}

// changeOnReader makes the changes through the reader's kernel, which uses each file meanwhile. That is no conflict.
func (f cachedFolder) changeOnReader() {
	const expiry = "all names expire"
	before := f.reader.CountInLog(expiry)
	f.writer = f.reader
	f.changeAll()
	if f.reader.CountInLog(expiry) > before {
		f.t.Error("the mount's own changes have expired all names")
	}
}

// changeAfterReload ends with a delegation, whose changes cause notifies only for the long names that the new daemon
// knows.
func (f cachedFolder) changeAfterReload() {
	f.reader.Reload()
	f.reader.WaitReady()
	f.changeUnderDelegation()
}

// changeUnderDelegation lets the writer acquire the folder with its files before it changes them.
func (f cachedFolder) changeUnderDelegation() {
	path := f.writer.Path(f.dir, "busy")
	for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); sleep(10 * time.Millisecond) {
		must(f.t, errors.Join(os.Symlink("x", path), os.Remove(path)))
	}
	f.changeAll()
}

// changeByRestore lets the reader's own daemon replace the files, which its kernel does not see.
func (f cachedFolder) changeByRestore() {
	restoreTime := time.Now()
	for i := range cachedFiles {
		path := f.path(f.writer, i)
		must(f.t, errors.Join(writeFile(path+".new", []byte("newer")), os.Rename(path+".new", path)))
	}
	f.awaitLongNames()
	defer f.keepBusy()()
	mustCtl(f.t, f.reader, "restore", f.reader.Path(f.dir), "--at", restoreTime.Format(time.RFC3339Nano), "--yes")
	mustRead(f.t, f.path(f.reader, 0), []byte("old"))
}

func TestLongNamesStayFresh(t *testing.T) {
	if harness.InotifyEnabled() {
		t.Skip("a mount with inotify has no long names")
	}
	needLongNames(t)
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Env: oldFilesEnv, Args: longCutOffArgs})
	for _, event := range []struct {
		name string
		run  func(cachedFolder)
	}{
		{"own changes", cachedFolder.changeOnReader},
		{"delegation", cachedFolder.changeUnderDelegation},
		{"conflict", cachedFolder.changeWithConflict},
		{"restore", cachedFolder.changeByRestore},
		{"freeze", cachedFolder.changeWhileFrozen},
		{"kill", cachedFolder.changeWhileKilled},
		{"reload", cachedFolder.changeAfterReload},
		{"inner mount", cachedFolder.killWithInnerMount},
	} {
		t.Run(event.name, func(t *testing.T) {
			f := newCachedFolder(t, c.Peer(2), c.Peer(1), event.name)
			f.awaitLongNames()
			event.run(f)
			f.verifyAll()
			f.reader.WaitReady()
		})
	}
}

func TestLongNamesEndBeforeARest(t *testing.T) {
	needLongNames(t)
	harness.Parallel(t)
	c := startResting(t, 2, harness.Options{Env: oldFilesEnv})
	f := newCachedFolder(t, c.Peer(2), c.Peer(1), "dir")
	f.awaitLongNames()
	awaitRest(t, c, f.reader)
	f.changeAll()
	f.verifyAll()
}

// The attributes of a file last as long as its long name.
func TestLongNamesSaveRequests(t *testing.T) {
	needLongNames(t)
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Env: oldFilesEnv}).Peer(1)
	f := newCachedFolder(t, p, p, "dir")
	for range 5 { // a late lease ends all long names
		f.awaitLongNames()
		if f.countRequests(coherence.GuardedValidity+time.Second) < cachedFiles/4 {
			return
		}
	}
	t.Error("the kernel asks about each file again")
}

// On old kernels each stat after 250 ms costs one request, also for old files. Only the directories cost some more.
func TestNamesStayShortOnOldKernels(t *testing.T) {
	harness.Parallel(t)
	opts := harness.Options{Env: oldFilesEnv}
	if kernelAtLeast(t, 6, 16) {
		opts.Env = append(opts.Env, oldKernelEnv...)
	}
	p := harness.Start(t, 1, opts).Peer(1)
	f := newCachedFolder(t, p, p, "dir")
	fewest := f.countRequests(shortNameValidity)
	for range 9 {
		fewest = min(fewest, f.countRequests(shortNameValidity))
	}
	t.Logf("%d requests for %d files", fewest, cachedFiles)
	if fewest < cachedFiles || fewest > cachedFiles+cachedFiles/4 {
		t.Error("that is not one request for each file")
	}
}
