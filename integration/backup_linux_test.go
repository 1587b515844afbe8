package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/integration/harness"
	"dfs/net/porttest"
)

const backupPassword = "RESTIC_PASSWORD=correct horse 7"

// runWithEnv runs a program with only PATH, a new HOME and env. It returns stdout, stderr and the exit code.
func runWithEnv(t *testing.T, env []string, program string, args ...string) (stdout, errText string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}, env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(text), stderr.String(), cmd.ProcessState.ExitCode()
}

// backupRun is the answer of dfsctl backup run.
type backupRun struct {
	ID        string
	Created   bool
	Files     int
	FilesRead int `json:"files_read"`
}

func backUp(t *testing.T, env []string, args ...string) (result backupRun) {
	t.Helper()
	args = append([]string{"backup", "run", "--json"}, args...)
	out, stderr, code := runWithEnv(t, env, harness.Program("dfsctl"), args...)
	if err := json.Unmarshal([]byte(out), &result); code != 0 || err != nil {
		t.Fatalf("%q: exit code %d, %v\n%s%s", args, code, err, out, stderr)
	}
	return result
}

func wantBackupFailure(t *testing.T, env []string, wantCode int, want string, args ...string) {
	t.Helper()
	_, stderr, code := runWithEnv(t, env, harness.Program("dfsctl"), append([]string{"backup", "run"}, args...)...)
	if code != wantCode || !strings.Contains(stderr, want) {
		t.Fatalf("backup run %q: exit code %d, want %d and %q\n%s", args, code, wantCode, want, stderr)
	}
}

// awaitBackup waits until a peer's status has one backup, and accept returns true for it.
func awaitBackup(t *testing.T, p *harness.Peer, what string, accept func(admin.BackupStatus) bool) {
	t.Helper()
	waitUntil(t, p.Name()+" shows that the backup "+what, func() bool {
		statuses := p.Status().Backups
		return len(statuses) == 1 && accept(statuses[0])
	})
}

// awaitNewBackup waits for a good backup that began after the call.
func awaitNewBackup(t *testing.T, p *harness.Peer) {
	t.Helper()
	now := time.Now()
	awaitBackup(t, p, "is new", func(b admin.BackupStatus) bool { return b.LastGood != nil && b.LastGood.After(now) })
}

func awaitEventKind(t *testing.T, p *harness.Peer, kind string) {
	t.Helper()
	waitUntil(t, p.Name()+" has the event "+kind, func() bool {
		doc, err := p.Admin.Events(t.Context(), 0)
		return err == nil && slices.ContainsFunc(doc.Events, func(e admin.Event) bool { return e.Kind == kind })
	})
}

// writeBackupTree fills a new directory.
func writeBackupTree(t *testing.T, dir string) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Join(dir, "sub", "empty"), 0o750),
		os.WriteFile(filepath.Join(dir, "large"), bytes.Repeat([]byte("photo "), 200_000), 0o640),
		os.WriteFile(filepath.Join(dir, "sub", "new\nline"), []byte("tiny"), 0o600),
		os.Link(filepath.Join(dir, "large"), filepath.Join(dir, "sub", "hard")),
		os.Symlink("../large", filepath.Join(dir, "sub", "soft")),
		unix.Setxattr(filepath.Join(dir, "large"), "user.colour", []byte("red"), 0)))
}

// restoreWithoutCluster ends the peers that still run, deletes all their data, and restores as the manual says.
func restoreWithoutCluster(t *testing.T, c *harness.Cluster, env []string, repository string) harness.TreeDigest {
	t.Helper()
	c.KillAll()
	for _, p := range c.Peers() {
		must(t, os.RemoveAll(p.Data))
	}

	target := t.TempDir()
	if out, stderr, code := runWithEnv(t, env, "restic", "-r", repository, "restore", "latest",
		"--target", target); code != 0 {
		t.Fatalf("restic restore: exit code %d\n%s%s", code, out, stderr)
	}
	return readTreeDetails(t, target, false)
}

// wantNoSecrets checks the logs of the peers, and the files in which they keep schedules.
func wantNoSecrets(t *testing.T, c *harness.Cluster, env ...string) {
	t.Helper()
	for _, p := range c.Peers() {
		files, err := filepath.Glob(filepath.Join(p.Data, "backups", "*.*"))
		must(t, err)
		backupList, _ := p.Ctl("backup", "list", "--json")
		audit, _ := p.Ctl("events", "--audit")
		allText := backupList + audit
		for _, file := range append(files, p.Log) {
			text, err := os.ReadFile(file)
			if errors.Is(err, fs.ErrNotExist) && file != p.Log { // a running backup has renamed it
				continue
			}
			must(t, err)
			allText += string(text)
		}
		for _, variable := range env {
			if name, secret, _ := strings.Cut(variable, "="); strings.Contains(allText, secret) {
				t.Errorf("%s reveals %s", p.Name(), name)
			}
		}
	}
}

