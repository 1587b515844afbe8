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
	member := func(name string, last, term uint64, options ...func(*surveyedMember)) surveyedMember {
		m := surveyedMember{
			id:         cluster.PeerID{name[0]},
			name:       name,
			voter:      true,
			responded:  true,
			logSummary: logSummary{tail: raft.LogTail{Last: last, Term: term}},
		}
		for _, option := range options {
			option(&m)
		}
		return m
	}
	silent := func(m *surveyedMember) { m.responded = false }
	learner := func(m *surveyedMember) { m.voter = false }
	heldBack := func(m *surveyedMember) { m.heldBack = true }
	withoutLog := func(m *surveyedMember) { m.logLost = true }
	withLeader := func(m *surveyedMember) { m.leader = "x" }

	for _, c := range []struct {
		name          string
		self          surveyedMember
		others        []surveyedMember
		refused, next string // parts of the message
	}{
		{"the only voter of two is lost", member("b", 9, 2, learner),
			[]surveyedMember{member("a", 0, 0, silent)}, "", ""},
		{"the learner of two is lost", member("a", 9, 2, withLeader),
			[]surveyedMember{member("b", 0, 0, learner, silent)},
			"nothing to recover", "dfsctl peer remove b"},
		{"the leader has just lost its majority", member("a", 9, 2, withLeader),
			[]surveyedMember{member("b", 0, 0, silent), member("c", 0, 0, silent)},
			"no majority of the voters answers", "try again"},
		{"two of three are lost", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, silent), member("c", 0, 0, silent)}, "", ""},
		{"this one is cut off", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, silent), member("c", 12, 3, learner, withLeader)},
			"c answers and has a leader", "on c"},
		{"they vote just now", member("a", 9, 2), []surveyedMember{member("b", 9, 2), member("c", 0, 0, silent)},
			"a majority of the voters answers (a, b)", "wait ready"},
		{"two voters without logs cannot admit each other", member("a", 9, 2), []surveyedMember{member("b", 0, 0,
			func(m *surveyedMember) { m.logLost = true }), member("c", 0, 0, silent)}, "", ""},
		{"those that came back too late do not vote", member("a", 9, 2, heldBack),
			[]surveyedMember{member("b", 9, 2, heldBack), member("c", 0, 0, silent)}, "", ""},
		{"a learner has a longer log", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, silent), member("c", 0, 0, silent), member("d", 10, 2, learner)},
			"d has newer changes", "on d"},
		{"a learner has entries of a later leader", member("a", 9, 2),
			[]surveyedMember{member("b", 0, 0, silent), member("c", 0, 0, silent), member("d", 8, 3, learner)},
			"d has newer changes", "on d"},
		{"a peer has lost its log, and has the newest state", member("a", 9, 2),
			[]surveyedMember{member("b", 20, 0, withoutLog), member("c", 0, 0, silent)}, "b has newer changes", "on b"},
		{"this one is that peer", member("b", 20, 0, withoutLog),
			[]surveyedMember{member("a", 9, 2), member("c", 0, 0, silent)}, "", ""},
		{"an old version answers", member("a", 9, 2), []surveyedMember{member("b", 0, 0, silent), member("c", 0, 0,
			func(m *surveyedMember) { m.tooOld = true })}, "too old", "update dfs there"},
		{"there is no state here", member("a", 9, 2, func(m *surveyedMember) { m.stateMissing = true }),
			[]surveyedMember{member("b", 0, 0, silent)}, "no state here", "another peer"},
		{"the last one has lost its log, and has its state",
			member("a", 9, 2, func(m *surveyedMember) { m.logLost = true }),
			[]surveyedMember{member("b", 0, 0, silent)}, "", ""},
	} {
		refused, next := whyNotRecover(c.self, c.others)
		if (refused == "") != (c.refused == "") || !strings.Contains(refused, c.refused) || !strings.Contains(next,
			c.next) {
			t.Errorf("%s: %q, next %q; want %q and %q", c.name, refused, next, c.refused, c.next)
		}
	}
}

// When the others have been away for long, people are told once how to continue without them. The advice ends when the
// others are back.
func TestLongMajorityOutageIsReportedOnce(t *testing.T) {
	newView := func(seen ...cluster.State) cluster.View {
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
	var outage majorityOutage
	now := time.Now()
	for i, step := range []struct {
		after  time.Duration
		view   cluster.View
		report bool
		lasted bool
	}{
		{0, newView(alive, alive, dead), false, false},
		{time.Hour, newView(alive, dead, dead), false, false},
		{time.Minute - 1, newView(alive, dead, dead), false, false},
		{1, newView(alive, dead, dead), true, true},
		{1, newView(alive, dead, dead), false, true},
		{time.Minute, newView(alive, dead, alive), false, false},
		{time.Minute, newView(alive, dead, dead), false, false},
		{time.Minute, newView(alive, dead, dead), true, true},
		{time.Minute, newView(alive), false, false},
	} {
		now = now.Add(step.after)
		if report := outage.observe(step.view, now, time.Minute); report != step.report ||
			outage.hasLasted(now, time.Minute) != step.lasted {
			t.Errorf("step %d: told %v, long %v", i, report, outage.hasLasted(now, time.Minute))
		}
	}
}

// A daemon that cannot end yet stores no request. Otherwise a later start would carry it out.
func TestRestartRequestIsRefusedDuringStartup(t *testing.T) {
	manager :=
		&EpochManager{Dependencies: Dependencies{LocalPeer: LocalPeer{Exit: &stage.DaemonShutdownTrigger{}}}}
	requests := 0
	storeRequest := func() error { requests++; return nil }
	if err := manager.restartAfter(storeRequest); !errors.Is(err, fault.Busy) || requests != 0 {
		t.Errorf("%v, asked %d times", err, requests)
	}

	var exitErr error
	manager.Exit.Set(func(err error) { exitErr = err })
	if err := manager.restartAfter(storeRequest); err != nil || requests != 1 || !errors.Is(exitErr, ErrRestart) {
		t.Errorf("%v, asked %d times, ended with %v", err, requests, exitErr)
	}

	exitErr = nil
	if err := manager.restartAfter(func() error { return fault.NoSpace }); !errors.Is(err, fault.NoSpace) ||
		exitErr != nil {
		t.Errorf("%v, ended with %v", err, exitErr)
	}
}
