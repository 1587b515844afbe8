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
			m := newMemory(t, p, others(c, p)[0], leaderStall)
			m.learn()
			p.FreezeDaemon()
			m.change()
			after(time.Second)
			p.Thaw()
			m.end()
			p.WaitReady()
			c.WaitHealthy()
		}
	}
	t.Run("old kernel", func(t *testing.T) { test(t, harness.Options{Env: oldKernel}, 1) })
	if harness.Soak() {
		t.Run("this kernel, often", func(t *testing.T) { test(t, harness.Options{}, 30) })
		t.Run("old kernel, often", func(t *testing.T) { test(t, harness.Options{Env: oldKernel}, 30) })
	}
}

// openStale is how long a frozen mount may show the old attributes of a file that is open there.
const openStale = 10 * time.Second

// Programs on a frozen mount see the old size and times of their open files for ten seconds at most. Then they wait, as
// programs that use paths do at once.
func TestFrozenMountExpiresOpenFiles(t *testing.T) {
	harness.Together(t)
	t.Run("young files", func(t *testing.T) { freezeWithOpenFiles(t, harness.Options{}) })
	t.Run("old files", func(t *testing.T) { freezeWithOpenFiles(t, harness.Options{Env: oldFiles}) })
}

func freezeWithOpenFiles(t *testing.T, opts harness.Options) {
	harness.Together(t)
	c := harness.Start(t, 3, opts)
	frozen, writer := c.Peer(1), c.Peer(2)
	if err := errors.Join(os.Mkdir(writer.Path("dir"), 0o755), put(writer.Path("file"), []byte("old"))); err != nil {
		t.Fatal(err)
	}

	names := []string{"file", "dir"}
	var open []*os.File
	for _, name := range names {
		f, err := os.Open(frozen.Path(name))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Stat(); err != nil {
			t.Fatal(err)
		}
		open = append(open, f)
	}

	frozen.FreezeDaemon()
	if err := errors.Join(put(writer.Path("file"), []byte("newer")), put(writer.Path("dir", "name"), nil)); err != nil {
		t.Error(err)
	}
	after(openStale)

	var looks sync.WaitGroup
	for i, f := range open {
		looks.Go(func() {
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

	after(time.Second) // the calls wait meanwhile
	frozen.Thaw()
	looks.Wait()
}

// memory is a set of files that the kernel of a peer has cached before the peer is frozen, with their true state.
type memory struct {
	t       *testing.T
	frozen  *harness.Peer
	writer  *harness.Peer
	promise time.Duration // how long a call on another mount may wait for the frozen peer
	dir     string
	stop    chan struct{}
	look    sync.WaitGroup
	held    *os.File // a new file in the frozen mount, which still has its delegation

	mu    sync.Mutex
	truth map[string]string // the last acknowledged state of each file: its content, or gone
}

const (
	memories = 40
	gone     = "gone"
)

func newMemory(t *testing.T, frozen, writer *harness.Peer, promise time.Duration) *memory {
	t.Helper()
	m := &memory{t: t, frozen: frozen, writer: writer, promise: promise, stop: make(chan struct{}),
		truth: map[string]string{}}
	m.dir = fmt.Sprintf("memory-%d", time.Now().UnixNano())
	if err := os.Mkdir(writer.Path(m.dir), 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range memories {
		m.tell(m.name(i), gone)
		if i%4 != 3 {
			m.put(m.name(i), "old")
			m.tell(m.name(i), "old")
		}
	}
	return m
}

func (m *memory) name(i int) string { return filepath.Join(m.dir, fmt.Sprintf("f%d", i)) }

func (m *memory) put(name, text string) {
	if err := os.WriteFile(m.writer.Path(name), []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

func (m *memory) tell(name, text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.truth[name] = text
}

func (m *memory) told(name string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.truth[name]
}

// learn makes the kernel cache the files, missing ones included. It then starts programs that look at them until end is
// called. An answer must show every change that was acknowledged before the question.
func (m *memory) learn() {
	for range 2 {
		for i := range memories {
			if _, err := os.Stat(m.frozen.Path(m.name(i))); (err == nil) != (i%4 != 3) {
				m.t.Errorf("%s: %v", m.name(i), err)
			}
		}
	}

	var err error
	m.held, err = os.Create(m.frozen.Path(m.dir, "held"))
	if err != nil {
		m.t.Fatal(err)
	}
	if _, err := m.held.WriteString("held"); err != nil {
		m.t.Fatal(err)
	}

	for i := range memories {
		m.look.Go(func() { m.keepAsking(m.name(i)) })
	}
}

func (m *memory) keepAsking(name string) {
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	for {
		select {
		case <-m.stop:
			return
		case <-pace.C:
		}

		before := m.told(name)
		info, err := os.Stat(m.frozen.Path(name))
		if m.told(name) != before {
			continue // changed meanwhile: both answers are right
		}
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			m.t.Errorf("stat of %s: %v", name, err)
		case (err != nil) != (before == gone):
			m.t.Errorf("%s was %q before the stat, which says %v", name, before, err)
		case err == nil && info.Size() != int64(len(before)):
			m.t.Errorf("%s was %q before the stat, which says %d bytes", name, before, info.Size())
		}
	}
}

// change first looks at a file that is delegated to the frozen mount, and then changes all other files.
func (m *memory) change() {
	began := time.Now()
	_, err := os.Stat(m.writer.Path(m.dir, "held"))
	if took := time.Since(began); err != nil || took > allowed(m.promise) {
		m.t.Errorf("a stat of what the frozen mount had to itself took %v: %v", took, err)
	} else {
		m.t.Logf("a stat of what the frozen mount had to itself took %v", took.Round(time.Millisecond))
	}

	for i := range memories {
		name := m.name(i)
		text := "newer"
		switch i % 4 {
		case 0, 3: // rewrite or create
			m.put(name, text)
		case 1: // remove
			text = gone
			if err := os.Remove(m.writer.Path(name)); err != nil {
				m.t.Fatal(err)
			}
		case 2: // replace with another file
			m.put(name+".tmp", text)
			if err := os.Rename(m.writer.Path(name+".tmp"), m.writer.Path(name)); err != nil {
				m.t.Fatal(err)
			}
		}
		m.tell(name, text)
	}
}

// end reads all files on the mount after it woke, and removes them.
func (m *memory) end() {
	m.t.Helper()
	for i := range memories {
		name := m.name(i)
		got, err := os.ReadFile(m.frozen.Path(name))
		if want := m.told(name); (want == gone) != errors.Is(err, fs.ErrNotExist) ||
			(err == nil && string(got) != want) {
			m.t.Errorf("after waking %s reads %q, %v instead of %q", name, got, err, want)
		}
	}

	if err := m.held.Close(); err != nil {
		m.t.Error(err)
	}
	if got, err := os.ReadFile(m.writer.Path(m.dir, "held")); err != nil || string(got) != "held" {
		m.t.Errorf("what was written before the freeze reads %q, %v", got, err)
	}
	entries, err := os.ReadDir(m.frozen.Path(m.dir))
	if want := memories - memories/4 + 1; err != nil || len(entries) != want {
		m.t.Errorf("after waking %d names are listed instead of %d: %v", len(entries), want, err)
	}

	close(m.stop)
	m.look.Wait()
	if err := os.RemoveAll(m.frozen.Path(m.dir)); err != nil {
		m.t.Error(err)
	}
}
