package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestHookHearsOfItsOwnDeadDisk(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	disk, out := harness.NewLoopDisk(t, "ext4", 1<<30), filepath.Join(t.TempDir(), "calls")
	p := harness.Start(t, 1, harness.Options{Data: disk.Dir,
		Args: []string{"--on-event", `echo "$DFS_EVENT_PEER, $DFS_EVENT_KIND: $DFS_EVENT_TEXT" >> ` + out}}).Peer(1)
	disk.Cut(t)
	if writeSynced(p.Path("file"), []byte("x")) == nil {
		t.Error("a file was synced without a disk")
	}
	p.Ended()
	got, err := os.ReadFile(out)
	if !strings.Contains(string(got), "peer-1, peer failed: the disk of its data directory has failed") {
		t.Errorf("the hook got %q, %v", got, err)
	}
}
