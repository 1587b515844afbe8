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
	at := func(d time.Duration) int64 { return start.Add(d).UnixNano() }
	for _, c := range []struct {
		name  string
		known state.MemberDowntime
		want  time.Duration
	}{
		{"vanished", state.MemberDowntime{Since: at(0)}, 10 * time.Minute},
		{"stopped", state.MemberDowntime{Since: at(0), Planned: true}, 24 * time.Hour},
		{"vanished in maintenance", state.MemberDowntime{Since: at(0), Until: at(2 * time.Hour)}, 2 * time.Hour},
		{"maintenance that was shorter", state.MemberDowntime{Since: at(0), Until: at(time.Minute)}, 10 * time.Minute},
		{"stopped in maintenance", state.MemberDowntime{Since: at(0), Planned: true, Until: at(2 * time.Hour)},
			24 * time.Hour},
	} {
		if due := Default.RepairTime(c.known).Sub(start); due != c.want {
			t.Errorf("%s: after %v, want %v", c.name, due, c.want)
		}
	}
}

// runUntilDead runs a leader that checks once a second, and applies the facts that it logs. It returns when the member
// was declared dead.
func runUntilDead(
	w *Tracker, p *PeerReachability, from time.Time, there func(time.Duration) bool, last time.Duration,
) (dead time.Duration) {
	for d := time.Duration(0); d <= last; d += time.Second {
		p.There = there(d)
		for _, f := range w.Check(from.Add(d), []PeerReachability{*p}, Default) {
			switch f := f.(type) {
			case state.SetMemberDowntime:
				p.Known = f.MemberDowntime // no maintenance is announced for this member
			case state.SetMember:
				p.State = f.State
				return d
			}
		}
	}
	return -1
}

func TestMemberIsDeclaredDeadAfterGraceTime(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	never := func(time.Duration) bool { return false }
	p := &PeerReachability{ID: cluster.PeerID{1}}
	if at := runUntilDead(&Tracker{}, p, start, never, time.Hour); at != 10*time.Minute || p.State != cluster.Dead {
		t.Errorf("vanished: dead after %v", at)
	}

	p = &PeerReachability{ID: cluster.PeerID{1}, Known: state.MemberDowntime{Since: start.UnixNano(), Planned: true}}
	if at := runUntilDead(&Tracker{}, p, start, never, 25*time.Hour); at != 24*time.Hour {
		t.Errorf("stopped: dead after %v", at)
	}

	p = &PeerReachability{ID: cluster.PeerID{1}}
	blinks := func(d time.Duration) bool { return d%(9*time.Second) < 5*time.Second }
	if at := runUntilDead(&Tracker{}, p, start, blinks, time.Hour); at >= 0 || p.Known != (state.MemberDowntime{}) {
		t.Errorf("short silences: dead after %v, %+v", at, p.Known)
	}
}

func TestNewLeaderContinuesGraceTime(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	never := func(time.Duration) bool { return false }
	p := &PeerReachability{ID: cluster.PeerID{1}}
	if at := runUntilDead(&Tracker{}, p, start, never, 8*time.Minute); at >= 0 {
		t.Fatalf("dead after %v", at)
	}

	if at := runUntilDead(&Tracker{}, p, start.Add(8*time.Minute), never, time.Hour); at != 2*time.Minute {
		t.Errorf("the next leader declares it dead after %v", at)
	}

	// The whole cluster was off for the night. A member that starts a little later than the others is not dead.
	p = &PeerReachability{
		ID:    cluster.PeerID{1},
		Known: state.MemberDowntime{Since: start.Add(-9 * time.Hour).UnixNano()},
	}
	late := func(d time.Duration) bool { return d >= 40*time.Second }
	if at := runUntilDead(&Tracker{}, p, start, late, time.Hour); at >= 0 {
		t.Errorf("a member that starts a little later is dead after %v", at)
	}
}

func TestAbsenceIsLoggedOnce(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for _, s := range []cluster.State{cluster.Dead, cluster.Lost, cluster.Draining} {
		w := &Tracker{}
		p := PeerReachability{ID: cluster.PeerID{1}, State: s, Known: state.MemberDowntime{Since: 1}}
		w.Check(now, []PeerReachability{p}, Default)
		if facts := w.Check(now.Add(time.Hour), []PeerReachability{p}, Default); facts != nil {
			t.Errorf("%v: %v", s, facts)
		}
	}

	w := &Tracker{}
	p := PeerReachability{ID: cluster.PeerID{1}, Known: state.MemberDowntime{Until: 7}}
	w.Check(now, []PeerReachability{p}, Default)
	want := []state.ClusterFactOp{AbsenceFact(p.ID, now, false)}
	if facts := w.Check(now.Add(logAfter), []PeerReachability{p}, Default); !reflect.DeepEqual(facts, want) {
		t.Errorf("a silent member in maintenance: %v", facts)
	}
}

// An absence that was logged by a clock far ahead does not put off the repair until that time.
func TestFutureAbsenceTimeDoesNotDelayRepair(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	never := func(time.Duration) bool { return false }
	for planned, want := range map[bool]time.Duration{false: Default.Vanished, true: Default.Planned} {
		known := state.MemberDowntime{Since: start.Add(30 * 24 * time.Hour).UnixNano(), Planned: planned}
		if at := runUntilDead(&Tracker{}, &PeerReachability{ID: cluster.PeerID{1}, Known: known}, start, never,
			2*want); at != want {
			t.Errorf("planned %v: dead after %v, want %v", planned, at, want)
		}
	}
}
