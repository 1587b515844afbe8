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
	t    *testing.T
	c    *harness.Cluster
	rng  *rand.Rand
	want map[string][]byte
	dirs int
}

// Each of peerFaults strikes one peer, and leaves it running. In this order, they destroy no last copy.
var peerFaults = []struct {
	name   string
	strike func(x *faultFixture, victim, other *harness.Peer)
}{
	{"a segment is cut", func(x *faultFixture, victim, _ *harness.Peer) {
		victim.Kill()
		path, size := x.randomFile(victim, "blocks/*.seg")
		must(x.t, os.Truncate(path, x.rng.Int64N(size)))
		victim.Restart()
	}},
	{"a bit of a segment flips, and a scrub looks for it", func(x *faultFixture, victim, _ *harness.Peer) {
		path, size := x.randomFile(victim, "blocks/*.seg")
		flipBit(x.t, path, x.rng.Int64N(size), x.rng.Uint())
		ctlOK(x.t, victim, "scrub", "start", "--wait")
	}},
	{"all segments are deleted", func(x *faultFixture, victim, _ *harness.Peer) {
		mustStop(x.t, victim)
		removeSegments(x.t, victim)
		victim.Restart()
	}},
	{"a bit of the state flips", func(x *faultFixture, victim, _ *harness.Peer) {
		mustStop(x.t, victim)
		path, size := x.randomFile(victim, "state/*/*.sst")
		flipBit(x.t, path, x.rng.Int64N(size), x.rng.Uint())
		victim.Restart()
	}},
	{"files are written while a peer is dead", func(x *faultFixture, victim, other *harness.Peer) {
		victim.Kill()
		x.writeFiles(other, "copies=3")
		x.writeFiles(other, "copies=2,zones=2")
		victim.Restart()
	}},
	{"shards are deleted", func(x *faultFixture, victim, other *harness.Peer) {
		ctlOK(x.t, other, "layout", "convert", "--wait", other.Path(x.writeFiles(other, "ec=2+1")))
		victim.Kill()
		removeSegments(x.t, victim)
		victim.Restart()
	}},
	{"files with one copy move into a safer directory", func(x *faultFixture, victim, _ *harness.Peer) {
		from, to := x.writeFiles(victim, "copies=1"), x.makeDir(victim, "copies=2")
		for _, name := range slices.Sorted(maps.Keys(x.want)) {
			if moved := filepath.Join(to, filepath.Base(name)); filepath.Dir(name) == from {
				must(x.t, os.Rename(victim.Path(name), victim.Path(moved)))
				x.want[moved] = x.want[name]
				delete(x.want, name)
			}
		}
	}},
}

// randomFile returns a random file of a peer that is not empty, and its size.
func (fx *faultFixture) randomFile(p *harness.Peer, pattern string) (path string, size int64) {
	list, err := filepath.Glob(filepath.Join(p.Data, pattern))
	must(fx.t, err)
	for _, i := range fx.rng.Perm(len(list)) {
		if info, err := os.Stat(list[i]); err == nil && info.Size() > 0 {
			return list[i], info.Size()
		}
	}
	fx.t.Fatalf("%s has no %s", p.Name(), pattern)
	return "", 0
}

func (fx *faultFixture) makeDir(p *harness.Peer, layout string) string {
	fx.dirs++
	dir := fmt.Sprint("d", fx.dirs)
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
func (fx *faultFixture) killAndVerify(p, reader *harness.Peer, after string) {
	waitUntil(fx.t, "status says that any peer may fail after: "+after, func() bool {
		return slices.ContainsFunc(fx.c.Peers(), func(q *harness.Peer) bool {
			return strings.HasSuffix(q.Status().Cluster.NextFailure, "the drive goes on and all data can be read")
		})
	})
	p.Kill()
	mustReadUncached(fx.t, reader, fx.want, fmt.Sprintf("without %s, after: %s", p.Name(), after))
	p.Restart()
}

// Whenever status says that any one peer may fail, that is true.
func TestStatusPromiseOfFaultToleranceHolds(t *testing.T) {
	harness.Parallel(t)
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	c := harness.Start(t, 3, harness.Options{Zones: []string{"house", "house", "garage"}})
	fx := &faultFixture{t: t, c: c, rng: rng, want: map[string][]byte{}}
	fx.writeFiles(c.Peer(1), "copies=3")
	fx.writeFiles(c.Peer(2), "copies=2")

	rounds := 1
	if harness.Soak() {
		rounds = 30
	}
	for range rounds {
		order := rng.Perm(3)
		peer := func(i int) *harness.Peer { return c.Peers()[order[i%3]] }
		var after []string
		for _, i := range slices.Sorted(slices.Values(rng.Perm(len(peerFaults))[:2])) {
			t.Logf("%s: %s", peer(0).Name(), peerFaults[i].name)
			peerFaults[i].strike(fx, peer(0), peer(1))
			after = append(after, peerFaults[i].name)
		}
		for i := 1; i <= 3; i++ { // the victim comes last, because the others hide what it has lost
			fx.killAndVerify(peer(i), peer(i+1), strings.Join(after, "; "))
		}
	}
}
