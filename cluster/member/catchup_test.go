package member

import (
	"testing"

	"dfs/cluster/raft"
)

func TestCatchingUp(t *testing.T) {
	for _, c := range []struct {
		raft.CatchUp
		want string
	}{
		{raft.CatchUp{}, ""},
		{raft.CatchUp{Active: true, Done: 0, Total: 117_000}, "catching up, 0 %"},
		{raft.CatchUp{Active: true, Done: 58_500, Total: 117_000}, "catching up, 50 %"},
		{raft.CatchUp{Active: true, Done: 9 << 20, Total: 8 << 20}, "catching up, 99 %"}, // the total was an estimate
		{raft.CatchUp{Active: true, Done: 3 << 20}, "catching up, 3.1 MB so far"},
	} {
		if got := CatchingUp(c.CatchUp); got != c.want {
			t.Errorf("%+v: %q, want %q", c.CatchUp, got, c.want)
		}
	}
}