func TestBackupToDiskIsIncrementalAndRestorable(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	other, p := c.Peer(1), c.Peer(2)
	dir := p.Path("photos")
	disk := t.TempDir()
	env := []string{backupPassword}
	repository := filepath.Join(disk, "backup")
	writeBackupTree(t, other.Path("photos"))

	must(t, os.Symlink(other.Mount, filepath.Join(disk, "link")))
	wantBackupFailure(t, env, 4, "inside the drive", dir, "--to", filepath.Join(disk, "link", "backup"))
	wantBackupFailure(t, env, 3, "--create", dir, "--to", filepath.Join(disk, "absent", "backup"))
	wantBackupFailure(t, env, 7, "has other files", dir, "--to", disk)
	wantBackupFailure(t, env, 2, "not a directory", filepath.Join(dir, "large"), "--to", repository)
	wantBackupFailure(t, nil, 2, "needs a password", dir, "--to", repository)
	if statuses := p.Status().Backups; len(statuses) != 0 {
		t.Errorf("refused commands have left %+v", statuses)
	}

	first := backUp(t, env, dir+"/", "--to", repository, "--every", "24h")
	if !first.Created || first.Files != 3 || first.FilesRead != 3 {
		t.Errorf("the first run: %+v", first)
	}

	must(t, os.Rename(repository, repository+".away"))
	wantBackupFailure(t, nil, 3, "no repository", dir, "--to", repository)
	if _, err := os.Stat(repository); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a repository was created in place of the absent one: %v", err)
	}
	must(t, os.Rename(repository+".away", repository))
	awaitBackup(t, other, "has failed", func(b admin.BackupStatus) bool {
		return b.State == admin.BackupFailed && b.LastGood != nil
	})
	awaitEventKind(t, other, "backup failed")
	if out, _ := other.Ctl("status"); !strings.Contains(out, "of /photos by peer-2: failed, because the repo") {
		t.Errorf("status:\n%s", out)
	}
	labels := fmt.Sprintf(`{backup=%q,name="peer-2"}`, first.ID)
	if other.Metric("dfs_backup_failures"+labels) < 1 || other.Metric("dfs_backup_age_seconds"+labels) <= 0 {
		t.Error("the metrics do not show the failure and the age")
	}

	// The schedule has the password. Its own runs may begin at once, and read nothing either.
	readBefore := p.Status().Self.ReadBytes
	second := backUp(t, nil, dir, "--to", repository, "--every", "1s")
	if readSince := p.Status().Self.ReadBytes - readBefore; second.Files != 3 || second.FilesRead != 0 ||
		readSince != 0 || readBefore == 0 {
		t.Errorf("the second run: %+v; it read %d bytes, the first %d", second, readSince, readBefore)
	}

	p.Terminate()
	must(t, os.WriteFile(other.Path("photos", "sub", "new\nline"), []byte("TINY"), 0o600))
	p.Restart()
	awaitNewBackup(t, other)
	wantNoSecrets(t, c, env...)
	want := readTreeDetails(t, dir, false)
	p.Terminate()

	if out, code := other.Ctl("backup", "remove", other.Path("photos")); code != 0 || other.Status().Backups != nil {
		t.Errorf("remove: exit code %d\n%s", code, out)
	}
	if names, _ := os.ReadDir(other.Path("photos", ".snapshots")); len(names) != 0 {
		t.Errorf("snapshots are left: %v", names)
	}
	harness.WantSameTree(t, "the restored tree", restoreWithoutCluster(t, c, env, repository), want)
}

