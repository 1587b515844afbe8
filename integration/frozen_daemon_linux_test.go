package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

// A frozen mount also gives no stale answer on kernels that cannot expire names at once. No other programs run here.
func TestFrozenMountGivesNoStaleAnswer(t *testing.T) {
	test := func(t *testing.T, opts harness.Options, rounds int) {
		c := harness.Start(t, 3, opts)
		for round := range rounds {
			p := c.Peer(round%3 + 1)
			probe := newStalenessProbe(t, p, otherPeers(c, p)[0], leaderStallLimit)
			probe.cacheAndWatch()
			p.FreezeDaemon()
			probe.changeFiles()
			sleep(time.Second)
			p.Thaw()
			probe.verifyAndStop()
			p.WaitReady()
			c.WaitHealthy()
		}
	}
	t.Run("old kernel", func(t *testing.T) { test(t, harness.Options{Env: oldKernelEnv}, 1) })
	if harness.Soak() {
		t.Run("this kernel, often", func(t *testing.T) { test(t, harness.Options{}, 30) })
		t.Run("old kernel, often", func(t *testing.T) { test(t, harness.Options{Env: oldKernelEnv}, 30) })
	}
}

// openFileStaleLimit is how long a frozen mount may show the old attributes of a file that is open there.
const openFileStaleLimit = 10 * time.Second

// Programs on a frozen mount see the old size and times of their open files for ten seconds at most. Then they wait, as
// programs that use paths do at once.
func TestFrozenMountExpiresOpenFiles(t *testing.T) {
	harness.Parallel(t)
	t.Run("young files", func(t *testing.T) { checkFreezeWithOpenFiles(t, harness.Options{}) })
	t.Run("old files", func(t *testing.T) { checkFreezeWithOpenFiles(t, harness.Options{Env: oldFilesEnv}) })
}

func checkFreezeWithOpenFiles(t *testing.T, opts harness.Options) {
	harness.Parallel(t)
	c := harness.Start(t, 3, opts)
	frozen, writer := c.Peer(1), c.Peer(2)
	if err := errors.Join(os.Mkdir(writer.Path("dir"), 0o755),
		writeFile(writer.Path("file"), []byte("old"))); err != nil {
		t.Fatal(err)
	}

	names := []string{"file", "dir"}
	var openFiles []*os.File
	for _, name := range names {
		f, err := os.Open(frozen.Path(name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Stat(); err != nil {
			t.Fatal(err)
		}
		openFiles = append(openFiles, f)
	}

	frozen.FreezeDaemon()
	if err := errors.Join(writeFile(writer.Path("file"), []byte("newer")),
		writeFile(writer.Path("dir", "name"), nil)); err != nil {
		t.Error(err)
	}
	sleep(openFileStaleLimit)

	var stats sync.WaitGroup
	for i, f := range openFiles {
		stats.Go(func() {
			got, err := f.Stat()
			if err != nil {
				t.Error(err)
				return
			}
			want, err := os.Stat(writer.Path(names[i]))
			if err != nil || got.Size() != want.Size() || !got.ModTime().Equal(want.ModTime()) {
				t.Errorf("%s: %d bytes of %v, and %v (%v) is what others see", names[i], got.Size(), got.ModTime(),
					want, err)
			}
		})
	}

	sleep(time.Second) // the calls wait meanwhile
	frozen.Thaw()
	stats.Wait()
}

// stalenessProbe is a set of files that the kernel of a peer has cached before the peer is frozen, with their true
// state.
type stalenessProbe struct {
	t             *testing.T
	frozen        *harness.Peer
	writer        *harness.Peer
	stallLimit    time.Duration // how long a call on another mount may wait for the frozen peer
	dir           string
	stop          chan struct{}
	statLoops     sync.WaitGroup
	delegatedFile *os.File // a new file in the frozen mount, which still has its delegation

	mu       sync.Mutex
	expected map[string]string // the last acknowledged state of each file: its content, or gone
}

const (
	probeFileCount = 40
	fileGone       = "gone"
)

func newStalenessProbe(t *testing.T, frozen, writer *harness.Peer, stallLimit time.Duration) *stalenessProbe {
	t.Helper()
	probe := &stalenessProbe{
		t:          t,
		frozen:     frozen,
		writer:     writer,
		stallLimit: stallLimit,
		stop:       make(chan struct{}),
		expected:   map[string]string{},
	}
	probe.dir = fmt.Sprintf("memory-%d", time.Now().UnixNano())
	if err := os.Mkdir(writer.Path(probe.dir), 0o755); err != nil {
		t.Fatal(err)
	}

	for i := range probeFileCount {
		probe.setExpected(probe.name(i), fileGone)
		if i%4 != 3 {
			probe.writeFile(probe.name(i), "old")
			probe.setExpected(probe.name(i), "old")
		}
	}
	return probe
}

func (probe *stalenessProbe) name(i int) string {
	return filepath.Join(probe.dir, fmt.Sprintf("f%d", i))
}

func (probe *stalenessProbe) writeFile(name, text string) {
	if err := os.WriteFile(probe.writer.Path(name), []byte(text), 0o644); err != nil {
		probe.t.Fatal(err)
	}
}

func (probe *stalenessProbe) setExpected(name, text string) {
	probe.mu.Lock()
	defer probe.mu.Unlock()
	probe.expected[name] = text
}

func (probe *stalenessProbe) getExpected(name string) string {
	probe.mu.Lock()
	defer probe.mu.Unlock()
	return probe.expected[name]
}

// cacheAndWatch makes the kernel cache the files, missing ones included. It then starts programs that look at them
// until verifyAndStop is called. A stat must show every change that was acknowledged before it began.
func (probe *stalenessProbe) cacheAndWatch() {
	for range 2 {
		for i := range probeFileCount {
			if _, err := os.Stat(probe.frozen.Path(probe.name(i))); (err == nil) != (i%4 != 3) {
				probe.t.Errorf("%s: %v", probe.name(i), err)
			}
		}
	}

	var err error
	probe.delegatedFile, err = os.Create(probe.frozen.Path(probe.dir, "held"))
	if err != nil {
		probe.t.Fatal(err)
	}
	if _, err := probe.delegatedFile.WriteString("held"); err != nil {
		probe.t.Fatal(err)
	}

	for i := range probeFileCount {
		probe.statLoops.Go(func() { probe.statRepeatedly(probe.name(i)) })
	}
}

func (probe *stalenessProbe) statRepeatedly(name string) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-probe.stop:
			return
		case <-ticker.C:
		}

		before := probe.getExpected(name)
		info, err := os.Stat(probe.frozen.Path(name))
		if probe.getExpected(name) != before {
			continue // changed meanwhile: both answers are right
		}
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			probe.t.Errorf("stat of %s: %v", name, err)
		case (err != nil) != (before == fileGone):
			probe.t.Errorf("%s was %q before the stat, which says %v", name, before, err)
		case err == nil && info.Size() != int64(len(before)):
			probe.t.Errorf("%s was %q before the stat, which says %d bytes", name, before, info.Size())
		}
	}
}

