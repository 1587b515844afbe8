package recovery

import (
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/cluster/raft"
	"dfs/cluster/stage"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A recovery is allowed only after the loss of a majority, and only from the survivor with the newest log.
func TestRecoveryNeedsLostMajorityAndNewestLog(t *testing.T) {
	member := func(name string, last, term uint64, change ...func(*surveyedMember)) surveyedMember {
		w := surveyedMember{
			id:         cluster.PeerID{name[0]},
			name:       name,
			voter:      true,
			responded:  true,
			logSummary: logSummary{tail: raft.LastEntrySummary{Last: last, Term: term}},
		}
		for _, f := range change {
			f(&w)
		}
		return w
	}
	gone := func(w *surveyedMember) { w.responded = false }
	learner := func(w *surveyedMember) { w.voter = false }
	held := func(w *surveyedMember) { w.heldBack = true }
	logless := func(w *surveyedMember) { w.logLost = true }
	withLeader := func(w *surveyedMember) { w.leader = "x" }

	for _, c := range []struct {
		what          string
		self          surveyedMember
		others        []surveyedMember
		refused, next string // parts of the message
	}{
		{"the only voter of two is lost", member("b", 9, 2, learner),
			[]surveyedMember{member("a", 0, 0, gone)}, "", ""},
		{"the learner of two is lost", member("a", 9, 2, withLeader),
			[]surveyedMember{member("b", 0, 0, learner, gone)},
			"nothing is to be recovered", "dfsctl peer remove b"},
		{"two of three are lost", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, gone), member("c", 0, 0, gone)}, "", ""},
		{"this one is cut off", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, gone), member("c", 12, 3, learner, withLeader)},
			"c answers and has a leader", "on c"},
		{"they vote just now", member("a", 9, 2), []surveyedMember{member("b", 9, 2), member("c", 0, 0, gone)},
			"a majority of the voters answers (a, b)", "wait ready"},
		{"two voters without logs cannot admit each other", member("a", 9, 2), []surveyedMember{member("b", 0, 0,
			func(w *surveyedMember) { w.logLost = true }), member("c", 0, 0, gone)}, "", ""},
		{"those that came back too late do not vote", member("a", 9, 2, held),
			[]surveyedMember{member("b", 9, 2, held), member("c", 0, 0, gone)}, "", ""},
		{"a learner has a longer log", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, gone), member("c", 0, 0, gone), member("d", 10, 2, learner)},
			"d has newer changes", "on d"},
		{"a learner has entries of a later leader", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, gone), member("c", 0, 0, gone), member("d", 8, 3, learner)},
			"d has newer changes", "on d"},
		{"a peer has lost its log, and has the newest state", member("a", 9, 2),
			[]surveyedMember{member("b", 20, 0, logless), member("c", 0, 0, gone)}, "b has newer changes", "on b"},
		{"this one is that peer", member("b", 20, 0, logless),
			[]surveyedMember{member("a", 9, 2), member("c", 0, 0, gone)}, "", ""},
		{"an old version answers", member("a", 9, 2), []surveyedMember{member("b", 0, 0, gone), member("c", 0, 0,
			func(w *surveyedMember) { w.tooOld = true })}, "too old", "update dfs there"},
		{"there is no state here", member("a", 9, 2, func(w *surveyedMember) { w.stateMissing = true }),
			[]surveyedMember{member("b", 0, 0, gone)}, "no state here", "another peer"},
		{"the last one has lost its log, and has its state",
			member("a", 9, 2, func(w *surveyedMember) { w.logLost = true }),
			[]surveyedMember{member("b", 0, 0, gone)}, "", ""},
	} {
		refused, next := whyNotRecover(c.self, c.others)
		if (refused == "") != (c.refused == "") || !strings.Contains(refused, c.refused) || !strings.Contains(next,
			c.next) {
			t.Errorf("%s: %q, next %q; want %q and %q", c.what, refused, next, c.refused, c.next)
		}
	}
}

// When the others have been away for long, people are told once how to continue without them. The advice ends when the
// others are back.
func TestLongMajorityOutageIsReportedOnce(t *testing.T) {
	view := func(seen ...cluster.State) cluster.View {
		var peers []cluster.Peer
		for i, s := range seen {
			peers = append(peers, cluster.Peer{
				Member: cluster.Member{ID: cluster.PeerID{byte(i + 1)}},
				Voter:  true,
				Seen:   s,
			})
		}
		return cluster.NewView(cluster.PeerID{1}, 1, peers)
	}

	const dead, alive = cluster.Dead, cluster.Alive
	var a majorityOutage
	now := time.Now()
	for i, step := range []struct {
		after time.Duration
		v     cluster.View
		tell  bool
		long  bool
	}{
		{0, view(alive, alive, dead), false, false},
		{time.Hour, view(alive, dead, dead), false, false},
		{time.Minute - 1, view(alive, dead, dead), false, false},
		{1, view(alive, dead, dead), true, true},
		{1, view(alive, dead, dead), false, true},
		{time.Minute, view(alive, dead, alive), false, false},
		{time.Minute, view(alive, dead, dead), false, false},
		{time.Minute, view(alive, dead, dead), true, true},
		{time.Minute, view(alive), false, false},
	} {
		now = now.Add(step.after)
		if tell := a.observe(step.v, now, time.Minute); tell != step.tell ||
			a.hasLasted(now, time.Minute) != step.long {
			t.Errorf("step %d: told %v, long %v", i, tell, a.hasLasted(now, time.Minute))
		}
	}
}

// A daemon that cannot end yet stores no request. Otherwise a later start would carry it out.
func TestRestartRequestIsRefusedDuringStartup(t *testing.T) {
	e :=
		&EpochManager{Dependencies: Dependencies{LocalPeer: LocalPeer{Exit: &stage.DaemonShutdownTrigger{}}}}
	asked := 0
	ask := func() error { asked++; return nil }
	if err := e.restartAfter(ask); !errors.Is(err, fault.Busy) || asked != 0 {
		t.Errorf("%v, asked %d times", err, asked)
	}

	var why error
	e.Exit.Set(func(err error) { why = err })
	if err := e.restartAfter(ask); err != nil || asked != 1 || !errors.Is(why, ErrRestart) {
		t.Errorf("%v, asked %d times, ended with %v", err, asked, why)
	}

	why = nil
	if err := e.restartAfter(func() error { return fault.NoSpace }); !errors.Is(err, fault.NoSpace) || why != nil {
		t.Errorf("%v, ended with %v", err, why)
	}
}
