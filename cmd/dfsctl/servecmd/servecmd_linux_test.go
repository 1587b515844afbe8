package servecmd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/systemd"
)

// fakeDrive is a directory that counts as the mount of a drive.
type fakeDrive struct{ data, mnt string }

func newFakeDrive(t *testing.T) fakeDrive {
	t.Setenv("HOME", t.TempDir())
	return fakeDrive{data: t.TempDir(), mnt: t.TempDir()}
}

// runCtl runs a dfsctl that has only the command serve.
func (p fakeDrive) runCtl(t *testing.T, args ...string) (code int, stdout, stderr string) {
	root := cli.Group(&cobra.Command{Use: "dfsctl"}, Command(func() ([]mounttab.Mount, error) {
		return []mounttab.Mount{{Point: p.mnt, Data: p.data}}, nil
	}))
	root.PersistentFlags().Bool("json", false, "print JSON")

	var out, errOut strings.Builder
	root.SetOut(&out)
	root.SetErr(&errOut)
	root.SetArgs(args)
	code = cli.Main(t.Context(), root, &errOut)
	return code, out.String(), errOut.String()
}

// expectOutput runs a command, and checks its exit code and a part of its output.
func (p fakeDrive) expectOutput(t *testing.T, code int, want string, args ...string) string {
	t.Helper()
	got, out, stderr := p.runCtl(t, args...)
	if got != code || !strings.Contains(out+stderr, want) {
		t.Errorf("%q: exit code %d, want %d and %q:\n%s%s", args, got, code, want, out, stderr)
	}
	return out + stderr
}

