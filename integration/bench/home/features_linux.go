package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"dfs/net/procstat"
)

// featureRows measure the features around the mount, on three peers.
var featureRows = slices.Concat(turnRows, []benchmark{
	{"batch", "a batch of 10,000 different programs", nil, batchTime},
})

// turnRows are set up once for all rounds, and measure with eachRound.
var turnRows = []benchmark{
	{"snapshot", "a snapshot and a backup of 50,000 files", []string{"restic", "rsync"}, snapshotCosts},
	{"trash", "a trash that grows to 200,000 entries", nil, trashCosts},
	{"restore", "trees of 20,000 and 200,000 names return from the trash", nil, restoreTimes},
	{"output", "55 MB of a task's output from another peer", []string{"parallel"}, outputCost},
	{"output-far", "a task's output at 40 ms", nil, outputFromAfar},
	{"webdav", "downloads by WebDAV without TLS", []string{"rclone", "zip"}, downloadCosts},
}

// startThree starts three peers without limits.
func (t *trial) startThree() mountedDrive { return t.start(&machine{}, &machine{}, &machine{}) }

// processorTime returns the time of all processes of the trial, also of those that have ended. It leaves out this
// process, which verifies the results and plays the delay lines.
func (t *trial) processorTime() time.Duration {
	var ended unix.Rusage
	t.check(unix.Getrusage(unix.RUSAGE_CHILDREN, &ended))
	sum := time.Duration(ended.Utime.Nano() + ended.Stime.Nano())

	entries, err := os.ReadDir("/proc")
	t.check(err)
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && pid != os.Getpid() {
			sum += timeOfProcess(pid)
		}
	}
	return sum
}

// timeOfProcess returns the time of a process and of the children that it has collected, or 0 if it is gone. It reads
// the process's clock, because the ticks in /proc are too coarse for a command of a few milliseconds.
func timeOfProcess(pid int) time.Duration {
	const schedulerClock = 2
	clock := int32(^pid<<3 | schedulerClock) // as clock_getcpuclockid(3) computes it

	var own unix.Timespec
	stat, err := procstat.Read(pid)
	if err != nil || unix.ClockGettime(clock, &own) != nil {
		return 0
	}
	return time.Duration(own.Nano()) + stat.ChildCPU
}

// awaitIdle returns when all processes together have used less than a tenth of a core, or t.idleCores, for half a
// second.
func (t *trial) awaitIdle() {
	const span = 500 * time.Millisecond
	t.await("the end of background work", func() bool {
		before := t.processorTime()
		time.Sleep(span)
		return (t.processorTime() - before).Seconds() < span.Seconds()*max(0.1, t.idleCores)
	})
}

// cost returns the processor seconds that pass during work.
func (t *trial) cost(work func()) float64 {
	before := t.processorTime()
	work()
	return (t.processorTime() - before).Seconds()
}

// reportCost reports the cost of work in each round, and returns the median.
func (t *trial) reportCost(name string, work func()) float64 {
	var seconds []float64
	t.eachRound(func() { seconds = append(seconds, t.cost(work)) })
	for _, s := range seconds {
		t.headline(name, s)
	}
	return median(seconds)
}

// wantOutput runs dfsctl, and fails unless it succeeds and prints exactly this text.
func (t *trial) wantOutput(m *machine, want string, args ...string) {
	if got, code := m.peer.Ctl(args...); code != 0 || got != want {
		t.Fatalf("dfsctl %v: got exit code %d and %.1000q, want 0 and %.1000q", args, code, got, want)
	}
}

// passwordFile returns a private file with the password.
func (t *trial) passwordFile() string {
	path := filepath.Join(t.TempDir(), "password")
	t.check(os.WriteFile(path, []byte(password), 0o600))
	return path
}

const password = "only for this trial"

// fileTree is a directory with folders of small files.
type fileTree []fileSet

// newFileTree returns a tree with a scaled number of files, and up to 100 in each folder.
func newFileTree(dir string, files, size int) (tree fileTree) {
	const perFolder = 100
	for left := scaled(files); left > 0; left -= perFolder {
		tree = append(tree, fileSet{filepath.Join(dir, strconv.Itoa(len(tree))), min(left, perFolder), size})
	}
	return tree
}

func (tree fileTree) count() (files int) {
	for _, s := range tree {
		files += s.count
	}
	return files
}

// create creates the files of a folder. Empty ones are made with mknod, which takes fewer requests than open and close.
func create(s fileSet, root string) error {
	if s.size > 0 {
		return s.write(root)
	}

	err := os.MkdirAll(filepath.Join(root, s.dir), 0o755)
	for _, name := range s.names() {
		err = errors.Join(err, unix.Mknod(filepath.Join(root, name), unix.S_IFREG|0o644, 0))
	}
	return err
}

// forEach calls use for all folders. Several calls run at once, because a single caller mostly waits for the mount.
func (tree fileTree) forEach(root string, use func(s fileSet, root string) error) error {
	var calls errgroup.Group
	calls.SetLimit(4)
	for _, s := range tree {
		calls.Go(func() error { return use(s, root) })
	}
	return calls.Wait()
}
