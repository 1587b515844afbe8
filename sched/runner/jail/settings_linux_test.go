package jail

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/testenv"
)

func TestPrivateSettingsStayHidden(t *testing.T) {
	dir, err := os.MkdirTemp("/var/tmp", "dfs-settings") // the new root is built over /tmp
	if err != nil {
		testenv.Lacks(t, testenv.Sandbox, err)
	}
	defer os.RemoveAll(dir)

	for _, f := range []struct {
		name string
		mode os.FileMode
	}{
		{"/", 0o755}, {"key", 0o600}, {"closed/", 0o700}, {"closed/tool", 0o644}, {"tool-1/", 0o755},
		{"tool-1/open", 0o644}, {"tool-1/key", 0o640}, {"tool-1/keys/", 0o750}, {"tool-1/keys/a", 0o644},
	} {
		name := filepath.Join(dir, f.name)
		if strings.HasSuffix(f.name, "/") {
			err = os.MkdirAll(name, 0o700)
		} else {
			err = os.WriteFile(name, []byte(f.name+" "), 0o600)
		}
		if err != nil || os.Chmod(name, f.mode) != nil {
			t.Fatal(name, err)
		}
	}

	usePatterns := func(patterns []string) {
		settingPatterns = patterns
		settingsCache.ofRoot = machineSettings{}
		settingsCache.ofOthers = machineSettings{}
	}
	defer usePatterns(settingPatterns)
	usePatterns([]string{dir + "/key", dir + "/closed/tool", dir + "/tool-*"})

	want := "<tool-1/open >"
	if os.Getuid() != 0 { // these files are the user's own, unlike those in /etc
		want = "<tool-1/key tool-1/keys/a tool-1/open >"
	}
	startShell(t).expect(`echo "<$(find `+dir+` ! -type d | sort | xargs cat)>"`, want)
}

func TestGitSettingsLoseTheirCredentials(t *testing.T) {
	const lfs = "[filter \"lfs\"]\r\n\tclean = git-lfs clean -- %f\r\n"
	const core = "  [Core] autocrlf = input\n"
	const secret = "[http \"https://a\"]\nextraHeader = secret\n[url \"https://a:secret@b\"]\ninsteadOf = b\n" +
		"[coreutils]\nkey = secret\n"
	if got := string(withoutGitCredentials("\ufeff" + lfs + secret + core + secret)); got != lfs+core {
		t.Errorf("%q", got)
	}
}
