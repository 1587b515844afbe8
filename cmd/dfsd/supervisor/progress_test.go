package supervisor

import (
	"fmt"
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestCatchUpProgressIsPrintedPerTenPercent(t *testing.T) {
	var out strings.Builder
	printer := catchUpPrinter{out: &out}
	for _, percent := range []int{-1, 3, 5, 9, 10, 31, 39, 99, 99} {
		status := admin.Status{}
		status.Self.Reason = "starting"
		if percent >= 0 {
			status.Self.Reason = fmt.Sprintf("catching up, %d %%", percent)
			status.Self.CatchUpPercent = &percent
		}
		printer.update(status)
	}

	want := "catching up, 3 %\ncatching up, 10 %\ncatching up, 31 %\ncatching up, 99 %\n"
	if out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
