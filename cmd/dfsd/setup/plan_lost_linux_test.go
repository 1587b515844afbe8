package setup

import (
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

// scriptedUser is a person who types some answers, and then only Enter.
type scriptedUser struct {
	answers []string
	screen  strings.Builder
}

func (u *scriptedUser) flagAnswer(*question) string { return "" }
func (u *scriptedUser) isInteractive() bool         { return true }
func (u *scriptedUser) printLine(format string, args ...any) {
	fmt.Fprintf(&u.screen, format+"\n", args...)
}

func (u *scriptedUser) answer(p questionWithDefault) (string, bool, error) {
	if len(u.answers) == 0 {
		return p.defaultAnswer, false, nil
	}
	text := u.answers[0]
	u.answers = u.answers[1:]
	return text, true, nil
}

func TestRecoveryPlansGiveUpDataOnlyWithConsent(t *testing.T) {
	behindPeer := func(role string) func(*planner) {
		return func(p *planner) {
			p.status.Peers = append(p.status.Peers, admin.PeerStatus{ID: "3", Name: "laptop", Role: role})
			p.recovery = &admin.Recovery{Unreachable: []string{"server"}, Newest: "laptop"}
			p.planRecovery()
		}
	}
	rejoin := func(r admin.Rejoin) func(*planner) {
		return func(p *planner) {
			p.rejoin = &r
			p.planRecovery()
		}
	}
	planRemoval := func(survivors ...string) func(*planner) {
		return func(p *planner) {
			p.lostPeers = []string{"server"}
			p.absentPeers = []admin.Removal{{
				Name:      "server",
				LostBytes: 1,
				Files:     []string{"/photo"},
				Survivors: survivors,
			}}
			p.planRemoval()
		}
	}

	for name, c := range map[string]struct {
		plan                  func(*planner)
		typed, want, unwanted string
	}{
		"another is newer":   {behindPeer("admin"), "server", "run dfsd setup on laptop", "$"},
		"and no admin":       {behindPeer("user"), "server", "run dfsctl cluster recover on laptop", "$"},
		"a harmless rejoin":  {rejoin(admin.Rejoin{}), "", "$ dfsctl cluster rejoin --yes", "salvage"},
		"a doubtful drive":   {rejoin(admin.Rejoin{Doubt: "it was undone"}), "", "it was undone", "$"},
		"which is chosen":    {rejoin(admin.Rejoin{Doubt: "it was undone"}), yes, "$ dfsctl cluster rejoin", "salvage"},
		"own changes":        {rejoin(admin.Rejoin{Entries: 1}), "", "dfsd salvage", "$"},
		"unsent files":       {rejoin(admin.Rejoin{UnsentFiles: 1}), "", "dfsd salvage", "$"},
		"an open file":       {rejoin(admin.Rejoin{UnsentUnknown: true, Open: []string{"/log"}}), "", `"/log"`, "$"},
		"which are given up": {rejoin(admin.Rejoin{UnsentFiles: 1}), yes, "$ dfsctl cluster rejoin", "cluster recover"},
		"a survivor is off":  {planRemoval("nas"), "", "Start nas", "peer remove"},
		"one of two is lost": {planRemoval("nas", "pi"), "nas", "Start pi", "peer remove"},
		"Enter keeps files":  {planRemoval("nas"), "nas", "/photo", "$"},
		"files are given up": {planRemoval(), yes, "$ dfsctl peer remove server --force-lost", "Start"},
	} {
		user := &scriptedUser{answers: strings.Fields(c.typed)}
		p := newPlanner(user)
		p.machineState = configuredDesktop()
		c.plan(p)
		for _, s := range p.steps {
			user.printLine("$ %s", s)
		}

		got := user.screen.String() + fault.NextStep(p.err)
		if !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("%s: want %q without %q in:\n%s", name, c.want, c.unwanted, got)
		}
	}
}