// changeFiles first looks at a file that is delegated to the frozen mount, and then changes all other files.
func (probe *stalenessProbe) changeFiles() {
	start := time.Now()
	_, err := os.Stat(probe.writer.Path(probe.dir, "held"))
	if took := time.Since(start); err != nil || took > withMargin(probe.stallLimit) {
		probe.t.Errorf("a stat of what the frozen mount had to itself took %v: %v", took, err)
	} else {
		probe.t.Logf("a stat of what the frozen mount had to itself took %v", took.Round(time.Millisecond))
	}

	for i := range probeFileCount {
		name := probe.name(i)
		text := "newer"
		switch i % 4 {
		case 0, 3: // rewrite or create
			probe.writeFile(name, text)
		case 1: // remove
			text = fileGone
			if err := os.Remove(probe.writer.Path(name)); err != nil {
				probe.t.Fatal(err)
			}
		case 2: // replace with another file
			probe.writeFile(name+".tmp", text)
			if err := os.Rename(probe.writer.Path(name+".tmp"), probe.writer.Path(name)); err != nil {
				probe.t.Fatal(err)
			}
		}
		probe.setExpected(name, text)
	}
}

// verifyAndStop reads all files on the mount after it woke, and removes them.
func (probe *stalenessProbe) verifyAndStop() {
	probe.t.Helper()
	for i := range probeFileCount {
		name := probe.name(i)
		got, err := os.ReadFile(probe.frozen.Path(name))
		if want := probe.getExpected(name); (want == fileGone) != errors.Is(err, fs.ErrNotExist) ||
			(err == nil && string(got) != want) {
			probe.t.Errorf("after waking %s reads %q, %v instead of %q", name, got, err, want)
		}
	}

	if err := probe.delegatedFile.Close(); err != nil {
		probe.t.Error(err)
	}
	if got, err := os.ReadFile(probe.writer.Path(probe.dir, "held")); err != nil || string(got) != "held" {
		probe.t.Errorf("what was written before the freeze reads %q, %v", got, err)
	}
	entries, err := os.ReadDir(probe.frozen.Path(probe.dir))
	if want := probeFileCount - probeFileCount/4 + 1; err != nil || len(entries) != want {
		probe.t.Errorf("after waking %d names are listed instead of %d: %v", len(entries), want, err)
	}

	close(probe.stop)
	probe.statLoops.Wait()
	if err := os.RemoveAll(probe.frozen.Path(probe.dir)); err != nil {
		probe.t.Error(err)
	}
}
