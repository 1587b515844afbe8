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
	behind := func(role string) func(*planner) {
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
	removal := func(survivors ...string) func(*planner) {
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
		topic              func(*planner)
		typed, want, never string
	}{
		"another is newer":   {behind("admin"), "server", "run dfsd setup on laptop", "$"},
		"and no admin":       {behind("user"), "server", "run dfsctl cluster recover on laptop", "$"},
		"a harmless rejoin":  {rejoin(admin.Rejoin{}), "", "$ dfsctl cluster rejoin --yes", "salvage"},
		"a doubtful drive":   {rejoin(admin.Rejoin{Doubt: "it was undone"}), "", "it was undone", "$"},
		"which is chosen":    {rejoin(admin.Rejoin{Doubt: "it was undone"}), yes, "$ dfsctl cluster rejoin", "salvage"},
		"own changes":        {rejoin(admin.Rejoin{Entries: 1}), "", "dfsd salvage", "$"},
		"unsent files":       {rejoin(admin.Rejoin{UnsentFiles: 1}), "", "dfsd salvage", "$"},
		"an open file":       {rejoin(admin.Rejoin{UnsentUnknown: true, Open: []string{"/log"}}), "", `"/log"`, "$"},
		"which are given up": {rejoin(admin.Rejoin{UnsentFiles: 1}), yes, "$ dfsctl cluster rejoin", "cluster recover"},
		"a survivor is off":  {removal("nas"), "", "Start nas", "peer remove"},
		"one of two is lost": {removal("nas", "pi"), "nas", "Start pi", "peer remove"},
		"Enter keeps files":  {removal("nas"), "nas", "/photo", "$"},
		"files are given up": {removal(), yes, "$ dfsctl peer remove server --force-lost", "Start"},
	} {
		person := &scriptedUser{answers: strings.Fields(c.typed)}
		p := newPlanner(person)
		p.machineState = configuredDesktop()
		c.topic(p)
		for _, s := range p.steps {
			person.printLine("$ %s", s)
		}

		got := person.screen.String() + fault.NextStep(p.err)
		if !strings.Contains(got, c.want) || strings.Contains(got, c.never) {
			t.Errorf("%s: want %q without %q in:\n%s", name, c.want, c.never, got)
		}
	}
}
