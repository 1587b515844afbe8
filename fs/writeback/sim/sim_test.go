package sim

import (
	"flag"
	"testing"
	"testing/cryptotest"

	"dfs/net/testenv"
)

var (
	seed = flag.Uint64("sim.seed", testenv.FirstSeed(), "first seed")
	runs = flag.Int("sim.runs", 0, "histories of each kind; 0: a few, many more with DFS_SOAK")
)

// historyKinds are the combinations of options that TestSim runs.
var historyKinds = []struct {
	name string
	opts Options
}{
	{"Calm", Options{}},
	{"Faults", Options{Faults: true}},
	{"Crashes", Options{Crashes: true}},
	{"CrashesAndFaults", Options{Crashes: true, Faults: true}},
	{"Sessions", Options{SessionEnds: true}},
	{"SessionsAndFaults", Options{SessionEnds: true, Faults: true}},
	{"PowerCuts", Options{PowerCuts: true}},
	{"Blackouts", Options{Blackouts: true, LoggedExtents: true}},
	{"BlackoutsOfOlderMounts", Options{Blackouts: true, OldMounts: true, LoggedExtents: true, Faults: true}},
	{"BlackoutsAndFaults", Options{Blackouts: true, Crashes: true, SessionEnds: true, Faults: true}},
	{"Everything", Options{PowerCuts: true, Crashes: true, SessionEnds: true, Faults: true}},
	{"Tiny", Options{TinyFile: true, Faults: true}},
	{"TinyAndCrashes", Options{TinyFile: true, Crashes: true, SessionEnds: true, Faults: true, PowerCuts: true}},
	{"Logged", Options{LoggedExtents: true, PowerCuts: true, Crashes: true, SessionEnds: true, Faults: true}},
	{"LoggedAppends", Options{LoggedExtents: true, PowerCuts: true, Appends: true, Faults: true}},
	{"Acquired", Options{Acquires: true, PowerCuts: true, Crashes: true, SessionEnds: true, Faults: true}},
	{"AcquiredAndSessions", Options{Acquires: true, SessionEnds: true, Faults: true}},
	{"AcquiredAndBlackouts", Options{Acquires: true, Blackouts: true, LoggedExtents: true, Crashes: true}},
	{"AcquiredTiny", Options{Acquires: true, TinyFile: true, Crashes: true, SessionEnds: true, Faults: true}},
	{"AcquiredAppends", Options{Acquires: true, Appends: true, Faults: true}},
	{"Shared", Options{Shared: true}},
	{"SharedAndFaults", Options{Shared: true, Faults: true}},
	{"Mapped", Options{Shared: true, Mapped: true, Steps: 2000}},
	{"MappedAndFaults", Options{Shared: true, Mapped: true, Faults: true, Steps: 2000}},
	{"MappedAndLostLeases", Options{Shared: true, Mapped: true, LostLeases: true, Steps: 2000}},
	{"MappedAndCrashes", Options{Shared: true, Mapped: true, Crashes: true, Steps: 2000}},
	{"MappedEverything",
		Options{Shared: true, Mapped: true, LostLeases: true, Crashes: true, Faults: true, Steps: 2000}},
	{"Rivals", Options{Rivals: true, Faults: true}},
	{"CrowdedRivals", Options{Rivals: true, Crowded: true, Steps: 4000}},
	{"CrowdedRivalsAndFaults", Options{Rivals: true, Crowded: true, Faults: true}},
	{"Appends", Options{Appends: true}},
	{"AppendsAndFaults", Options{Appends: true, Faults: true}},
	{"Streams", Options{Streams: true}},
	{"StreamsAndFaults", Options{Streams: true, Faults: true, PowerCuts: true}},
	{"StreamsEverything", Options{Streams: true, Faults: true, PowerCuts: true, Crashes: true, SessionEnds: true}},
	{"Raft", Options{Raft: true, Faults: true}},
	{"RaftShared", Options{Raft: true, Shared: true, Crashes: true}},
	{"RaftEverything",
		Options{Raft: true, Shared: true, Crashes: true, Faults: true, SessionEnds: true, PowerCuts: true}},
	{"RaftLogged",
		Options{Raft: true, LoggedExtents: true, Shared: true, Crashes: true, Faults: true, PowerCuts: true}},
	{"RaftSole", Options{
		Raft:          true,
		SoleVoter:     true,
		LoggedExtents: true,
		Shared:        true,
		Crashes:       true,
		Faults:        true,
		PowerCuts:     true,
	}},
	{"RaftLate", Options{
		Raft:          true,
		LateSyncs:     true,
		LoggedExtents: true,
		Shared:        true,
		Crashes:       true,
		Faults:        true,
		PowerCuts:     true,
	}},
	// Without SessionEnds: an append may be repeated if its session ends while a snapshot hides its outcome.
	{"RaftLongLeases", Options{Raft: true, VaryLeases: true, Shared: true, Crashes: true}},
	{"RaftCrashes", Options{Raft: true, Crashes: true, Faults: true, PowerCuts: true}},
	{"RaftTiny", Options{Raft: true, TinyFile: true, Crashes: true, Faults: true}},
	{"RaftAppends", Options{Raft: true, Appends: true, Crashes: true, Faults: true, PowerCuts: true}},
}

// runSeeded is Run with election timeouts that depend on the seed. They come from a source of the whole process, so
// histories with Options.Raft cannot run in parallel with others.
func runSeeded(t *testing.T, opts Options) Report {
	if opts.Raft {
		cryptotest.SetGlobalRandom(t, opts.Seed)
	}
	return Run(opts)
}

