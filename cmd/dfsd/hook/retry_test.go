package hook

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/clock"
	"dfs/net/clock/clocktest"
)

func TestFailedAlertsAreRetriedForADay(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the command is one of a Unix shell")
	}
	clocktest.RunFor(t, 2*clock.Day, func(t *testing.T) {
		data := t.TempDir()
		outFile := filepath.Join(data, "out")
		var events []admin.Event
		runFor := func(d time.Duration, command string) string {
			hook := New(peerconf.Config{Data: data, OnEvent: command}, slog.New(slog.DiscardHandler))
			hook.fetchEvents = func(context.Context, uint64) (admin.Events, error) {
				return admin.Events{Events: slices.Clone(events)}, nil
			}
			ctx, stop := context.WithTimeout(t.Context(), d)
			defer stop()
			hook.Run(ctx)
			got, _ := os.ReadFile(outFile)
			return string(got)
		}

		workingCommand := "echo $DFS_EVENT_SEVERITY >> " + outFile
		runFor(time.Minute, workingCommand)
		for i, severity := range []string{admin.SeverityError, admin.SeverityInfo, admin.SeverityWarning} {
			events = append(events, admin.Event{Number: uint64(i + 1), Time: time.Now(), Severity: severity})
		}

		runFor(time.Second, "exit 1") // it is stopped between two calls
		runFor(5*time.Minute, "exit 1")
		for range 2 {
			if got := runFor(time.Minute, workingCommand); got != "error\nwarning\n" {
				t.Fatalf("the hook got %q", got)
			}
		}

		events = []admin.Event{{Number: 4, Severity: admin.SeverityError}}
		got := runFor(26*time.Hour, "echo refused >> "+outFile+"; exit 1")
		if calls := strings.Count(got, "refused"); calls != 35 || runFor(time.Minute, workingCommand) != got {
			t.Errorf("%d calls in a day, or more afterwards", calls)
		}
	})
}
