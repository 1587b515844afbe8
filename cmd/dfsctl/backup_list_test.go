package main

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
)

func TestBackupListShowsExactTimeOnlyForLocalBackups(t *testing.T) {
	daily := admin.BackupStatus{EverySeconds: 86400, Next: new(time.Now().Add(5*time.Hour + 59*time.Minute))}
	for isLocal, want := range map[bool]string{true: "\tin 5h", false: "\twithin 5h"} {
		var text strings.Builder
		printBackups(&text, []admin.Backup{{BackupStatus: daily, Here: isLocal}})
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q lacks %q", &text, want)
		}
	}
}
