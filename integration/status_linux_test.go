package integration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// faultFixture is a cluster that suffers random faults, and the files that it must keep.
type faultFixture struct {
	t        *testing.T
	cluster  *harness.Cluster
	rng      *rand.Rand
	want     map[string][]byte
	dirCount int
}

// Each of peerFaults damages one peer, and leaves it running. In this order, they destroy no last copy.
var peerFaults = []struct {
	name   string
	inject func(fx *faultFixture, victim, other *harness.Peer)
}{
	{"a segment is cut", func(fx *faultFixture, victim, _ *harness.Peer) {
		victim.Kill()
		path, size := fx.randomFile(victim, "blocks/*.seg")
		must(fx.t, os.Truncate(path, fx.rng.Int64N(size)))
		victim.Restart()
	}},
	{"a bit of a segment flips, and a scrub looks for it", func(fx *faultFixture, victim, _ *harness.Peer) {
		path, size := fx.randomFile(victim, "blocks/*.seg")
		flipBit(fx.t, path, fx.rng.Int64N(size), fx.rng.Uint())
		ctlOK(fx.t, victim, "scrub", "start", "--wait")
	}},
	{"all segments are deleted", func(fx *faultFixture, victim, _ *harness.Peer) {
		mustStop(fx.t, victim)
		removeSegments(fx.t, victim)
		victim.Restart()
	}},
	{"a bit of the state flips", func(fx *faultFixture, victim, _ *harness.Peer) {
		mustStop(fx.t, victim)
		path, size := fx.randomFile(victim, "state/*/*.sst")
		flipBit(fx.t, path, fx.rng.Int64N(size), fx.rng.Uint())
		victim.Restart()
	}},
	{"files are written while a peer is dead", func(fx *faultFixture, victim, other *harness.Peer) {
		victim.Kill()
		fx.writeFiles(other, "copies=3")
		fx.writeFiles(other, "copies=2,zones=2")
		victim.Restart()
	}},
	{"shards are deleted", func(fx *faultFixture, victim, other *harness.Peer) {
		ctlOK(fx.t, other, "layout", "convert", "--wait", other.Path(fx.writeFiles(other, "ec=2+1")))
		victim.Kill()
		removeSegments(fx.t, victim)
		victim.Restart()
	}},
	{"files with one copy move into a safer directory", func(fx *faultFixture, victim, _ *harness.Peer) {
		from, to := fx.writeFiles(victim, "copies=1"), fx.makeDir(victim, "copies=2")
		for _, name := range slices.Sorted(maps.Keys(fx.want)) {
			if moved := filepath.Join(to, filepath.Base(name)); filepath.Dir(name) == from {
				must(fx.t, os.Rename(victim.Path(name), victim.Path(moved)))
				fx.want[moved] = fx.want[name]
				delete(fx.want, name)
			}
		}
	}},
}

// randomFile returns a random file of a peer that is not empty, and its size.
func (fx *faultFixture) randomFile(p *harness.Peer, pattern string) (path string, size int64) {
	paths, err := filepath.Glob(filepath.Join(p.Data, pattern))
	must(fx.t, err)
	for _, i := range fx.rng.Perm(len(paths)) {
		if info, err := os.Stat(paths[i]); err == nil && info.Size() > 0 {
			return paths[i], info.Size()
		}
	}
	fx.t.Fatalf("%s has no %s", p.Name(), pattern)
	return "", 0
}

func (fx *faultFixture) makeDir(p *harness.Peer, layout string) string {
	fx.dirCount++
	dir := fmt.Sprint("d", fx.dirCount)
	must(fx.t, os.Mkdir(p.Path(dir), 0o755))
	ctlOK(fx.t, p, "layout", "set", p.Path(dir), layout)
	return dir
}

// writeFiles fills a new directory with synced files, and returns its name.
func (fx *faultFixture) writeFiles(p *harness.Peer, layout string) string {
	dir := fx.makeDir(p, layout)
	for i := range 6 {
		name := filepath.Join(dir, fmt.Sprint("f", i))
		fx.want[name] = seededBytes(fx.rng.Uint64(), 1+fx.rng.IntN(300_000))
		must(fx.t, writeSynced(p.Path(name), fx.want[name]))
	}
	return dir
}

// killAndVerify waits until a peer says that any one peer may fail. Then it kills p at once, and reads every file.
func (fx *faultFixture) killAndVerify(p, reader *harness.Peer, faults string) {
	waitUntil(fx.t, "status says that any peer may fail after: "+faults, func() bool {
		return slices.ContainsFunc(fx.cluster.Peers(), func(q *harness.Peer) bool {
			return strings.HasSuffix(q.Status().Cluster.NextFailure, "the drive goes on and all data can be read")
		})
	})
	p.Kill()
	mustReadUncached(fx.t, reader, fx.want, fmt.Sprintf("without %s, after: %s", p.Name(), faults))
	p.Restart()
}

// Whenever status says that any one peer may fail, that is true.
func TestStatusPromiseOfFaultToleranceHolds(t *testing.T) {
	harness.Parallel(t)
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	c := harness.Start(t, 3, harness.Options{Zones: []string{"house", "house", "garage"}})
	fx := &faultFixture{t: t, cluster: c, rng: rng, want: map[string][]byte{}}
	fx.writeFiles(c.Peer(1), "copies=3")
	fx.writeFiles(c.Peer(2), "copies=2")

	rounds := 1
	if harness.Soak() {
		rounds = 30
	}
	for range rounds {
		order := rng.Perm(3)
		peerAt := func(i int) *harness.Peer { return c.Peers()[order[i%3]] }
		var faultNames []string
		for _, i := range slices.Sorted(slices.Values(rng.Perm(len(peerFaults))[:2])) {
			t.Logf("%s: %s", peerAt(0).Name(), peerFaults[i].name)
			peerFaults[i].inject(fx, peerAt(0), peerAt(1))
			faultNames = append(faultNames, peerFaults[i].name)
		}
		for i := 1; i <= 3; i++ { // the victim comes last, because the others hide what it has lost
			fx.killAndVerify(peerAt(i), peerAt(i+1), strings.Join(faultNames, "; "))
		}
	}
}