func requireNoErrors(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestParseListenAddress(t *testing.T) {
	for text, want := range map[string]string{
		"8443":             ":8443",
		":8443":            ":8443",
		"nas":              "nas:7422",
		"::1":              "[::1]:7422",
		"[::]:0":           "[::]:0",
		"https://nas:443/": "nas:443",
		"":                 "",
		"nas:x":            "",
		"99999":            "",
		"http://nas":       "",
	} {
		if got, err := parseListenAddress(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestServeRefusesBadInput(t *testing.T) {
	p := newFakeDrive(t)
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	inMount := func(name string) string { return filepath.Join(p.mnt, name) }
	shortPasswordFile := filepath.Join(home, "short")
	requireNoErrors(t, os.Mkdir(inMount("dir"), 0o755), os.Symlink("dir", inMount("link")),
		os.WriteFile(inMount("file"), nil, 0o644), os.WriteFile(shortPasswordFile, []byte("abc\n"), 0o600),
		os.Symlink(inMount("dir"), filepath.Join(home, "into")))

	serveWebDAV := func(code int, want string, args ...string) string {
		t.Helper()
		return p.expectOutput(t, code, want, append([]string{"serve", "webdav", "--listen", "127.0.0.1:0"}, args...)...)
	}

	serveWebDAV(cli.NotFound, "lies in no drive", home)
	serveWebDAV(cli.NotFound, "does not exist", inMount("none"))
	serveWebDAV(cli.Usage, "not a directory", inMount("file"))
	serveWebDAV(cli.Usage, "leads to: "+inMount("dir"), inMount("link"))
	serveWebDAV(cli.Usage, "--listen is missing", p.mnt, "--listen", "")
	serveWebDAV(cli.Usage, "over the network", p.mnt, "--no-tls", "--listen", "0")
	serveWebDAV(cli.Usage, "8 to 1024", p.mnt, "--password-file", shortPasswordFile)
	serveWebDAV(cli.Usage, "check the files of --cert", p.mnt, "--cert", shortPasswordFile)
	serveWebDAV(cli.Refused, "lies in the drive", p.mnt, "--state", filepath.Join(home, "into", "state"))
	if out := serveWebDAV(cli.Usage, "password file", p.mnt,
		"--password-file", "hunter22"); strings.Contains(out, "hunter22") {
		t.Error(out)
	}
	p.expectOutput(t, cli.OK, "path = "+inMount("dir")+"\n",
		"serve", "samba", filepath.Join(home, "into")+"/", "--print")
}

func TestSambaShareRefusesConfigInjection(t *testing.T) {
	validShare := sambaShare{name: "a b", path: "/dfs/a", users: []string{"ann", "@staff"}}
	for _, text := range []string{"a\n[b]", "a\rb", "%U", `a\`, "a  b", "a ", "\x1b[0m", "\xff", "a\u0085"} {
		for _, s := range []sambaShare{
			{name: text, path: validShare.path},
			{name: validShare.name, path: "/dfs/" + text},
			{name: validShare.name, path: validShare.path, users: []string{text}},
		} {
			if printed, err := s.render(); err == nil {
				t.Errorf("%+v: %s", s, printed)
			}
		}
	}

	for _, name := range []string{"Glo bal", "homes", "a]b", ""} {
		if _, err := (sambaShare{name: name, path: validShare.path}).render(); err == nil {
			t.Errorf("a share is called %q", name)
		}
	}

	validShare.path = `/a'; echo $(echo b) "c`
	validShare.isMountPoint = true
	text, err := validShare.render()
	_, rest, _ := strings.Cut(text, "preexec = mountpoint -q ")
	word, _, _ := strings.Cut(rest, "\n")
	if out, _ := exec.Command("sh", "-c", "printf %s "+word).Output(); string(out) != validShare.path || err != nil {
		t.Errorf("the shell reads %q, %v", out, err)
	}
}

func TestShareNamesOnlyInstalledModules(t *testing.T) {
	p := newFakeDrive(t)
	samba := t.TempDir()
	t.Setenv("PATH", samba+":"+os.Getenv("PATH"))
	requireNoErrors(t, os.Mkdir(filepath.Join(samba, "vfs"), 0o755),
		os.WriteFile(filepath.Join(samba, "smbd"), []byte("#!/bin/sh\necho '   MODULESDIR: "+samba+"'\n"), 0o755))

	p.expectOutput(t, cli.OK, " shadow_copy2\n", "serve", "samba", p.mnt, "--print")
	requireNoErrors(t, os.WriteFile(filepath.Join(samba, "vfs", "glusterfs_fuse.so"), nil, 0o644))
	p.expectOutput(t, cli.OK, " shadow_copy2 glusterfs_fuse\n", "serve", "samba", p.mnt, "--print")
	p.expectOutput(t, cli.OK, " shadow_copy2\n", "serve", "samba", p.mnt, "--print", "--map-names")
}

func TestWebDAVServiceInstallsRollsBackAndUninstalls(t *testing.T) {
	p := newFakeDrive(t)
	tools := t.TempDir()
	units := filepath.Join(tools, "systemd", "user")
	realMachineUnits := systemd.MachineUnits
	systemd.MachineUnits = units
	t.Cleanup(func() { systemd.MachineUnits = realMachineUnits })
	t.Setenv("XDG_CONFIG_HOME", tools)
	t.Setenv("PATH", tools+":"+os.Getenv("PATH"))

	dir := filepath.Join(p.mnt, "a 100% $x\nUser=b")
	requireNoErrors(t, os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(tools, "systemctl"), []byte(`#!/bin/sh
		case "$*" in *restart*) ! grep -q 127.0.0.1:1 "$XDG_CONFIG_HOME"/systemd/user/*;; esac`), 0o755),
		os.WriteFile(filepath.Join(tools, "journalctl"), []byte("#!/bin/sh\necho 'dfsctl: in use\nnext: x'"), 0o755))

	serveWebDAV := func(code int, want string, flags ...string) (unit, out string) {
		t.Helper()
		out = p.expectOutput(t, code, want, append([]string{"serve", "webdav", dir}, flags...)...)
		files, _ := filepath.Glob(filepath.Join(units, "*"))
		for _, file := range files {
			text, _ := os.ReadFile(file)
			unit += string(text)
		}
		return unit, out
	}

	serveWebDAV(cli.NotFound, "has none", "--uninstall")
	serveWebDAV(cli.Usage, "fixed port", "--install", "--listen", "127.0.0.1:0")
	if unit, _ := serveWebDAV(cli.Failed, "in use", "--install", "--listen", "127.0.0.1:1"); unit != "" {
		t.Errorf("a failed service stays: %s", unit)
	}

	unit, out := serveWebDAV(cli.OK, "https://127.0.0.1:7422/", "--install", "--listen", "127.0.0.1", "--read-only")
	files, _ := filepath.Glob(filepath.Join(tools, "dfs", "webdav", "*", "password"))
	if len(files) != 1 {
		t.Fatal(files)
	}
	password, err := readPassword(files[0])
	if err != nil || strings.Contains(unit+out, password) || !strings.Contains(unit, " --read-only\n") ||
		!strings.Contains(unit, `/a 100%% $$x\x0aUser=b" --listen 127.0.0.1:7422 --state /`) {
		t.Errorf("%v\n%s%s", err, unit, out)
	}

	if after, _ := serveWebDAV(cli.Failed, "in use", "--install", "--listen", "127.0.0.1:1"); after != unit {
		t.Errorf("the earlier service is not back: %s", after)
	}

	requireNoErrors(t, os.Remove(dir))
	if unit, _ := serveWebDAV(cli.OK, "no longer served", "--uninstall"); unit != "" {
		t.Errorf("the service stays: %s", unit)
	}
}
