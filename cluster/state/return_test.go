package state

import (
	"testing"

	"dfs/cluster/level"
	"dfs/net/cluster"
)

func TestDeadUserMayDeclareItselfAlive(t *testing.T) {
	l := newFixtureWithRoles(t)
	user := newMember(2, "").ID
	back := SetMember{ID: user, Mask: SetState, State: cluster.Alive}
	l.mustApply(factProposal(1, 7, SetMember{ID: user, Mask: SetState, State: cluster.Dead}))
	l.requireResults([]string{"permission denied"}, factProposal(2, 2, back)) // as in the logs of earlier versions
	l.mustApply(factProposal(1, 8, RaiseFormatLevel{Level: level.Safety}))
	l.mustApply(factProposal(2, 3, back))
	l.mustApply(factProposal(1, 9, SetMember{ID: user, Mask: SetState, State: cluster.Draining}))
	l.requireResults([]string{"permission denied"}, factProposal(2, 4, back))
}