// historyCount returns how many histories of a kind are simulated.
func historyCount(opts Options) int {
	switch {
	case *runs > 0:
		return *runs
	case opts.Raft:
		return testenv.ByTier(1, 2, 400)
	case opts.Streams:
		return testenv.ByTier(1, 4, 400)
	}
	return testenv.ByTier(2, 25, 5000)
}

// TestSim simulates histories and expects that no promise is broken.
func TestSim(t *testing.T) {
	for _, kind := range historyKinds {
		t.Run(kind.name, func(t *testing.T) {
			if kind.opts.Streams && *runs == 0 {
				testenv.NeedAll(t, "copies hundreds of megabytes")
			}
			if !kind.opts.Raft && !kind.opts.Streams {
				t.Parallel()
			}

			n := historyCount(kind.opts)
			var sum Report
			failures := 0
			for i := range n {
				opts := kind.opts
				opts.Seed = *seed + uint64(i)
				if *runs == 1 {
					opts.Trace = func(line string) { t.Log(line) }
				}

				r := runSeeded(t, opts)
				sum.Commits += r.Commits
				sum.Reads += r.Reads
				sum.Crashes += r.Crashes
				sum.Inline += r.Inline
				sum.CachedReads += r.CachedReads
				sum.Prepared += r.Prepared
				sum.UnknownOutcomes += r.UnknownOutcomes
				sum.Logged += r.Logged
				sum.Shortened += r.Shortened
				sum.Acquires += r.Acquires
				sum.Conflicts += r.Conflicts
				sum.Merges += r.Merges
				sum.LateMerges += r.LateMerges
				sum.Collisions += r.Collisions
				sum.Repeats += r.Repeats
				sum.Truncations += r.Truncations
				sum.Joins += r.Joins
				sum.Overlaps += r.Overlaps
				sum.Raft.Add(r.Raft)

				if r.Fault != "" {
					t.Errorf("seed %d: %s\n\tgo test ./fs/writeback/sim -run TestSim/%s$ -sim.seed=%d -sim.runs=1 -v",
						opts.Seed, r.Fault, kind.name, opts.Seed)
					failures++
					if failures == 3 {
						break
					}
				}
				if i%50 == 0 && *runs != 1 && runSeeded(t, opts).Hash != r.Hash {
					t.Fatalf("seed %d: two runs of the same seed differ", opts.Seed)
				}
			}

			if kind.opts.TinyFile && n > 1 && sum.Inline < n {
				t.Errorf("the file was in its inode only %d times", sum.Inline)
			}
			if kind.opts.Acquires && n >= 25 && sum.Acquires < n/2 {
				t.Errorf("the file was acquired only %d times", sum.Acquires)
			}
			if kind.opts.OldMounts && n >= 200 && sum.Shortened == 0 {
				t.Error("no blackout has shortened the file")
			}
			if kind.opts.Rivals && n > 1 && sum.Conflicts == 0 {
				t.Error("there was no conflict")
			}
			if kind.opts.Rivals && n >= 25 && sum.Truncations == 0 {
				t.Error("no rival has truncated the file")
			}
			if kind.opts.Streams && n >= 25 && min(sum.Joins, sum.Overlaps) == 0 {
				t.Errorf("%d commits were shared, and %d writes overlapped one", sum.Joins, sum.Overlaps)
			}
			if kind.opts.Mapped && n > 1 {
				checkMappedReached(t, kind.opts, n, sum)
			}
			if kind.opts.LoggedExtents && sum.Logged < n {
				t.Errorf("only %d commits carried an extent", sum.Logged)
			}

			t.Logf("%d histories: %d commits, %d states compared, %d crashes, %d ends lost, %d merges, %d conflicts", n,
				sum.Commits, sum.Reads, sum.Crashes, sum.Shortened, sum.Merges, sum.Conflicts)
			if kind.opts.Raft {
				checkReached(t, kind.opts, n, sum)
			}
		})
	}
}

// checkMappedReached expects that n histories with Options.Mapped have reached the states for which they exist.
func checkMappedReached(t *testing.T, opts Options, n int, sum Report) {
	t.Logf("%d late merges, %d collisions, %d repeats", sum.LateMerges, sum.Collisions, sum.Repeats)
	if sum.Merges < n {
		t.Errorf("only %d merges", sum.Merges)
	}
	if n >= 25 && (sum.Collisions == 0 || (opts.LostLeases && sum.LateMerges == 0) ||
		(opts.Crashes && sum.Repeats == 0)) {
		t.Error("a state that must be reached was not")
	}
}

// checkReached expects that n histories with Options.Raft have reached the states for which they exist.
func checkReached(t *testing.T, opts Options, n int, sum Report) {
	counts := sum.Raft
	t.Logf("%d prepared, %d unknown, %d reads from a cache; %+v",
		sum.Prepared, sum.UnknownOutcomes, sum.CachedReads, counts)
	if sum.Commits < 10*n || sum.Prepared == 0 || (opts.Shared && sum.CachedReads == 0) {
		t.Error("the mounts did too little")
	}
	if opts.LateSyncs && n >= 20 && counts.LostTails == 0 {
		t.Error("no power cut has taken an applied entry")
	}
	if opts.Crashes && n >= 40 && (counts.Elections <= n || counts.Crashes == 0 || counts.PowerCuts == 0 ||
		counts.Partitions == 0 || counts.LostLeases == 0 || counts.Snapshots == 0 ||
		sum.UnknownOutcomes == 0) {
		t.Error("a state that must be reached was not")
	}
}
