package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// leaveDeadLock kills a restic that has locked the repository for itself, and waits for a password from a pipe.
func leaveDeadLock(t *testing.T, repository string) {
	cmd := exec.CommandContext(t.Context(), "restic", "-r", repository, "--no-cache", "key", "passwd")
	cmd.Env = []string{backupPassword}
	_, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())

	waitUntil(t, "restic has its lock", func() bool {
		locks, _ := os.ReadDir(filepath.Join(repository, "locks"))
		return len(locks) == 1 && !strings.Contains(locks[0].Name(), "tmp")
	})

	must(t, cmd.Process.Kill())
	_ = cmd.Wait()
}

func TestBackupUnlocksAndChecksItsRepository(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	dir := p.Path("photos")
	repository := t.TempDir()
	must(t, os.Mkdir(dir, 0o755))
	must(t, os.WriteFile(p.Path("photos", "large"), seededBytes(1, 1<<20), 0o644))
	must(t, os.WriteFile(p.Path("password"), []byte(strings.TrimPrefix(backupPassword, "RESTIC_PASSWORD=")), 0o600))
	wantBackupFailure(t, nil, 0, "password file is on the drive", dir, "--to", repository, "--every", "24h",
		"--password-file", p.Path("password"))

	if out, code := p.Ctl("snapshot", "create", p.Mount); code != 0 {
		t.Fatal(out)
	}
	waitUntil(t, "the backup's snapshot no longer hides the one above", func() bool {
		_, err := os.Stat(p.Path("photos", ".snapshots"))
		return os.IsNotExist(err)
	})

	leaveDeadLock(t, repository)
	run := backUp(t, nil, dir, "--to", repository)
	if run.Files != 1 {
		t.Errorf("the run with a snapshot of the whole drive: %+v", run)
	}

	harness.Shell(t, repository, "find data -type f -size +500k -delete")
	must(t, os.Chtimes(filepath.Join(p.Data, "backups", run.ID+".checked"), time.Time{}, time.Now().AddDate(0, 0, -8)))
	wantBackupFailure(t, nil, 1, "failed its check", dir, "--to", repository)
	awaitBackup(t, p, "has lost data", func(b admin.BackupStatus) bool {
		return b.State == admin.BackupFailed && strings.Contains(b.Cause, "check")
	})
}
