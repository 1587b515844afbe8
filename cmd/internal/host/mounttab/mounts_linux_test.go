package mounttab

import (
	"os/exec"
	"strings"
	"testing"
)

func TestDetachReportsTheErrorOfFusermount(t *testing.T) {
	dir := t.TempDir()
	if _, err := exec.LookPath("fusermount3"); err == nil {
		if err := Detach(dir); err == nil || !strings.Contains(err.Error(), "fusermount3: ") {
			t.Errorf("a directory without a mount: %v", err)
		}
	}
	t.Setenv("PATH", dir)
	if err := Detach(dir); err == nil || !strings.Contains(err.Error(), "not found") {
		t.Errorf("without fusermount3: %v", err)
	}
}