func TestBackupReportsFailedIncompleteAndOverdueRuns(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	other, p := c.Peer(1), c.Peer(2)
	dir := p.Path("photos")
	repository := t.TempDir()
	env := []string{backupPassword}
	must(t, os.Mkdir(dir, 0o755))
	backUp(t, env, dir, "--to", repository) // of an empty directory
	writeBackupTree(t, dir)
	backUp(t, env, dir, "--to", repository)
	wantBackupFailure(t, []string{"RESTIC_PASSWORD=other"}, 4, "password does not open", dir, "--to", repository)

	// A run dies with its peer.
	hangingResticDir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(hangingResticDir, "restic"),
		[]byte("#!/bin/sh\n: >$0.began\nexec sleep 600\n"), 0o755))
	backUp(t, env, dir, "--to", repository)

	backupCmd := exec.CommandContext(t.Context(), harness.Program("dfsctl"), "backup", "run", dir, "--to", repository)
	backupCmd.Env = []string{backupPassword, "HOME=" + t.TempDir(),
		"PATH=" + hangingResticDir + ":" + os.Getenv("PATH")}
	must(t, backupCmd.Start())
	waitUntil(t, "restic has begun", func() bool {
		_, err := os.Stat(filepath.Join(hangingResticDir, "restic.began"))
		return err == nil
	})

	p.Kill()
	must(t, backupCmd.Process.Kill())
	_ = backupCmd.Wait()
	p.Restart()
	awaitBackup(t, other, "has died", func(b admin.BackupStatus) bool {
		return b.State == admin.BackupFailed && strings.Contains(b.Cause, "with its peer")
	})
	c.WaitHealthy()

	// A user's own directory of that name is not taken for the snapshot.
	userDir := p.Path("mine")
	backupID := backups.ID(p.Status().Self.ID, "/mine", repository)
	writeBackupTree(t, filepath.Join(userDir, ".snapshots", "backup-"+backupID))
	wantBackupFailure(t, env, 4, "hide its snapshots", userDir, "--to", repository)
	if out, code := p.Ctl("backup", "remove", backupID); code != 0 {
		t.Fatal(out)
	}

	// The only copy of a file is on a peer that is off.
	third := c.Peer(3)
	singleCopyDir := filepath.Join("photos", "lonely")
	must(t, os.Mkdir(third.Path(singleCopyDir), 0o755))
	must(t, unix.Setxattr(third.Path(singleCopyDir), "user.dfs.layout", []byte("copies=1,policy=local-first"), 0))
	must(t, os.WriteFile(third.Path(singleCopyDir, "file"), bytes.Repeat([]byte("x"), 1<<20), 0o644))
	third.Terminate()
	wantBackupFailure(t, env, 1, "incomplete", dir, "--to", repository)
	awaitBackup(t, other, "is incomplete", func(b admin.BackupStatus) bool {
		return b.Cause == "some files could not be read" && b.LastGood.Before(*b.FailedAt)
	})
	out, _, _ := runWithEnv(t, env, "restic", "-r", repository, "snapshots", "--json", "--tag", "incomplete")
	if strings.Count(out, `"short_id"`) != 1 {
		t.Errorf("incomplete snapshots: %s", out)
	}

	third.Restart()
	c.WaitHealthy()
	if result := backUp(t, env, dir, "--to", repository, "--every", "2s"); result.FilesRead != 1 {
		t.Errorf("the run after the incomplete one: %+v", result)
	}

	p.Kill()
	awaitBackup(t, other, "is overdue", func(b admin.BackupStatus) bool { return b.State == admin.BackupOverdue })
	awaitEventKind(t, third, "backup overdue")
	if out, code := other.Ctl("backup", "list"); code != 6 {
		t.Errorf("list: exit code %d\n%s", code, out)
	}

	p.Restart()
	awaitNewBackup(t, other)
}

// startS3 starts the S3 server of SeaweedFS on loopback, and returns its address and the variables with its keys.
func startS3(t *testing.T) (address string, keys []string) {
	weed, err := exec.LookPath("weed")
	if err != nil {
		t.Skip("weed is missing: install seaweedfs from conda-forge")
	}

	dir := t.TempDir()
	config := filepath.Join(dir, "s3.json")
	must(t, os.WriteFile(config, []byte(`{"identities": [{"name": "dfs", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "the-key-id", "secretKey": "the-secret-key"}]}]}`), 0o600))

	args := []string{"server", "-dir=" + dir, "-master.telemetry=false",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-s3", "-s3.config=" + config, "-s3.port.iceberg=0"}
	for _, server := range []string{"master", "volume", "filer", "s3"} {
		for _, flag := range []string{".port.grpc", ".port"} {
			address = porttest.Reserve(t)
			_, port, _ := net.SplitHostPort(address)
			args = append(args, "-"+server+flag+"="+port)
			t.Cleanup(func() { // it ignores TMPDIR
				os.Remove("/tmp/seaweedfs-" + server + "-" + port + ".sock")
				os.Remove("/tmp/seaweedfs-" + server + "-grpc-" + port + ".sock")
			})
		}
	}
	host, _, _ := net.SplitHostPort(address)
	args = append(args, "-ip="+host, "-ip.bind="+host)

	var log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), weed, args...)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "TMPDIR=" + dir}
	cmd.Stderr = &log
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Wait()
		if t.Failed() {
			t.Log(log.String())
		}
	})

	waitUntil(t, "the S3 server listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return address, []string{"AWS_ACCESS_KEY_ID=the-key-id", "AWS_SECRET_ACCESS_KEY=the-secret-key"}
}

func TestBackupToS3IsIncrementalAndRestorable(t *testing.T) {
	harness.NeedProgram(t, "restic", "restic")
	harness.Parallel(t)
	address, keys := startS3(t)
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	repository := "s3:http://" + address + "/bucket/dfs"
	env := append(keys, backupPassword)
	writeBackupTree(t, p.Mount)

	if result := backUp(t, env, p.Mount, "--to", repository); !result.Created || result.FilesRead != 3 {
		t.Errorf("the first run: %+v", result)
	}
	wantBackupFailure(t, append(slices.Clone(env), "AWS_SECRET_ACCESS_KEY=a-wrong-key"), 1, "signature",
		p.Mount, "--to", repository, "--create")

	if result := backUp(t, env, p.Mount, "--to", repository, "--every", "3s"); result.Created || result.FilesRead != 0 {
		t.Errorf("the second run: %+v", result)
	}

	must(t, os.WriteFile(p.Path("late"), []byte("after the schedule"), 0o644))
	p.Kill()
	p.Restart()
	awaitNewBackup(t, p)
	wantNoSecrets(t, c, env...)

	want := readTreeDetails(t, p.Mount, false)
	p.Terminate()
	harness.WantSameTree(t, "the restored tree", restoreWithoutCluster(t, c, env, repository), want)
}
