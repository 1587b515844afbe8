package supervisor

import (
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestCatchUpProgressIsPrintedPerTenPercent(t *testing.T) {
	var out strings.Builder
	lines := catchUpPrinter{out: &out}
	for _, percent := range []int{-1, 3, 5, 9, 10, 31, 39, 99, 99} {
		st := admin.Status{}
		st.Self.Reason = "starting"
		if percent >= 0 {
			st.Self.Reason = fmt.Sprintf("catching up, %d %%", percent)
			st.Self.CatchUpPercent = &percent
		}
		lines.update(st)
	}

	want := "catching up, 3 %\ncatching up, 10 %\ncatching up, 31 %\ncatching up, 99 %\n"
	if out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
