package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Promised limits when a peer falls silent. allowed adds a margin for a busy machine, above all in short runs.
const (
	leaderStall = 5 * time.Second
	otherStall  = time.Second
)

func allowed(promise time.Duration) time.Duration {
	if harness.Soak() {
		return promise * 5 / 4
	}
	return 2 * promise
}

// stalls records the longest time of each kind of operation.
type stalls struct {
	mu    sync.Mutex
	worst map[string]time.Duration
	ops   int
}

// measure runs an operation and records its time.
func (s *stalls) measure(kind string, op func() error) error {
	began := time.Now()
	err := op()
	took := time.Since(began)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ops++
	s.worst[kind] = max(s.worst[kind], took)
	if err != nil {
		return fmt.Errorf("%s after %v: %w", kind, took, err)
	}
	return nil
}

func (s *stalls) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	fmt.Fprintf(&b, "%d operations, the longest", s.ops)
	for _, kind := range slices.Sorted(maps.Keys(s.worst)) {
		fmt.Fprintf(&b, " %s %v", kind, s.worst[kind].Round(time.Millisecond))
	}
	return b.String()
}

// load runs programs in several mounts. They copy files in, read them and rename directories, and check each other's
// changes.
type load struct {
	t      *testing.T
	random *testenv.Chance
	pace   time.Duration // time between steps, at least 10 ms
	tag    string        // prefix of its file names

	mu    sync.Mutex
	files map[string]int // the closed files, with the seed of each, which also gives its size
	next  int
}

func newLoad(t *testing.T) *load {
	return &load{t: t, random: testenv.Rand(t), files: map[string]int{}}
}

func (l *load) name(n int) string { return fmt.Sprintf("%sfile-%d", l.tag, n) }

// sizeOf returns the size of file n: mostly small, some of several flush windows. All are stored on peers, and none in
// its inode.
func sizeOf(n int) int {
	switch n % 16 {
	case 3:
		return 1 << 20
	case 11:
		return 5<<20 + 13
	}
	return 300 + n*7919%60_000
}

// start starts programs in the mounts of peers. The result ends them and returns how long their operations took.
func (l *load) start(peers ...*harness.Peer) (end func() *stalls) {
	ctx, cancel := context.WithCancel(l.t.Context())
	s := &stalls{worst: map[string]time.Duration{}}
	var work sync.WaitGroup
	run := func(step func(i int) error) {
		work.Go(func() {
			pace := time.NewTicker(max(l.pace, 10*time.Millisecond)) // the test measures waiting times, not throughput
			defer pace.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				if err := step(i); err != nil {
					l.t.Error(err)
					return
				}
				select {
				case <-pace.C:
				case <-ctx.Done():
				}
			}
		})
	}
	for k, p := range peers {
		other := peers[(k+1)%len(peers)]
		run(func(int) error { return l.copyIn(s, p) })
		run(func(i int) error { return l.readOne(s, p, i) })
		run(func(i int) error { return rename(s, p, other, fmt.Sprintf("%sdir-%d-%d", l.tag, k, i%5)) })
	}
	return func() *stalls {
		cancel()
		work.Wait()
		return s
	}
}

