package state

import (
	"testing"

	"dfs/cluster/level"
	"dfs/net/cluster"
)

func TestDeadUserMayDeclareItselfAlive(t *testing.T) {
	fx := newFixtureWithRoles(t)
	user := newMember(2, "").ID
	declareAlive := SetMember{ID: user, Mask: SetState, State: cluster.Alive}
	fx.mustApply(factProposal(1, 7, SetMember{ID: user, Mask: SetState, State: cluster.Dead}))
	fx.requireResults([]string{"permission denied"}, factProposal(2, 2, declareAlive)) // as in earlier versions' logs
	fx.mustApply(factProposal(1, 8, RaiseFormatLevel{Level: level.Safety}))
	fx.mustApply(factProposal(2, 3, declareAlive))
	fx.mustApply(factProposal(1, 9, SetMember{ID: user, Mask: SetState, State: cluster.Draining}))
	fx.requireResults([]string{"permission denied"}, factProposal(2, 4, declareAlive))
}
