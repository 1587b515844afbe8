package testenv

import (
	"slices"
	"testing"
)

func TestTierAndSeedsFollowEnvironment(t *testing.T) {
	for _, tc := range []struct{ all, soak, want string }{{"", "", "short"}, {"1", "", "all"}, {"", "1", "soak"}} {
		t.Setenv("DFS_SEED", "")
		t.Setenv("DFS_ALL", tc.all)
		t.Setenv("DFS_SOAK", tc.soak)
		if got := ByTier("short", "all", "soak"); got != tc.want {
			t.Errorf("%+v: the tier is %s", tc, got)
		}
		if got := slices.Collect(Seeds(t, 2)); slices.Equal(got, []uint64{0, 1}) == (tc.want == "soak") {
			t.Errorf("%+v: the seeds are %v", tc, got)
		}
		t.Setenv("DFS_SEED", "8")
		if got := slices.Collect(Seeds(t, 2)); !slices.Equal(got, []uint64{7, 8}) {
			t.Errorf("%+v: DFS_SEED=8 gives %v", tc, got)
		}
	}
}
