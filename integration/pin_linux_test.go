package integration

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// awaitPinned returns when the only pin of p is complete, and has so many files.
func awaitPinned(t *testing.T, p *harness.Peer, files int64) {
	t.Helper()
	var pins admin.Pins
	code := p.CtlJSON(&pins, "pin", "list", "--wait", "--timeout", "2m")
	if code != 0 || len(pins.Pins) != 1 || pins.Pins[0].State != admin.PinComplete || pins.Pins[0].FilesHere != files {
		t.Fatalf("exit code %d, %+v, want %d files", code, pins, files)
	}
}

func cacheFiles(t *testing.T, p *harness.Peer) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(p.Data, "cache", "*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no files in the cache: %v", err)
	}
	return files
}

// A laptop that stores nothing pins a tree, which both machines then change. Its cache is damaged and mended. Then both
// are killed, and the laptop starts alone.
func TestPinnedFilesAreReadableOffline(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--cache", "64 MiB")

	for _, dir := range []string{"top/sub", "top/leaves", "comes"} {
		must(t, os.MkdirAll(server.Path(dir), 0o755))
	}
	for name, size := range map[string]int{
		"top/large":       5<<20 + 7,
		"top/sub/a\n\xff": 3000,
		"top/tiny":        9,
		"top/leaves/f":    5000,
		"comes/f":         70_000,
		"seen":            600_000,
		"unseen":          20_000,
	} {
		must(t, os.WriteFile(server.Path(name), seededBytes(uint64(size), size), 0o644))
	}

	if out, code := server.Ctl("pin", "add", server.Path("top")); code != 4 || !strings.Contains(out, "set cache") {
		t.Errorf("a pin without a cache: exit code %d, %s", code, out)
	}
	out, code := laptop.Ctl("pin", "add", laptop.Path("top")+"/", "--timeout", "2m")
	if code != 0 || !strings.Contains(out, "complete") || !strings.Contains(out, "set when-cut-off read") {
		t.Fatalf("pin add: exit code %d, %s", code, out)
	}

	t.Run("a user", func(t *testing.T) { checkUserPins(t, laptop) })

	for _, file := range cacheFiles(t, laptop) {
		must(t, os.WriteFile(file, bytes.Repeat([]byte{1}, 5000), 0o600))
	}
	harness.WantSameTree(t, "a damaged cache", harness.ReadTree(t, laptop.Path("top")),
		harness.ReadTree(t, server.Path("top")))
	awaitPinned(t, laptop, 4)
	must(t, os.Remove(slices.Max(cacheFiles(t, laptop)))) // the newest: a damaged one may be going
	awaitPinned(t, laptop, 4)

	seenContent, err := os.ReadFile(laptop.Path("seen"))
	must(t, err)
	if laptop.Metric("dfs_cache_read_errors_total") == 0 || laptop.Metric("dfs_cache_pinned_bytes") < 5<<20 {
		t.Error("the metrics lack the damage or the pin")
	}

	must(t, os.Rename(server.Path("comes"), server.Path("top", "came")))
	must(t, os.Rename(server.Path("top", "leaves"), server.Path("left")))
	must(t, os.WriteFile(laptop.Path("top", "own"), seededBytes(2, 300_000), 0o644))
	must(t, os.WriteFile(server.Path("top", "sub", "last"), seededBytes(3, 9000), 0o644))
	want := harness.ReadTree(t, server.Path("top"))
	awaitPinned(t, laptop, 6)

	c.KillAll()
	laptop.Up("--when-cut-off", "read", "--cut-off-after", "1s")
	waitUntil(t, "the laptop shows its last state", func() bool {
		_, err := os.Stat(laptop.Path("top", "sub", "last"))
		return err == nil
	})
	harness.WantSameTree(t, "without the server", harness.ReadTree(t, laptop.Path("top")), want)
	if got, err := os.ReadFile(laptop.Path("seen")); err != nil || !bytes.Equal(got, seenContent) {
		t.Errorf("a file that was read before: %d bytes, %v", len(got), err)
	}
	if _, err := os.ReadFile(laptop.Path("unseen")); !errors.Is(err, syscall.EIO) {
		t.Errorf("a file that is not here: %v", err)
	}

	waitUntil(t, "the log says why", func() bool { return laptop.CountInLog("the bytes are not on this machine") > 0 })
	awaitPinned(t, laptop, 6)
	if out, code := laptop.Ctl("pin", "remove", laptop.Path("top")); code != 0 {
		t.Errorf("pin remove: exit code %d, %s", code, out)
	}
}

