package state

import (
	"testing"

	"dfs/cluster/level"
	"dfs/net/cluster"
)

func TestADeadUserDeclaresItsReturn(t *testing.T) {
	l := ranked(t)
	user := member(2, "").ID
	back := SetMember{ID: user, Mask: SetState, State: cluster.Alive}
	l.ok(fact(1, 7, SetMember{ID: user, Mask: SetState, State: cluster.Dead}))
	l.want([]string{"permission denied"}, fact(2, 2, back)) // as in the logs of earlier versions
	l.ok(fact(1, 8, RaiseFormatLevel{Level: level.Safety}))
	l.ok(fact(2, 3, back))
	l.ok(fact(1, 9, SetMember{ID: user, Mask: SetState, State: cluster.Draining}))
	l.want([]string{"permission denied"}, fact(2, 4, back))
}
