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
	// run returns the snapshots afterwards, the oldest first. Each run has two.
	run := func(flags ...string) (all []struct{ ID string }) {
		t.Helper()
		backUp(t, env, append([]string{dir, "--to", repository}, flags...)...)
		out, _, _ := runWithEnv(t, env, "restic", "-r", repository, "snapshots", "--json", "--no-lock")
		must(t, json.Unmarshal([]byte(out), &all))
		return all
	}

	wantBackupFailure(t, env, 2, "need a schedule", dir, "--to", repository, "--keep", "3")
	wantBackupFailure(t, env, 2, "whole days", dir, "--to", repository, "--every", "1h", "--at", "3am")
	wantBackupFailure(t, env, 2, "or forever", dir, "--to", repository, "--every", "7d", "--keep", "none")

	first := run("--every", "7d", "--at", "3 AM", "--keep", "1")
	must(t, os.Truncate(filepath.Join(dir, "large"), 10))
	halved := run()
	if b := p.Status().Backups[0]; len(halved) != 4 || b.Paused == "" || b.At != "03:00" || b.Keep != 1 {
		t.Fatalf("after a loss: %d snapshots, %+v", len(halved), b)
	}
	awaitEventKind(t, p, "backup not thinned")

	resumed := run("--resume-retention")
	if len(resumed) != 4 || !slices.Equal(resumed[:2], halved[2:]) {
		t.Fatalf("scheduled %v, by hand %v, left %v", first, halved[2:], resumed)
	}

	backUp(t, env, dir, "--to", repository, "--every", "1s", "--at", "off")
	has := func(id string) bool {
		_, err := os.Stat(filepath.Join(repository, "snapshots", id))
		return err == nil
	}
	awaitNewBackup(t, p)
	awaitBackup(t, p, "has replaced its last run", func(admin.BackupStatus) bool { return !has(resumed[3].ID) })
	if !has(resumed[0].ID) || !has(resumed[1].ID) {
		t.Error("the schedule has removed a run that was started by hand")
	}
}
