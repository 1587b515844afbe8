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

func withMargin(limit time.Duration) time.Duration {
	if harness.Soak() {
		return limit * 5 / 4
	}
	return 2 * limit
}

// latencyRecorder records the longest time of each kind of operation.
type latencyRecorder struct {
	mu    sync.Mutex
	worst map[string]time.Duration
	ops   int
}

// measure runs an operation and records its time.
func (rec *latencyRecorder) measure(kind string, op func() error) error {
	start := time.Now()
	err := op()
	took := time.Since(start)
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
	t        *testing.T
	random   *testenv.SharedRand
	interval time.Duration // time between steps, at least 10 ms
	prefix   string        // prefix of its file names

	mu         sync.Mutex
	files      map[string]int // the closed files, with the seed of each, which also gives its size
	nextNumber int
}

func newWorkload(t *testing.T) *workload {
	return &workload{t: t, random: testenv.Rand(t), files: map[string]int{}}
}

func (w *workload) fileName(n int) string { return fmt.Sprintf("%sfile-%d", w.prefix, n) }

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

// start starts programs in the mounts of peers. stop ends them and returns how long their operations took.
func (w *workload) start(peers ...*harness.Peer) (stop func() *latencyRecorder) {
	ctx, cancel := context.WithCancel(w.t.Context())
	rec := &latencyRecorder{worst: map[string]time.Duration{}}
	var wg sync.WaitGroup

	repeatStep := func(step func(i int) error) {
		wg.Go(func() {
			// The test measures waiting times, not throughput.
			ticker := time.NewTicker(max(w.interval, 10*time.Millisecond))
			defer ticker.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				if err := step(i); err != nil {
					w.t.Error(err)
					return
				}
				select {
				case <-ticker.C:
				case <-ctx.Done():
				}
			}
		})
	}

	for k, p := range peers {
		other := peers[(k+1)%len(peers)]
		repeatStep(func(int) error { return w.writeNewFile(rec, p) })
		repeatStep(func(i int) error { return w.readRandomFile(rec, p, i) })
		repeatStep(func(i int) error {
			return renameAndCheck(rec, p, other, fmt.Sprintf("%sdir-%d-%d", w.prefix, k, i%5))
		})
	}

	return func() *latencyRecorder {
		cancel()
		wg.Wait()
		return rec
	}
}

func (w *workload) writeNewFile(rec *latencyRecorder, p *harness.Peer) error {
	w.mu.Lock()
	n := w.nextNumber
	w.nextNumber++
	w.mu.Unlock()

	name := w.fileName(n)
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
	w.mu.Unlock()
	return nil
}

// readRandomFile reads a random closed file. Every second time it is one of the latest.
func (w *workload) readRandomFile(rec *latencyRecorder, p *harness.Peer, i int) error {
	w.mu.Lock()
	n := -1
	if len(w.files) > 0 {
		age := w.random.IntN(w.nextNumber)
		if i%2 == 0 {
			age = w.random.IntN(min(w.nextNumber, 8))
		}
		n = w.nextNumber - 1 - age
		if _, closed := w.files[w.fileName(n)]; !closed {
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
	path := p.Path(w.fileName(n))
	var f *os.File
	if err := rec.measure("open", func() (err error) { f, err = os.Open(path); return err }); err != nil {
		return err
	}
	defer f.Close()

	want := seededBytes(uint64(n), workloadFileSize(n))
	got := make([]byte, len(want)+1)
	total := 0
	for total < len(want) {
		var count int
		err := rec.measure("read", func() (err error) {
			count, err = f.Read(got[total:min(len(got), total+256<<10)])
			return err
		})
		if err != nil {
			return fmt.Errorf("%s at %d of %d: %w", path, total, len(want), err)
		}
		total += count
	}

	if !bytes.Equal(got[:total], want) {
		return fmt.Errorf("%s differs", path)
	}
	return nil
}

// renameAndCheck creates, renames and removes a directory on one mount, and checks each step on another.
func renameAndCheck(rec *latencyRecorder, p, other *harness.Peer, name string) error {
	newName := name + "-moved"
	checkExists := func(name string, wantExists bool) error {
		return rec.measure("stat", func() error {
			if _, err := os.Lstat(other.Path(name)); wantExists != (err == nil) ||
				(!wantExists && !errors.Is(err, fs.ErrNotExist)) {
				return fmt.Errorf("%s: there %v, but stat says %v", other.Path(name), wantExists, err)
			}
			return nil
		})
	}

	for _, step := range []func() error{
		func() error { return rec.measure("mkdir", func() error { return os.Mkdir(p.Path(name), 0o755) }) },
		func() error { return checkExists(name, true) },
		func() error {
			return rec.measure("rename", func() error { return os.Rename(p.Path(name), p.Path(newName)) })
		},
		func() error { return checkExists(name, false) },
		func() error { return checkExists(newName, true) },
		func() error { return rec.measure("remove", func() error { return os.Remove(p.Path(newName)) }) },
		func() error { return checkExists(newName, false) },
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
	var wg sync.WaitGroup
	defer wg.Wait()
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
			if strings.HasPrefix(e.Name(), w.prefix) {
				got[e.Name()] = ""
			}
		}
		harness.WantSameTree(w.t, p.Mount, got, want)
		wg.Go(func() {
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
	runPhase := func(phaseName string, victim *harness.Peer, stallLimit time.Duration,
		failPeer, revivePeer func(*harness.Peer),
	) {
		t.Helper()
		outage := 5 * time.Second // longer than leases and elections
		if harness.Soak() && phaseName == leaderFrozen {
			outage = time.Minute
		}

		others := otherPeers(c, victim)
		var probe *stalenessProbe
		if !strings.HasSuffix(phaseName, "killed") { // the mount of a killed peer only returns errors
			probe = newStalenessProbe(t, victim, others[0], stallLimit)
		}

		stopLoad := load.start(others...)
		sleep(time.Second)
		if probe != nil {
			probe.cacheAndWatch()
		}

		failPeer(victim)
		if probe != nil {
			probe.changeFiles()
		}
		sleep(outage)

		latencies := stopLoad()
		t.Logf("%s: %v", phaseName, latencies)
		for kind, d := range latencies.worst {
			if d > withMargin(stallLimit) {
				t.Errorf("%s: one %s took %v", phaseName, kind, d)
			}
		}

		revivePeer(victim)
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

	currentLeader := func() *harness.Peer { return c.Leader(t, c.Peer(1)) }
	runPhase(leaderKilled, currentLeader(), leaderStallLimit, (*harness.Peer).Kill, (*harness.Peer).Restart)
	runPhase(leaderFrozen, currentLeader(), leaderStallLimit, (*harness.Peer).Freeze, (*harness.Peer).Thaw)
	runPhase("another was frozen", otherPeers(c, currentLeader())[0], followerStallLimit,
		(*harness.Peer).Freeze, (*harness.Peer).Thaw)
	if harness.Soak() {
		runPhase("only the leader's daemon was frozen", currentLeader(), leaderStallLimit, (*harness.Peer).FreezeDaemon,
			(*harness.Peer).Thaw)
		runPhase("only another's daemon was frozen", otherPeers(c, currentLeader())[1], followerStallLimit,
			(*harness.Peer).FreezeDaemon, (*harness.Peer).Thaw)
		runPhase("another was killed", otherPeers(c, currentLeader())[0], followerStallLimit,
			(*harness.Peer).Kill, (*harness.Peer).Restart)
	}
}

const (
	leaderKilled = "the leader was killed"
	leaderFrozen = "the leader was frozen"
)
