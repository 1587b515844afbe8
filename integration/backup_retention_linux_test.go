package integration

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

func TestRetentionRemovesOnlyOldScheduledRuns(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}})
	p := c.Peer(1)
	dir := p.Path("photos")
	repository := filepath.Join(t.TempDir(), "backup")
	env := []string{backupPassword}
	writeBackupTree(t, dir)
	// backUpAndList returns the snapshots afterwards, the oldest first. Each run has two.
	backUpAndList := func(flags ...string) (snapshots []struct{ ID string }) {
		t.Helper()
		backUp(t, env, append([]string{dir, "--to", repository}, flags...)...)
		out, _, _ := runWithEnv(t, env, "restic", "-r", repository, "snapshots", "--json", "--no-lock")
		must(t, json.Unmarshal([]byte(out), &snapshots))
		return snapshots
	}

	wantBackupFailure(t, env, 2, "need a schedule", dir, "--to", repository, "--keep", "3")
	wantBackupFailure(t, env, 2, "whole days", dir, "--to", repository, "--every", "1h", "--at", "3am")
	wantBackupFailure(t, env, 2, "or forever", dir, "--to", repository, "--every", "7d", "--keep", "none")

	first := backUpAndList("--every", "7d", "--at", "3 AM", "--keep", "1")
	must(t, os.Truncate(filepath.Join(dir, "large"), 10))
	afterLoss := backUpAndList()
	if b := p.Status().Backups[0]; len(afterLoss) != 4 || b.Paused == "" || b.At != "03:00" || b.Keep != 1 {
		t.Fatalf("after a loss: %d snapshots, %+v", len(afterLoss), b)
	}
	awaitEventKind(t, p, "backup not thinned")

	resumed := backUpAndList("--resume-retention")
	if len(resumed) != 4 || !slices.Equal(resumed[:2], afterLoss[2:]) {
		t.Fatalf("scheduled %v, by hand %v, left %v", first, afterLoss[2:], resumed)
	}

	backUp(t, env, dir, "--to", repository, "--every", "1s", "--at", "off")
	hasSnapshot := func(id string) bool {
		_, err := os.Stat(filepath.Join(repository, "snapshots", id))
		return err == nil
	}
	awaitNewBackup(t, p)
	awaitBackup(t, p, "has replaced its last run", func(admin.BackupStatus) bool { return !hasSnapshot(resumed[3].ID) })
	if !hasSnapshot(resumed[0].ID) || !hasSnapshot(resumed[1].ID) {
		t.Error("the schedule has removed a run that was started by hand")
	}
}
