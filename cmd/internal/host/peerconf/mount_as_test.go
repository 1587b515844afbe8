package peerconf

import (
	"runtime"
	"strings"
	"testing"
)

func TestMountAsIsValidatedAndDescribed(t *testing.T) {
	c := Config{MountAs: "1000:100"}
	if got := c.RightsOnWindows(); !strings.Contains(got, "rights of 1000:100") {
		t.Errorf("with a person: %q", got)
	}
	if err := setMountAs(&c, "off"); err != nil || !strings.Contains(c.RightsOnWindows(), "everybody's files") {
		t.Errorf("off: %q, %v", c.RightsOnWindows(), err)
	}

	for text, valid := range map[string]bool{"ann": true, "7:100": true, "1000": false, "root": false, "a:b": false} {
		err := setMountAs(&c, text)
		if valid != (err == nil || (runtime.GOOS != "windows" && strings.Contains(err.Error(), "only for Windows"))) ||
			(err == nil && runtime.GOOS != "windows") {
			t.Errorf("%s on %s: %v", text, runtime.GOOS, err)
		}
	}

	c.NoMount = true
	if c.RightsOnWindows() != "" {
		t.Errorf("without a mount: %q", c.RightsOnWindows())
	}
}
