package integration

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// A path names only its topmost mount, so a peer cannot unmount a drive that somebody has covered.
func TestStoppingSparesAMountOverTheDrive(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	if err := unix.Mount("tmpfs", p.Mount, "tmpfs", 0, "size=1m"); err != nil {
		harness.SkipOrFail(t, "cannot mount a tmpfs: "+err.Error())
	}
	if err := writeFile(p.Path("mine"), []byte("mine")); err != nil {
		t.Error(err)
	}

	if out, code := p.Dfsd("stop"); code == 0 || !strings.Contains(out, "is still mounted") {
		t.Errorf("stop ended with %d: %s", code, out)
	}
	p.WaitExitCode()
	if got, err := os.ReadFile(p.Path("mine")); string(got) != "mine" {
		t.Errorf("the other file system has %q, %v", got, err)
	}

	for range 2 {
		if err := unix.Unmount(p.Mount, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	}
}
