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

// These limits are promised when a peer falls silent. withMargin adds a margin for a busy machine.
const (
	leaderStallLimit   = 5 * time.Second
	followerStallLimit = time.Second
)

func withMargin(promise time.Duration) time.Duration {
	if harness.Soak() {
		return promise * 5 / 4
	}
	return 2 * promise
}

// latencyRecorder records the longest time of each kind of operation.
type latencyRecorder struct {
	mu    sync.Mutex
	worst map[string]time.Duration
	ops   int
}

// measure runs an operation and records its time.
func (rec *latencyRecorder) measure(kind string, op func() error) error {
	began := time.Now()
	err := op()
	took := time.Since(began)
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.ops++
	rec.worst[kind] = max(rec.worst[kind], took)
	if err != nil {
		return fmt.Errorf("%s after %v: %w", kind, took, err)
	}
	return nil
}

func (rec *latencyRecorder) String() string {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	var b strings.Builder
	fmt.Fprintf(&b, "%d operations, the longest", rec.ops)
	for _, kind := range slices.Sorted(maps.Keys(rec.worst)) {
		fmt.Fprintf(&b, " %s %v", kind, rec.worst[kind].Round(time.Millisecond))
	}
	return b.String()
}

// workload runs programs in several mounts. They copy files in, read them and rename directories, and check each
// other's changes.
type workload struct {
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

func newWorkload(t *testing.T) *workload {
	return &workload{t: t, random: testenv.Rand(t), files: map[string]int{}, olderWriter: map[int]*harness.Peer{}}
}

func (w *workload) name(n int) string { return fmt.Sprintf("%sfile-%d", w.tag, n) }

// workloadFileSize returns the size of file n: mostly small, some of several flush windows. All are stored on peers,
// and none in its inode.
func workloadFileSize(n int) int {
	switch n % 16 {
	case 3:
		return 1 << 20
	case 11:
		return 5<<20 + 13
	}
	return 300 + n*7919%60_000
}

// start starts programs in the mounts of peers. The result ends them and returns how long their operations took.
func (w *workload) start(peers ...*harness.Peer) (end func() *latencyRecorder) {
	ctx, cancel := context.WithCancel(w.t.Context())
	rec := &latencyRecorder{worst: map[string]time.Duration{}}
	var work sync.WaitGroup

	run := func(step func(i int) error) {
		work.Go(func() {
			pace := time.NewTicker(max(w.pace, 10*time.Millisecond)) // the test measures waiting times, not throughput
			defer pace.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				if err := step(i); err != nil {
					w.t.Error(err)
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
		run(func(int) error { return w.copyIn(rec, p) })
		run(func(i int) error { return w.readOne(rec, p, i) })
		run(func(i int) error { return renameAndCheck(rec, p, other, fmt.Sprintf("%sdir-%d-%d", w.tag, k, i%5)) })
	}

	return func() *latencyRecorder {
		cancel()
		work.Wait()
		return rec
	}
}

func (w *workload) copyIn(rec *latencyRecorder, p *harness.Peer) error {
	w.mu.Lock()
	n := w.next
	w.next++
	w.mu.Unlock()

	name := w.name(n)
	data := seededBytes(uint64(n), workloadFileSize(n))
	var f *os.File
	err := rec.measure("create", func() (err error) {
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
		if err := rec.measure("write", func() error { _, err := f.Write(part); return err }); err != nil {
			return err
		}
	}

	if n%4 == 0 {
		if err := rec.measure("fsync", f.Sync); err != nil {
			return err
		}
	}
	if err := rec.measure("close", f.Close); err != nil {
		return err
	}

	w.mu.Lock()
	w.files[name] = n
	if p.From != "" {
		w.olderWriter[n] = p
	}
	w.mu.Unlock()
	return nil
}

// readOne reads a random closed file. Every second time it is one of the latest.
func (w *workload) readOne(rec *latencyRecorder, p *harness.Peer, i int) error {
	w.mu.Lock()
	n := -1
	if len(w.files) > 0 {
		back := w.random.IntN(w.next)
		if i%2 == 0 {
			back = w.random.IntN(min(w.next, 8))
		}
		n = w.next - 1 - back
		if _, closed := w.files[w.name(n)]; !closed || (w.olderWriter[n] == p && p.From != "") {
			n = -1
		}
	}
	w.mu.Unlock()
	if n < 0 {
		return nil
	}
	return w.verifyFile(rec, p, n)
}

func (w *workload) verifyFile(rec *latencyRecorder, p *harness.Peer, n int) error {
	path := p.Path(w.name(n))
	var f *os.File
	if err := rec.measure("open", func() (err error) { f, err = os.Open(path); return err }); err != nil {
		return err
	}
	defer f.Close()

	want := seededBytes(uint64(n), workloadFileSize(n))
	got := make([]byte, len(want)+1)
	have := 0
	for have < len(want) {
		var k int
		err := rec.measure("read", func() (err error) {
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

// renameAndCheck creates, renames and removes a directory on one mount, and checks each step on another.
func renameAndCheck(rec *latencyRecorder, p, other *harness.Peer, name string) error {
	to := name + "-moved"
	look := func(name string, there bool) error {
		return rec.measure("stat", func() error {
			if _, err := os.Lstat(other.Path(name)); there != (err == nil) ||
				(!there && !errors.Is(err, fs.ErrNotExist)) {
				return fmt.Errorf("%s: there %v, but stat says %v", other.Path(name), there, err)
			}
			return nil
		})
	}

	for _, step := range []func() error{
		func() error { return rec.measure("mkdir", func() error { return os.Mkdir(p.Path(name), 0o755) }) },
		func() error { return look(name, true) },
		func() error {
			return rec.measure("rename", func() error { return os.Rename(p.Path(name), p.Path(to)) })
		},
		func() error { return look(name, false) },
		func() error { return look(to, true) },
		func() error { return rec.measure("remove", func() error { return os.Remove(p.Path(to)) }) },
		func() error { return look(to, false) },
		func() error { return listRoot(rec, p) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// listRoot reads the names in the drive's root, which become many thousands. It measures each call separately.
func listRoot(rec *latencyRecorder, p *harness.Peer) error {
	var dir *os.File
	if err := rec.measure("open", func() (err error) { dir, err = os.Open(p.Path()); return err }); err != nil {
		return err
	}
	defer dir.Close()
	for {
		err := rec.measure("list", func() error { _, err := dir.ReadDir(100); return err })
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// verifyOnPeers checks every closed file on the mounts of all peers, on all at the same time.
func (w *workload) verifyOnPeers(peers []*harness.Peer) {
	w.t.Helper()
	var work sync.WaitGroup
	defer work.Wait()
	want := harness.TreeDigest{}
	for name := range w.files {
		want[name] = ""
	}
	for _, p := range peers {
		entries, err := os.ReadDir(p.Path())
		if err != nil {
			w.t.Fatal(err)
		}
		got := harness.TreeDigest{}
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), w.tag) {
				got[e.Name()] = ""
			}
		}
		harness.WantSameTree(w.t, p.Mount, got, want)
		work.Go(func() {
			rec := &latencyRecorder{worst: map[string]time.Duration{}}
			for _, n := range w.files {
				if err := w.verifyFile(rec, p, n); err != nil {
					w.t.Error(err)
				}
			}
		})
	}
}

// otherPeers returns all peers except p.
func otherPeers(c *harness.Cluster, p *harness.Peer) []*harness.Peer {
	return slices.DeleteFunc(slices.Clone(c.Peers()), func(q *harness.Peer) bool { return q == p })
}

// sleep waits while the cluster works.
func sleep(d time.Duration) { <-time.After(d) }

// The leader is killed and then frozen, and then another peer is frozen, while programs work on the other mounts. These
// programs see no error and wait no longer than promised. The failed peer returns by itself and shows every change. The
// mount of a frozen peer gives no stale answer, neither from its kernel's cache while it is frozen nor after it wakes.
func TestStallsAreShortWhenAPeerFails(t *testing.T) {
	c := harness.Start(t, 3, harness.Options{})
	load := newWorkload(t)
	phase := func(what string, victim *harness.Peer, promise time.Duration, fail, revive func(*harness.Peer)) {
		t.Helper()
		away := 5 * time.Second // longer than leases and elections
		if harness.Soak() && what == leaderFrozen {
			away = time.Minute
		}

		rest := otherPeers(c, victim)
		var probe *stalenessProbe
		if !strings.HasSuffix(what, "killed") { // the mount of a killed peer only returns errors
			probe = newStalenessProbe(t, victim, rest[0], promise)
		}

		end := load.start(rest...)
		sleep(time.Second)
		if probe != nil {
			probe.cacheAndWatch()
		}

		fail(victim)
		if probe != nil {
			probe.changeFiles()
		}
		sleep(away)

		s := end()
		t.Logf("%s: %v", what, s)
		for kind, d := range s.worst {
			if d > withMargin(promise) {
				t.Errorf("%s: one %s took %v", what, kind, d)
			}
		}

		revive(victim)
		if probe != nil {
			probe.verifyAndStop()
		}
		victim.WaitReady()
		c.WaitHealthy()
		load.verifyOnPeers(c.Peers())
		if t.Failed() {
			t.FailNow()
		}
	}

	leader := func() *harness.Peer { return c.Leader(t, c.Peer(1)) }
	phase(leaderKilled, leader(), leaderStallLimit, (*harness.Peer).Kill, (*harness.Peer).Restart)
	phase(leaderFrozen, leader(), leaderStallLimit, (*harness.Peer).Freeze, (*harness.Peer).Thaw)
	phase("another was frozen", otherPeers(c, leader())[0], followerStallLimit,
		(*harness.Peer).Freeze, (*harness.Peer).Thaw)
	if harness.Soak() {
		phase("only the leader's daemon was frozen", leader(), leaderStallLimit, (*harness.Peer).FreezeDaemon,
			(*harness.Peer).Thaw)
		phase("only another's daemon was frozen", otherPeers(c, leader())[1], followerStallLimit,
			(*harness.Peer).FreezeDaemon, (*harness.Peer).Thaw)
		phase("another was killed", otherPeers(c, leader())[0], followerStallLimit,
			(*harness.Peer).Kill, (*harness.Peer).Restart)
	}
}

const (
	leaderKilled = "the leader was killed"
	leaderFrozen = "the leader was frozen"
)
