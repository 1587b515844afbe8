package absence

import (
	"reflect"
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

func TestRepairTimeDependsOnKindOfDowntime(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	nanosAfter := func(d time.Duration) int64 { return start.Add(d).UnixNano() }
	for _, c := range []struct {
		name     string
		downtime state.MemberDowntime
		want     time.Duration
	}{
		{"vanished", state.MemberDowntime{Since: nanosAfter(0)}, 10 * time.Minute},
		{"stopped", state.MemberDowntime{Since: nanosAfter(0), Planned: true}, 24 * time.Hour},
		{"vanished in maintenance", state.MemberDowntime{Since: nanosAfter(0), Until: nanosAfter(2 * time.Hour)},
			2 * time.Hour},
		{"maintenance that was shorter", state.MemberDowntime{Since: nanosAfter(0), Until: nanosAfter(time.Minute)},
			10 * time.Minute},
		{"stopped in maintenance",
			state.MemberDowntime{Since: nanosAfter(0), Planned: true, Until: nanosAfter(2 * time.Hour)},
			24 * time.Hour},
	} {
		if due := Default.RepairTime(c.downtime).Sub(start); due != c.want {
			t.Errorf("%s: after %v, want %v", c.name, due, c.want)
		}
	}
}

// runUntilDead runs a leader that checks once a second, and applies the facts that it logs. It returns when the member
// was declared dead.
func runUntilDead(
	tracker *Tracker, peer *PeerReachability, from time.Time, isReachable func(time.Duration) bool, limit time.Duration,
) (deadAfter time.Duration) {
	for elapsed := time.Duration(0); elapsed <= limit; elapsed += time.Second {
		peer.There = isReachable(elapsed)
		for _, f := range tracker.Check(from.Add(elapsed), []PeerReachability{*peer}, Default) {
			switch f := f.(type) {
			case state.SetMemberDowntime:
				peer.Known = f.MemberDowntime // no maintenance is announced for this member
			case state.SetMember:
				peer.State = f.State
				return elapsed
			}
		}
	}
	return -1
}

func TestMemberIsDeclaredDeadAfterGraceTime(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	absent := func(time.Duration) bool { return false }
	p := &PeerReachability{ID: cluster.PeerID{1}}
	if after := runUntilDead(&Tracker{}, p, start, absent, time.Hour); after != 10*time.Minute ||
		p.State != cluster.Dead {
		t.Errorf("vanished: dead after %v", after)
	}

	p = &PeerReachability{ID: cluster.PeerID{1}, Known: state.MemberDowntime{Since: start.UnixNano(), Planned: true}}
	if after := runUntilDead(&Tracker{}, p, start, absent, 25*time.Hour); after != 24*time.Hour {
		t.Errorf("stopped: dead after %v", after)
	}

	p = &PeerReachability{ID: cluster.PeerID{1}}
	flapping := func(d time.Duration) bool { return d%(9*time.Second) < 5*time.Second }
	if after := runUntilDead(&Tracker{}, p, start, flapping, time.Hour); after >= 0 ||
		p.Known != (state.MemberDowntime{}) {
		t.Errorf("short silences: dead after %v, %+v", after, p.Known)
	}
}

func TestNewLeaderContinuesGraceTime(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	absent := func(time.Duration) bool { return false }
	p := &PeerReachability{ID: cluster.PeerID{1}}
	if after := runUntilDead(&Tracker{}, p, start, absent, 8*time.Minute); after >= 0 {
		t.Fatalf("dead after %v", after)
	}

	if after := runUntilDead(&Tracker{}, p, start.Add(8*time.Minute), absent, time.Hour); after != 2*time.Minute {
		t.Errorf("the next leader declares it dead after %v", after)
	}

	// The whole cluster was off for the night. A member that starts a little later than the others is not dead.
	p = &PeerReachability{
		ID:    cluster.PeerID{1},
		Known: state.MemberDowntime{Since: start.Add(-9 * time.Hour).UnixNano()},
	}
	startsLate := func(d time.Duration) bool { return d >= 40*time.Second }
	if after := runUntilDead(&Tracker{}, p, start, startsLate, time.Hour); after >= 0 {
		t.Errorf("a member that starts a little later is dead after %v", after)
	}
}

func TestAbsenceIsLoggedOnce(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for _, s := range []cluster.State{cluster.Dead, cluster.Lost, cluster.Draining} {
		tracker := &Tracker{}
		p := PeerReachability{ID: cluster.PeerID{1}, State: s, Known: state.MemberDowntime{Since: 1}}
		tracker.Check(now, []PeerReachability{p}, Default)
		if facts := tracker.Check(now.Add(time.Hour), []PeerReachability{p}, Default); facts != nil {
			t.Errorf("%v: %v", s, facts)
		}
	}

	tracker := &Tracker{}
	p := PeerReachability{ID: cluster.PeerID{1}, Known: state.MemberDowntime{Until: 7}}
	tracker.Check(now, []PeerReachability{p}, Default)
	want := []state.ClusterFactOp{AbsenceFact(p.ID, now, false)}
	if facts := tracker.Check(now.Add(logAfter), []PeerReachability{p}, Default); !reflect.DeepEqual(facts, want) {
		t.Errorf("a silent member in maintenance: %v", facts)
	}
}

// An absence that was logged by a clock far ahead does not put off the repair until that time.
func TestFutureAbsenceTimeDoesNotDelayRepair(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	absent := func(time.Duration) bool { return false }
	for planned, want := range map[bool]time.Duration{false: Default.Vanished, true: Default.Planned} {
		downtime := state.MemberDowntime{Since: start.Add(30 * 24 * time.Hour).UnixNano(), Planned: planned}
		if at := runUntilDead(&Tracker{}, &PeerReachability{ID: cluster.PeerID{1}, Known: downtime}, start, absent,
			2*want); at != want {
			t.Errorf("planned %v: dead after %v, want %v", planned, at, want)
		}
	}
}
