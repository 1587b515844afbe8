package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"dfs/net/clock/clocktest"
)

// Each x is a probe that fails. A short stall gets no note, and a long one gets only one.
func TestStallIsReportedOnce(t *testing.T) {
	for probes, want := range map[string]string{"xx.xx.xx": "", ".xxxxxxx.xxx": "note: away\n"} {
		clocktest.Run(t, func(t *testing.T) {
			var out strings.Builder
			rest := probes
			stop := ReportStall(t.Context(), &out, func(context.Context) string {
				failed := strings.HasPrefix(rest, "x")
				rest = rest[min(1, len(rest)):]
				if failed {
					return "away"
				}
				return ""
			})

			time.Sleep(time.Hour)
			stop()
			if out.String() != want {
				t.Errorf("%s: %q, want %q", probes, out.String(), want)
			}
		})
	}
}