// checkUserPins checks that a user pins only readable files, and neither sees nor removes root's pin of /top.
func checkUserPins(t *testing.T, p *harness.Peer) {
	testenv.Need(t, testenv.OtherUsers)
	program := filepath.Join(filepath.Dir(p.Mount), "dfsctl") // the user cannot reach the harness's
	harness.Shell(t, p.Mount, `cp "$0" "$1"; chmod 755 ../../..; mkdir -p home/closed; echo 1 > home/f
		echo 2 > home/secret; chmod 700 home/closed home/secret`, harness.Program("dfsctl"), program)

	for _, tc := range []struct {
		args string
		code int
		want string
	}{
		{"add home/secret", 4, "may not read"},
		{"add home/closed", 4, "may not read"},
		{"remove top", 3, "no pin"},
		{"list", 0, "no pins"},
		{"add home", 0, "partial"},
		{"remove home", 0, "not pinned"},
	} {
		cmd := exec.Command(program, append([]string{"pin"}, strings.Fields(tc.args)...)...)
		cmd.Dir = p.Mount
		cmd.Env = []string{"HOME=/nonexistent"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != tc.code || !bytes.Contains(out, []byte(tc.want)) {
			t.Errorf("a user's pin %s: exit code %d, %s", tc.args, cmd.ProcessState.ExitCode(), out)
		}
	}
}

// A laptop saves pinned files in several ways, while a pin that is too large fills its cache. Then the server is gone.
func TestJustSavedPinnedFilesAreReadableOffline(t *testing.T) {
	harness.NeedFUSE(t)
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--no-store", "--cache", "16 MiB", "--when-cut-off", "read")

	harness.Shell(t, server.Mount, `mkdir top films keys other; echo > top/old; echo > keys/file
		for i in $(seq 18); do head -c 1M /dev/urandom > films/$i; done`)
	for _, path := range []string{"top", "keys/file", "films"} {
		out, code := laptop.Ctl("pin", "add", laptop.Path(path), "--timeout", "2m")
		if (code != 0) != (path == "films") {
			t.Fatalf("pin add %s: exit code %d, %s", path, code, out)
		}
	}

	want := map[string][]byte{}
	saveFile := func(name string, size, flags int) {
		want[name] = seededBytes(uint64(size), size)
		f, err := os.OpenFile(laptop.Path(name), os.O_WRONLY|os.O_CREATE|flags, 0o644)
		must(t, err)
		_, err = f.Write(want[name])
		must(t, errors.Join(err, f.Close()))
	}

	saveFile("top/old", 5<<20+7, os.O_TRUNC)
	saveFile("keys/new", 70_000, 0)
	must(t, os.WriteFile(laptop.Path("other", "bulk"), seededBytes(1, 17<<20), 0o644))
	must(t, os.Mkdir(laptop.Path("top", "new"), 0o755))
	saveFile("top/new/a", 3000, 0)
	saveFile("top/new/b", 4000, 0)
	saveFile("top/synced", 5000, os.O_SYNC)

	must(t, os.Rename(laptop.Path("keys", "new"), laptop.Path("keys", "file")))
	want["keys/file"] = want["keys/new"]
	delete(want, "keys/new")
	must(t, os.Mkdir(laptop.Path("top", "new", "last"), 0o755))
	saveFile("top/new/last/c", 6000, 0) // its close does not wait for the server

	server.Kill()
	waitUntil(t, "the laptop is cut off", func() bool { return laptop.CountInLog("cut off from the cluster") > 0 })
	for name, data := range want {
		if got, err := os.ReadFile(laptop.Path(name)); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}
