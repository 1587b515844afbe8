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
	random *testenv.SharedRand
	pace   time.Duration // time between steps, at least 10 ms
	tag    string        // prefix of its file names

	mu    sync.Mutex
	files map[string]int // the closed files, with the seed of each, which also gives its size
	next  int
	// olderWriter has the writer of each file, if that runs a release. Up to 0.5.0, a mount can show its own new file
	// as empty while another mount recalls it. So the writer reads such a file only after its update.
	olderWriter map[int]*harness.Peer
}

func newLoad(t *testing.T) *load {
	return &load{t: t, random: testenv.Rand(t), files: map[string]int{}, olderWriter: map[int]*harness.Peer{}}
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

	name := l.name(n)
	data := content(uint64(n), sizeOf(n))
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
	if p.From != "" {
		l.olderWriter[n] = p
	}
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
		if _, closed := l.files[l.name(n)]; !closed || (l.olderWriter[n] == p && p.From != "") {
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
				(!there && !errors.Is(err, fs.ErrNotExist)) {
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
	want := harness.TreeDigest{}
	for name := range l.files {
		want[name] = ""
	}
	for _, p := range peers {
		entries, err := os.ReadDir(p.Path())
		if err != nil {
			l.t.Fatal(err)
		}
		got := harness.TreeDigest{}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), l.tag) {
				got[e.Name()] = ""
			}
		}
		harness.WantSameTree(l.t, p.Mount, got, want)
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
