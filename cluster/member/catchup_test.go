package member

import (
	"testing"

	"dfs/cluster/raft"
)

func TestCatchUpTextShowsPercentDone(t *testing.T) {
	for _, c := range []struct {
		raft.CatchUpProgress
		want string
	}{
		{raft.CatchUpProgress{}, ""},
		{raft.CatchUpProgress{Active: true, Done: 0, Total: 117_000}, "catching up, 0 %"},
		{raft.CatchUpProgress{Active: true, Done: 58_500, Total: 117_000}, "catching up, 50 %"},
		// The total was an estimate.
		{raft.CatchUpProgress{Active: true, Done: 9 << 20, Total: 8 << 20}, "catching up, 99 %"},
		{raft.CatchUpProgress{Active: true, Done: 3 << 20}, "catching up, 3.1 MB so far"},
	} {
		if got := CatchUpText(c.CatchUpProgress); got != c.want {
			t.Errorf("%+v: %q, want %q", c.CatchUpProgress, got, c.want)
		}
	}
}
