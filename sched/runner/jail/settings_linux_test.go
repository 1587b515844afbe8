package jail

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/testenv"
)

// publicDir returns a directory that a sandbox can show as settings.
func publicDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/var/tmp", "dfs-settings") // the new root is built over /tmp
	if err != nil {
		testenv.Lacks(t, testenv.Sandbox, err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// usePatterns replaces settingPatterns and mixedPatterns until the test ends.
func usePatterns(t *testing.T, settings, mixed []string) {
	needSandbox(t) // with the real patterns, so that a failure with these is no reason to skip

	swap := func() {
		settingPatterns, settings = settings, settingPatterns
		mixedPatterns, mixed = mixed, mixedPatterns
		settingsCache.ofRoot = machineSettings{}
		settingsCache.ofOthers = machineSettings{}
	}
	swap()
	t.Cleanup(swap)
}

func TestPrivateSettingsStayHidden(t *testing.T) {
	dir := publicDir(t)
	for _, file := range []struct {
		name string
		mode os.FileMode
	}{
		{"key", 0o600}, {"closed/", 0o700}, {"closed/tool", 0o644}, {"tool-1/", 0o755},
		{"tool-1/open", 0o644}, {"tool-1/key", 0o640}, {"tool-1/keys/", 0o750}, {"tool-1/keys/a", 0o644},
	} {
		name := filepath.Join(dir, file.name)
		var err error
		if strings.HasSuffix(file.name, "/") {
			err = os.MkdirAll(name, 0o700)
		} else {
			err = os.WriteFile(name, []byte(file.name+" "), 0o600)
		}
		if err != nil || os.Chmod(name, file.mode) != nil {
			t.Fatal(name, err)
		}
	}

	usePatterns(t, []string{dir + "/key", dir + "/closed/tool", dir + "/tool-*"}, nil)

	want := "<tool-1/open >"
	if os.Getuid() != 0 { // these files are the user's own, unlike those in /etc
		want = "<tool-1/key tool-1/keys/a tool-1/open >"
	}
	startShell(t).requireOutput(`echo "<$(find `+dir+` ! -type d | sort | xargs cat)>"`, want)
}

func TestRootCannotReadSettingsThatBecomePrivateLater(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	dir := publicDir(t)
	writeFile := func(name string, mode os.FileMode) {
		if err := errors.Join(os.WriteFile(dir+name, []byte(name), 0o600), os.Chmod(dir+name, mode)); err != nil {
			t.Fatal(err)
		}
	}

	writeFile("/changed", 0o644)
	writeFile("/covered", 0o600)
	usePatterns(t, []string{dir}, nil)

	shell := startShell(t)
	shell.requireOutput("cat "+dir+"/*; echo", "/changed\n")

	trees := ownerless.openTrees("/proc/self/exe", []string{dir})
	hostMounts{settingFDs: trees}.close()
	if len(trees) == 0 {
		testenv.Lacks(t, testenv.WholeSandbox, "the file system has no idmapped mounts")
	}

	writeFile("/changed", 0o600)
	writeFile("/key", 0o640)
	writeFile("/open", 0o644)

	shell.requireOutput(`echo "<$(cat `+dir+`/* 2>&-)>"`, "</open>")
	if text, err := os.ReadFile(dir + "/covered"); string(text) != "/covered" {
		t.Errorf("the cover has reached the machine: %q %v", text, err)
	}
}

func TestGitSettingsLoseTheirCredentials(t *testing.T) {
	const lfs = "[filter \"lfs\"]\r\n\tclean = git-lfs clean -- %f\r\n"
	const core = "  [Core] autocrlf = input\n"
	const secret = "[http \"https://a\"]\nextraHeader = secret\n[url \"https://a:secret@b\"]\ninsteadOf = b\n" +
		"[coreutils]\nname = secret\n[core] [http]\nextraHeader = secret\n"
	const inPlainSection = "#[http]\n ; extraHeader = secret\nremote = https://a:secret@b\n"
	if got := string(withoutGitCredentials("\ufeff" + lfs + secret + core + inPlainSection + secret)); got != lfs+core {
		t.Errorf("%q", got)
	}
}

func TestMixedSettingsLoseTheirCredentials(t *testing.T) {
	dir := publicDir(t)
	const plain = "PATH=/a\nTOKENIZERS_PARALLELISM=false\nR_KEYRING_BACKEND=env\nextension=tokenizer\nA=b\\\n#c\n"
	const secret = "GITHUB_PAT=a\r\n#OLD=a\nAWS_SECRET_ACCESS_KEY=a\\\nb\nPGPASSWORD=a\nmysqli.default_pw = a\n" +
		"https_proxy=http://a:b@c\nsession.save_path = \"tcp://a?auth=b\"\n"
	name := dir + "/site"
	err := errors.Join(os.WriteFile(name, []byte(secret+plain+secret+"TZ=UTC"), 0o600), os.Chmod(name, 0o644),
		os.Symlink(name, dir+"/link"))
	if err != nil {
		t.Fatal(err)
	}

	usePatterns(t, []string{dir}, []string{dir + "/link"})
	startShell(t).requireOutput(`echo "<$(cat `+name+` | tr '\n' ' ')>"`,
		"<"+strings.ReplaceAll(plain, "\n", " ")+"TZ=UTC >")
}
