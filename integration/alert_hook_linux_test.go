package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestEventHookReportsFailedDataDisk(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	disk := harness.NewLoopDisk(t, "ext4", 1<<30)
	callsFile := filepath.Join(t.TempDir(), "calls")
	p := harness.Start(t, 1, harness.Options{
		Data: disk.Dir,
		Args: []string{"--on-event", `echo "$DFS_EVENT_PEER, $DFS_EVENT_KIND: $DFS_EVENT_TEXT" >> ` + callsFile},
	}).Peer(1)

	disk.CutPower(t)
	if writeSynced(p.Path("file"), []byte("x")) == nil {
		t.Error("a file was synced without a disk")
	}
	p.AwaitExit()

	got, err := os.ReadFile(callsFile)
	if !strings.Contains(string(got), "peer-1, peer failed: peer-1: the disk of its data directory has failed") {
		t.Errorf("the hook got %q, %v", got, err)
	}
}

func TestEventHookReportsFailedDiskAtStartOnce(t *testing.T) {
	harness.Parallel(t)
	disk := harness.NewLoopDisk(t, "ext4", 1<<30)
	callsFile := filepath.Join(t.TempDir(), "calls")
	p := harness.Start(t, 1, harness.Options{Data: disk.Dir, Args: []string{"--plane", "off"}}).Peer(1)

	if text, code := p.Ctl("events", "test"); code != 3 || !strings.Contains(text, "has no hook") {
		t.Errorf("a test without a hook: exit code %d\n%s", code, text)
	}

	p.Terminate()
	disk.CutPower(t)
	env := []string{"XDG_RUNTIME_DIR=" + t.TempDir(), "DFS_NAME=attic",
		`DFS_ON_EVENT=echo "$DFS_EVENT_SEVERITY, $DFS_EVENT_KIND: $DFS_EVENT_TEXT" >> ` + callsFile}
	for range 2 { // as a service manager does
		if _, stderr, code := runWithEnv(t, env, harness.Program("dfsd"), "up", "--data", p.Data); code == 0 {
			t.Fatalf("the start has succeeded:\n%s", stderr)
		}
	}

	got, err := os.ReadFile(callsFile)
	if strings.Count(string(got), "error, peer failed: attic: the disk of its data directory has failed") != 1 {
		t.Errorf("the hook got %q, %v", got, err)
	}
}
