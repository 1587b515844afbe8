package redundancy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/absence"
	"dfs/net/cluster"
	"dfs/net/testenv"
)

func mustParseLayout(t *testing.T, text string) placement.Layout {
	t.Helper()
	layout, err := placement.ParseLayout(text)
	if err != nil {
		t.Fatal(err)
	}
	return layout
}

// defaultConfig is a cluster with the given number of peers and layout.
func defaultConfig(t *testing.T, peers int, layout string) SimulationConfig {
	t.Helper()
	return SimulationConfig{
		Peers:    peers,
		Capacity: 4 << 40,
		Fill:     0.5,
		Layout:   mustParseLayout(t, layout),
		Years:    1,
		Failures: 0.04,
		Replace:  24 * time.Hour,
		Grace:    absence.Default,
		Rate:     100 << 20,
		Seed:     1,
	}
}

// simulateWithChecks simulates a cluster. After every eighth event it checks that the peers hold exactly the parts that
// the extents name, that no peer has two parts of one extent, and that copies made by the cluster leave a tenth of each
// peer free.
func simulateWithChecks(t *testing.T, config SimulationConfig) SimulationResult {
	t.Helper()
	sim, err := newSimulation(config)
	if err != nil {
		t.Fatal(err)
	}

	var fullBefore []cluster.PeerID // peers that were more than nine tenths full at the last check
	events := 0
	sim.afterEvent = func() {
		events++
		if events%8 != 0 {
			return
		}

		bytesHeld := map[cluster.PeerID]int64{}
		for _, e := range sim.extents {
			for i, id := range e.location.Peers {
				bytesHeld[id] += e.bytesPerHolder()
				if slices.Contains(e.location.Peers[:i], id) {
					t.Fatalf("%v: two parts of an extent are on p%d", sim.now, peerNumberOf(id))
				}
			}
		}

		var fullNow []cluster.PeerID
		for _, p := range sim.members.Peers {
			if p.Stored != bytesHeld[p.ID] {
				t.Fatalf("%v: p%d has %d bytes, the extents say %d",
					sim.now, peerNumberOf(p.ID), p.Stored, bytesHeld[p.ID])
			}
			if p.Stored > p.Capacity/10*9 {
				if fullNow = append(fullNow, p.ID); sim.now > sim.fillEnd && !slices.Contains(fullBefore, p.ID) {
					t.Fatalf("%v: p%d is %d %% full", sim.now, peerNumberOf(p.ID), 100*p.Stored/p.Capacity)
				}
			}
		}
		fullBefore = fullNow
	}

	if err := sim.run(); err != nil {
		t.Fatal(err)
	}
	return sim.result()
}

