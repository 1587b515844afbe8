package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// A key file on the drive could never be read at a start. It is refused, whichever path leads to it.
func TestKeyFileOnDriveIsRefused(t *testing.T) {
	harness.Parallel(t)
	dir := t.TempDir()
	localPath := func(name string) string { return filepath.Join(dir, name) }
	mustSucceed := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	mustSucceed(os.WriteFile(localPath("key"), []byte("words"), 0o600))
	c := harness.Start(t, 2, harness.Options{Args: []string{"--unlock-file", localPath("key")}})
	p := c.Peer(1)

	mustSucceed(os.Mkdir(p.Path("d"), 0o700))
	mustSucceed(os.WriteFile(p.Path("d", "key"), []byte("other words"), 0o600))
	mustSucceed(os.Symlink(p.Path("d", "key"), localPath("link")))
	mustSucceed(os.Symlink(p.Path("d"), localPath("dirlink")))
	mustSucceed(os.Symlink(localPath("key"), p.Path("out")))
	paths := []string{p.Path("d", "key"), c.Peer(2).Path("d", "key"), localPath("link"),
		localPath("dirlink/key"), p.Path("out")}
	if os.Geteuid() == 0 {
		mustSucceed(os.Mkdir(localPath("bound"), 0o700))
		mustSucceed(unix.Mount(p.Path("d"), localPath("bound"), "", unix.MS_BIND, ""))
		t.Cleanup(func() { unix.Unmount(localPath("bound"), unix.MNT_DETACH) })
		paths = append(paths, localPath("bound/key"))
	}

	const refusal = "is on the drive"
	for _, path := range paths {
		if out, code := p.Dfsd("lock", "--only", "--unlock-file", path); code == 0 || !strings.Contains(out, refusal) {
			t.Fatalf("lock with %s: exit code %d: %s", path, code, out)
		}
	}

	// A new peer: below its own mount point, or on the drive that it joins.
	for key, args := range map[string][]string{localPath("mnt/key"): {"up"}, p.Path("d", "key"): {"join", p.Token()}} {
		cmd := exec.CommandContext(t.Context(), harness.Program("dfsd"), append(args, "--data", t.TempDir(),
			"--mount", localPath("mnt"), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--plane", "off")...)
		cmd.Env = append(os.Environ(), "DFS_UNLOCK_FILE="+key)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), refusal) {
			t.Errorf("%s with %s: %v: %s", args[0], key, err, out)
		}
	}

	// A locked peer whose key file was moved there starts as long as it can, with a warning.
	mustSucceed(os.Rename(localPath("key"), localPath("old")))
	mustSucceed(os.WriteFile(p.Path("moved"), []byte("words"), 0o600))
	mustSucceed(os.Symlink(p.Path("moved"), localPath("key")))
	c.Peer(2).Terminate()
	c.Peer(2).Restart()
	c.Peer(2).WaitReady()
	if c.Peer(2).CountInLog(refusal) == 0 {
		t.Error("no warning")
	}
}
