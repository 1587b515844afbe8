package backup

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
)

func TestRetentionForgetsNothingAfterAFailedCheck(t *testing.T) {
	var snapshots []resticSnapshot
	var runs []retentionRunRecord
	for _, id := range []string{"old", "new"} {
		snapshots = append(snapshots,
			resticSnapshot{ID: id, Paths: []string{"/.snapshots/backup-ab"}, Tags: []string{"dfs"}},
			resticSnapshot{ID: "s" + id, Paths: []string{"/" + settingsFile("ab")}, Tags: []string{settingsTag}})
		runs = append(runs, retentionRunRecord{Snapshot: id, Settings: "s" + id})
	}

	const script = `#!/bin/sh
case "$*" in
*snapshots*) cat "$0.json" ;;
*check*) echo "Fatal: repository contains errors" >&2; exit 1 ;;
*) echo "$*" >>"$0.calls"; exit 1 ;;
esac`
	program := filepath.Join(t.TempDir(), "restic")
	list, err := json.Marshal(snapshots)
	err = errors.Join(err, os.WriteFile(program, []byte(script), 0o755), os.WriteFile(program+".json", list, 0o644))
	if err != nil {
		t.Fatal(err)
	}

	note := func(string) {}
	run := &backupRun{
		Job:    Job{Note: note},
		restic: &resticRunner{access: admin.BackupAccess{Program: program}, note: note},
	}
	run.result.ID = "ab"
	run.result.Keep = 1

	if err := run.removeOldRuns(t.Context(), runs); causeOf(err) != causeCheck {
		t.Errorf("the error is %v", err)
	}
	if err := run.pruneLeftovers(t.Context()); causeOf(err) != causeCheck {
		t.Errorf("after a full disk, the error is %v", err)
	}
	if calls, err := os.ReadFile(program + ".calls"); err == nil {
		t.Errorf("it has called restic %s", calls)
	}
}
