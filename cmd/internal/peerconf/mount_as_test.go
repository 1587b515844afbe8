package peerconf

import (
	"runtime"
	"strings"
	"testing"
)

func TestMountAs(t *testing.T) {
	c := Config{MountAs: "1000:100"}
	if got := c.RightsOnWindows(); !strings.Contains(got, "rights of 1000:100") {
		t.Errorf("with a person: %q", got)
	}
	if err := setMountAs(&c, "off"); err != nil || !strings.Contains(c.RightsOnWindows(), "everybody's files") {
		t.Errorf("off: %q, %v", c.RightsOnWindows(), err)
	}
	if setMountAs(&c, "ann") == nil {
		t.Error("a name is accepted")
	}
	if err := setMountAs(&c, "1000:100"); (err == nil) != (runtime.GOOS == "windows") {
		t.Errorf("on %s: %v", runtime.GOOS, err)
	}
	if c.NoMount = true; c.RightsOnWindows() != "" {
		t.Errorf("without a mount: %q", c.RightsOnWindows())
	}
}
