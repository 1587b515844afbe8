package synccmd

import (
	"strings"
	"testing"
	"time"

	"dfs/cmd/internal/copying/syncer"
	"dfs/fs/synced"
)

func TestStatusNamesFilesThatStayUnsent(t *testing.T) {
	since := time.Now()
	for _, c := range []struct {
		state synced.PairState
		after time.Duration
		named bool
	}{{synced.Waiting, time.Minute, false}, {synced.Waiting, time.Hour, true}, {synced.Offline, time.Hour, false}} {
		var out strings.Builder
		report := synced.PairReport{
			State:      c.state,
			StuckCount: 1,
			Stuck:      []synced.StuckPath{{Path: "a\nb", Since: since}},
		}
		SyncedFoldersStatus{Folders: []syncer.FolderStatus{{PairReport: report}}}.Print(&out, since.Add(c.after))
		if strings.Contains(out.String(), `1 unsent file; "a\nb"`) != c.named {
			t.Errorf("%+v: %q", c, &out)
		}
	}
}