func (l *load) copyIn(s *stalls, p *harness.Peer) error {
	l.mu.Lock()
	n := l.next
	l.next++
	l.mu.Unlock()
	name, data := l.name(n), content(uint64(n), sizeOf(n))
	var f *os.File
	err := s.measure("create", func() (err error) {
		f, err = os.OpenFile(p.Path(name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		return err
	})
	if err != nil {
		return err
	}
	defer f.Close()
	for rest := data; len(rest) > 0; {
		part := rest[:min(len(rest), 256<<10)]
		rest = rest[len(part):]
		if err := s.measure("write", func() error { _, err := f.Write(part); return err }); err != nil {
			return err
		}
	}
	if n%4 == 0 {
		if err := s.measure("fsync", f.Sync); err != nil {
			return err
		}
	}
	if err := s.measure("close", f.Close); err != nil {
		return err
	}
	l.mu.Lock()
	l.files[name] = n
	l.mu.Unlock()
	return nil
}

// readOne reads a random closed file. Every second time it is one of the latest.
func (l *load) readOne(s *stalls, p *harness.Peer, i int) error {
	l.mu.Lock()
	n := -1
	if len(l.files) > 0 {
		back := l.random.IntN(l.next)
		if i%2 == 0 {
			back = l.random.IntN(min(l.next, 8))
		}
		n = l.next - 1 - back
		if _, closed := l.files[l.name(n)]; !closed {
			n = -1
		}
	}
	l.mu.Unlock()
	if n < 0 {
		return nil
	}
	return l.check(s, p, n)
}

func (l *load) check(s *stalls, p *harness.Peer, n int) error {
	path := p.Path(l.name(n))
	var f *os.File
	if err := s.measure("open", func() (err error) { f, err = os.Open(path); return err }); err != nil {
		return err
	}
	defer f.Close()
	want := content(uint64(n), sizeOf(n))
	got := make([]byte, len(want)+1)
	have := 0
	for have < len(want) {
		var k int
		err := s.measure("read", func() (err error) {
			k, err = f.Read(got[have:min(len(got), have+256<<10)])
			return err
		})
		if err != nil {
			return fmt.Errorf("%s at %d of %d: %w", path, have, len(want), err)
		}
		have += k
	}
	if !bytes.Equal(got[:have], want) {
		return fmt.Errorf("%s differs", path)
	}
	return nil
}

// rename creates, renames and removes a directory on one mount, and checks each step on another.
func rename(s *stalls, p, other *harness.Peer, name string) error {
	to := name + "-moved"
	look := func(name string, there bool) error {
		return s.measure("stat", func() error {
			if _, err := os.Lstat(other.Path(name)); there != (err == nil) ||
				!there && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s: there %v, but stat says %v", other.Path(name), there, err)
			}
			return nil
		})
	}
	for _, step := range []func() error{
		func() error { return s.measure("mkdir", func() error { return os.Mkdir(p.Path(name), 0o755) }) },
		func() error { return look(name, true) },
		func() error { return s.measure("rename", func() error { return os.Rename(p.Path(name), p.Path(to)) }) },
		func() error { return look(name, false) },
		func() error { return look(to, true) },
		func() error { return s.measure("remove", func() error { return os.Remove(p.Path(to)) }) },
		func() error { return look(to, false) },
		func() error { return list(s, p) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// list reads the names in the drive's root, which become many thousands. It measures each call separately.
func list(s *stalls, p *harness.Peer) error {
	var dir *os.File
	if err := s.measure("open", func() (err error) { dir, err = os.Open(p.Path()); return err }); err != nil {
		return err
	}
	defer dir.Close()
	for {
		err := s.measure("list", func() error { _, err := dir.ReadDir(100); return err })
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// same checks every closed file on the mounts of all peers, on all at the same time.
func (l *load) same(peers []*harness.Peer) {
	l.t.Helper()
	var work sync.WaitGroup
	defer work.Wait()
	want := harness.Tree{}
	for name := range l.files {
		want[name] = ""
	}
	for _, p := range peers {
		entries, err := os.ReadDir(p.Path())
		if err != nil {
			l.t.Fatal(err)
		}
		got := harness.Tree{}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), l.tag) {
				got[e.Name()] = ""
			}
		}
		harness.Same(l.t, p.Mount, got, want)
		work.Go(func() {
			s := &stalls{worst: map[string]time.Duration{}}
			for _, n := range l.files {
				if err := l.check(s, p, n); err != nil {
					l.t.Error(err)
				}
			}
		})
	}
}

// others returns all peers except p.
func others(c *harness.Cluster, p *harness.Peer) []*harness.Peer {
	return slices.DeleteFunc(slices.Clone(c.Peers()), func(q *harness.Peer) bool { return q == p })
}

// after waits while the cluster works.
func after(d time.Duration) { <-time.After(d) }

// The leader is killed and then frozen, and then another peer is frozen, while programs work on the other mounts. These
// programs see no error and wait no longer than promised. The failed peer returns by itself and shows every change. The
// mount of a frozen peer gives no stale answer, neither from its kernel's cache while it is frozen nor after it wakes.
func TestStallsAreShortWhenAPeerFails(t *testing.T) {
	c := harness.Start(t, 3, harness.Options{})
	l := newLoad(t)
	phase := func(what string, victim *harness.Peer, promise time.Duration, fall, rise func(*harness.Peer)) {
		t.Helper()
		away := 5 * time.Second // longer than leases and elections
		if harness.Soak() && what == frozen {
			away = time.Minute
		}
		rest := others(c, victim)
		var m *memory
		if !strings.HasSuffix(what, "killed") { // the mount of a killed peer only returns errors
			m = newMemory(t, victim, rest[0], promise)
		}
		end := l.start(rest...)
		after(time.Second)
		if m != nil {
			m.learn()
		}
		fall(victim)
		if m != nil {
			m.change()
		}
		after(away)
		s := end()
		t.Logf("%s: %v", what, s)
		for kind, d := range s.worst {
			if d > allowed(promise) {
				t.Errorf("%s: one %s took %v", what, kind, d)
			}
		}
		rise(victim)
		if m != nil {
			m.end()
		}
		victim.WaitReady()
		c.WaitHealthy()
		l.same(c.Peers())
		if t.Failed() {
			t.FailNow()
		}
	}
	leader := func() *harness.Peer { return c.Leader(t, c.Peer(1)) }
	phase(killed, leader(), leaderStall, (*harness.Peer).Kill, (*harness.Peer).Restart)
	phase(frozen, leader(), leaderStall, (*harness.Peer).Freeze, (*harness.Peer).Thaw)
	phase("another was frozen", others(c, leader())[0], otherStall, (*harness.Peer).Freeze, (*harness.Peer).Thaw)
	if harness.Soak() {
		phase("only the leader's daemon was frozen", leader(), leaderStall, (*harness.Peer).FreezeDaemon,
			(*harness.Peer).Thaw)
		phase("only another's daemon was frozen", others(c, leader())[1], otherStall, (*harness.Peer).FreezeDaemon,
			(*harness.Peer).Thaw)
		phase("another was killed", others(c, leader())[0], otherStall, (*harness.Peer).Kill, (*harness.Peer).Restart)
	}
}

const (
	killed = "the leader was killed"
	frozen = "the leader was frozen"
)

// A frozen mount also gives no stale answer on kernels that cannot expire names at once. No other programs run here.
func TestFrozenMountGivesNoStaleAnswer(t *testing.T) {
	test := func(t *testing.T, o harness.Options, rounds int) {
		c := harness.Start(t, 3, o)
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
	c := harness.Start(t, 3, harness.Options{})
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
	if m.held, err = os.Create(m.frozen.Path(m.dir, "held")); err != nil {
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
		name, text := m.name(i), "newer"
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
		if want := m.told(name); (want == gone) != errors.Is(err, fs.ErrNotExist) || err == nil && string(got) != want {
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