func mustRun(t *testing.T, c SimulationConfig) SimulationResult {
	t.Helper()
	r, err := Run(c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// formatLog returns the log as text.
func formatLog(r SimulationResult) string {
	var b strings.Builder
	for _, e := range r.Log {
		fmt.Fprintf(&b, "%v %s\n", e.At.Round(time.Minute), e.Text)
	}
	return b.String()
}

const day = 24 * time.Hour

// As many peers as a layout survives fail at the same time, again and again. Nothing is lost, and everything is
// repaired in between.
func TestFailuresWithinLayoutToleranceLoseNoData(t *testing.T) {
	for _, c := range []struct {
		layout          string
		peers, failures int
	}{
		{"copies=2", 3, 1},
		{"copies=3", 5, 2},
		{"ec=4+2", 8, 2},
		{"copies=2", 60, 1},
		{"ec=4+2", 60, 2},
		{"ec=8+3", 100, 3},
	} {
		for seed := range testenv.ByTier[uint64](1, 2, 2) {
			config := defaultConfig(t, c.peers, c.layout)
			config.Years = 0
			config.Failures = 0
			config.Seed = seed
			config.Fill = 0.4
			for round := range 3 {
				for i := range c.failures {
					config.Steps = append(config.Steps, ScenarioEvent{
						At:   time.Duration(round) * 20 * day,
						Verb: Die,
						Peer: 1 + round*c.failures + i,
					})
				}
			}

			r := simulateWithChecks(t, config)
			if r.Lost > 0 || r.Deaths != 3*c.failures || len(r.Repairs) != r.Deaths {
				t.Errorf("%s on %d peers, seed %d: %d bytes lost, %d of %d deaths repaired\n%s", c.layout, c.peers,
					seed, r.Lost, len(r.Repairs), r.Deaths, formatLog(r))
			}
		}
	}
}

// One more failure than that loses data. This shows that the test above can fail.
func TestOneFailureTooManyLosesData(t *testing.T) {
	config := defaultConfig(t, 8, "ec=4+2")
	config.Years = 0
	config.Failures = 0
	config.Steps = []ScenarioEvent{{Verb: Die, Peer: 1}, {Verb: Die, Peer: 2}, {At: time.Hour, Verb: Die, Peer: 3}}
	if r := simulateWithChecks(t, config); r.Lost == 0 {
		t.Errorf("nothing is lost\n%s", formatLog(r))
	}
}

// A new peer gets its share of the data. After that nothing moves any more.
func TestRebalanceEndsAfterPeerJoins(t *testing.T) {
	for _, peers := range []int{3, 10, testenv.ByTier(30, 100, 100)} {
		for _, layout := range []string{"copies=2", "ec=4+2"} {
			config := defaultConfig(t, peers, layout)
			config.Failures = 0
			config.Years = 0
			config.Steps = []ScenarioEvent{{At: day, Verb: Join}}
			shortRun := simulateWithChecks(t, config)
			config.Years = 10
			longRun := simulateWithChecks(t, config)
			if shortRun.Rests == 0 || shortRun.Least < shortRun.Most-0.05 || shortRun.Traffic != longRun.Traffic {
				t.Errorf("%s on %d peers: %.2f to %.2f, %d rests, %+v, and in ten years %+v\n%s", layout, peers,
					shortRun.Least, shortRun.Most, shortRun.Rests, shortRun.Traffic, longRun.Traffic,
					formatLog(shortRun))
			}
		}
	}
}

// Peers fail until the others are full. simulateWithChecks checks that repair leaves a tenth of each peer free.
func TestRepairLeavesATenthFree(t *testing.T) {
	config := defaultConfig(t, 10, "copies=2")
	config.Failures = 0
	config.Years = 0
	config.Replace = 0
	config.Fill = 0.6
	for i := range 4 {
		config.Steps = append(config.Steps, ScenarioEvent{At: time.Duration(i) * 10 * day, Verb: Die, Peer: 1 + i})
	}

	r := simulateWithChecks(t, config)
	if r.Lost > 0 || r.Most < 0.85 || !strings.Contains(formatLog(r), "find no room") {
		t.Errorf("%.2f, %d bytes lost\n%s", r.Most, r.Lost, formatLog(r))
	}
}

// Six peers with 4+2 shrink to four. The stripes become three copies, which take twice the space. Without that space
// they stay on the drained peers.
func TestDrainConvertsStripesToCopiesIfSpaceAllows(t *testing.T) {
	config := defaultConfig(t, 6, "ec=4+2")
	config.Failures = 0
	config.Years = 0
	config.Steps = []ScenarioEvent{{Verb: Drain, Peer: 5}, {At: 10 * day, Verb: Drain, Peer: 6}}
	for _, c := range []struct {
		fill    float64
		fits    bool
		minFill float64
	}{{0.2, true, 0}, {0.6, false, 0.3}} {
		config.Fill = c.fill
		r := simulateWithChecks(t, config)
		if r.Lost > 0 || strings.Contains(formatLog(r), "find no room") == c.fits || r.Least < c.minFill ||
			(c.fits && r.Least > 0) {
			t.Errorf("%.0f %% full: %d bytes lost, the emptiest has %.2f\n%s",
				100*c.fill, r.Lost, r.Least, formatLog(r))
		}
	}
}

// Two of six peers fail at the same time. Four shards are left, which are just enough. They become copies while there
// is space.
func TestStripesSurvivePermanentLossOfTwoOfSixPeers(t *testing.T) {
	config := defaultConfig(t, 6, "ec=4+2")
	config.Failures = 0
	config.Years = 0
	config.Replace = 0
	config.Fill = 0.2
	config.Steps = []ScenarioEvent{
		{Verb: Die, Peer: 5},
		{Verb: Die, Peer: 6},
		{At: 10 * day, Verb: Die, Peer: 1},
		{At: 20 * day, Verb: Join},
		{At: 20 * day, Verb: Join},
		{At: 20 * day, Verb: Join},
	}
	r := simulateWithChecks(t, config)
	if r.Lost > 0 || r.Mean > 0.22 || r.Traffic.Converted == 0 {
		t.Errorf("%d bytes lost, %.2f full: with six peers there are stripes again\n%s", r.Lost, r.Mean, formatLog(r))
	}
}

// A peer that returns within its grace time causes no copying. If it returns later, its data was copied, and the
// surplus copies are deleted.
func TestRepairStartsOnlyAfterGraceTime(t *testing.T) {
	config := defaultConfig(t, 6, "copies=2")
	config.Failures = 0
	config.Years = 0
	for _, c := range []struct {
		verb     string
		downtime time.Duration
		copied   bool
	}{{Away, 5 * time.Minute, false}, {Away, day, true}, {Stop, 20 * time.Hour, false}, {Stop, 3 * day, true}} {
		config.Steps = []ScenarioEvent{{Verb: c.verb, Peer: 2}, {At: c.downtime, Verb: Back, Peer: 2}}
		r := simulateWithChecks(t, config)
		if (r.Traffic.Repaired > 0) != c.copied || r.Mean < 0.49 || r.Mean > 0.51 || r.Lost > 0 {
			t.Errorf("%s for %v: %+v, %.2f full\n%s", c.verb, c.downtime, r.Traffic, r.Mean, formatLog(r))
		}
	}
}

func TestEqualSeedsGiveEqualRuns(t *testing.T) {
	config := defaultConfig(t, 30, "ec=4+2")
	config.Failures = 1
	if a, b := formatLog(mustRun(t, config)), formatLog(mustRun(t, config)); a != b || a == "" {
		t.Errorf("%s\nand then\n%s", a, b)
	}
}

// The simulated probability agrees with the usual formula where that is valid: if failures are rare compared with
// repairs.
func TestSimulatedRiskAgreesWithFormula(t *testing.T) {
	for _, c := range []struct {
		peers    int
		layout   string
		failures float64
	}{
		{3, "copies=2", 0.04},
		{10, "copies=2", 0.04},
		{100, "copies=2", 0.04},
		{1000, "copies=2", 0.04},
		{5, "copies=3", 3},
		{100, "copies=3", 0.2},
		{6, "ec=4+2", 1},
		{100, "ec=4+2", 0.04},
		{1000, "ec=4+2", 0.04},
	} {
		config := defaultConfig(t, c.peers, c.layout)
		config.Failures = c.failures
		r, err := Risk(config, testenv.ByTier(1000, 3000, 3000))
		if err != nil {
			t.Fatal(err)
		}
		if ratio := r.Simulated / r.Formula; ratio < 0.5 || ratio > 2 {
			t.Errorf("%s on %d peers: %.2g simulated, %.2g by the formula", c.layout, c.peers, r.Simulated, r.Formula)
		}
	}
}
