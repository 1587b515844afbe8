package driveadmin

import (
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// A peer counts as finished only when it has said so, or has run for a day after the files were encrypted.
func TestMayHavePlain(t *testing.T) {
	const ended, hour = int64(100 * time.Hour), int64(time.Hour)
	const clean, plain = cluster.SecrecyReported, cluster.SecrecyReported | cluster.PlainLeft
	files := state.EncryptionProgress{Began: 1, Ended: ended, Done: 1}
	none := state.EncryptionProgress{Began: 1, Ended: ended}
	for name, c := range map[string]struct {
		run       state.EncryptionProgress
		report    cluster.Secrecy
		away, now int64
		want      bool
	}{
		"it says so":                  {files, plain, 0, ended + 50*hour, true},
		"it has only names and tasks": {none, plain, 0, ended + hour, true},
		"it has finished":             {files, clean, 0, ended + hour, false},
		"its report may be old":       {files, clean, 0, ended + 1, true},
		"nothing was plain":           {none, clean, 0, ended + 1, false},
		"it has not reported yet":     {files, 0, 0, ended + hour, true},
		"it missed the run":           {files, 0, ended - hour, ended + 50*hour, true},
		"the command was repeated":    {none, 0, ended - hour, ended + hour, true},
		"it left long after the run":  {files, 0, ended + 40*hour, ended + 50*hour, false},
	} {
		if got := mayHavePlain(c.run, c.report, c.away, c.now); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
