package peerconf

import (
	"runtime"
	"strings"
	"testing"
)

func TestMountAsIsValidatedAndDescribed(t *testing.T) {
	cfg := Config{MountAs: "1000:100"}
	if got := cfg.RightsOnWindows(); !strings.Contains(got, "rights of 1000:100") {
		t.Errorf("with a person: %q", got)
	}
	if err := setMountAs(&cfg, "off"); err != nil || !strings.Contains(cfg.RightsOnWindows(), "everybody's files") {
		t.Errorf("off: %q, %v", cfg.RightsOnWindows(), err)
	}

	for text, valid := range map[string]bool{"ann": true, "7:100": true, "1000": false, "root": false, "a:b": false} {
		err := setMountAs(&cfg, text)
		if valid != (err == nil || (runtime.GOOS != "windows" && strings.Contains(err.Error(), "only for Windows"))) ||
			(err == nil && runtime.GOOS != "windows") {
			t.Errorf("%s on %s: %v", text, runtime.GOOS, err)
		}
	}

	cfg.NoMount = true
	if cfg.RightsOnWindows() != "" {
		t.Errorf("without a mount: %q", cfg.RightsOnWindows())
	}
}
