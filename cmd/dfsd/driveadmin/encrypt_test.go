package driveadmin

import (
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// A peer counts as finished only when it has reported that, or has run for a day after the files were encrypted.
func TestMayHavePlain(t *testing.T) {
	const ended, hour = int64(100 * time.Hour), int64(time.Hour)
	const clean, plain = cluster.SecrecyReported, cluster.SecrecyReported | cluster.PlainLeft
	runWithFiles := state.EncryptionProgress{Began: 1, Ended: ended, Done: 1}
	runWithoutFiles := state.EncryptionProgress{Began: 1, Ended: ended}
	for name, c := range map[string]struct {
		run       state.EncryptionProgress
		report    cluster.Secrecy
		away, now int64
		want      bool
	}{
		"it says so":                  {runWithFiles, plain, 0, ended + 50*hour, true},
		"it has only names and tasks": {runWithoutFiles, plain, 0, ended + hour, true},
		"it has finished":             {runWithFiles, clean, 0, ended + hour, false},
		"its report may be old":       {runWithFiles, clean, 0, ended + 1, true},
		"nothing was plain":           {runWithoutFiles, clean, 0, ended + 1, false},
		"it has not reported yet":     {runWithFiles, 0, 0, ended + hour, true},
		"it missed the run":           {runWithFiles, 0, ended - hour, ended + 50*hour, true},
		"the command was repeated":    {runWithoutFiles, 0, ended - hour, ended + hour, true},
		"it left long after the run":  {runWithFiles, 0, ended + 40*hour, ended + 50*hour, false},
	} {
		if got := mayHavePlain(c.run, c.report, c.away, c.now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
