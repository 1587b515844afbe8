package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// runUntil starts cmd and returns when it has printed want. stop ends it as Ctrl-C does, and returns all its output.
func runUntil(t *testing.T, cmd *exec.Cmd, want string) (stop func() string) {
	t.Helper()
	out := &outputWatcher{found: make(chan struct{}), want: want}
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	running, markEnded := context.WithCancelCause(context.Background())
	go func() { markEnded(cmd.Wait()) }()
	stop = func() string {
		cmd.Process.Signal(syscall.SIGINT)
		<-running.Done()
		return out.String()
	}
	t.Cleanup(func() { stop() })

	select {
	case <-out.found:
	case <-running.Done():
		t.Fatalf("%v ended: %v\n%s", cmd.Args, context.Cause(running), out.String())
	}
	return stop
}

// runFirstUp is a user's first `dfsd up`, with the default data directory.
func runFirstUp(t *testing.T, dfsd, home string) (output string) {
	t.Helper()
	up := exec.Command(dfsd, "up", "--data", filepath.Join(home, ".local/share/dfs"), "--no-mount",
		"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")
	return runUntil(t, up, "dfsd join ")()
}

// PREFIX/share/dfs is the default data directory if PREFIX is ~/.local. Only bash expands the tilde in that argument.
func TestInstallInHomeSparesDataDirectory(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "make", "make")
	programs, home := t.TempDir(), t.TempDir()
	harness.Shell(t, programs, `ln -s "$0"/dfs* . && ln -s dfsd mount.dfs`, harness.Program(""))

	const makeInHome = `eval "$(go env | grep -E '^GO(MODCACHE|CACHE|ENV)=' | sed 's/^/export /')"
		HOME=$0 XDG_CONFIG_HOME=${XDG_CONFIG_HOME:-$3/.config} \
			make -o build "$2" 'PREFIX=~/.local' BIN="$1" HELPERS="$0"`
	harness.Shell(t, home, "touch other-dfsd && ln -s other-dfsd mount.dfs")
	harness.Shell(t, "..", "umask 077; "+makeInHome, home, programs, "install", os.Getenv("HOME"))

	if got := harness.Shell(t, home, "readlink mount.dfs"); got != "other-dfsd\n" {
		t.Errorf("the mount helper of another installation leads to %q, want other-dfsd", got)
	}
	if unreadable := harness.Shell(t, home, "find .local/bin .local/lib .local/share ! -perm -o+r"); unreadable != "" {
		t.Errorf("other users cannot read %s", unreadable)
	}
	if got := harness.Shell(t, home, "find . -name dfs.py -o -path '*/share/dfs'"); got != "./.local/lib/dfs/dfs.py\n" {
		t.Errorf("the installer made %q", got)
	}
	harness.Shell(t, home, "cd .local/share/doc/dfs && test -s README.md && test -s docs/guide.md")
	harness.Shell(t, home, `cd .local/share/doc/dfs/docs && grep -oh '\.\./[a-z/]*DESIGN.md' *.md | xargs ls`)

	runFirstUp(t, filepath.Join(home, ".local/bin/dfsd"), home)
	harness.Shell(t, "..", makeInHome, home, programs, "uninstall", os.Getenv("HOME"))
	const listLeftovers = "test -d .local/share/dfs/identity && find .local ! -type d ! -path '*/share/dfs/*'"
	if leftovers := harness.Shell(t, home, listLeftovers); leftovers != "" {
		t.Errorf("make uninstall leaves %s", leftovers)
	}
}

// The log and the first lines share a terminal. The command to join has a line of its own, with empty lines around it.
func TestJoinCommandStandsOut(t *testing.T) {
	harness.Parallel(t)
	pattern := regexp.MustCompile(`\n\ncreated cluster .*\nstatus page .*\njoin from another machine .*:\n\n` +
		`    dfsd join dfs1\w+ --mount ~/dfs\n\n`)
	if out := runFirstUp(t, harness.Program("dfsd"), t.TempDir()); !pattern.MatchString(out) {
		t.Errorf("it printed\n%s", out)
	}
}

// Other users of a machine can read command lines, and that of a parent such as sudo has the token too.
func TestTokenIsUselessAfterTheJoin(t *testing.T) {
	harness.Parallel(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	dfsd := func(args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, harness.Program("dfsd"), append(args, "--data", t.TempDir(),
			"--no-mount", "--no-beacon", "--listen", "127.0.0.1:0", "--http", "off", "--plane", "off")...)
	}
	up := dfsd("up")
	runUntil(t, up, "--mount ~/dfs\n")
	token := regexp.MustCompile(`dfs1\w+`).FindString(up.Stdout.(*outputWatcher).String())

	join := dfsd("join", token)
	runUntil(t, join, "joined ")

	commandLine, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", join.Process.Pid))
	must(t, err)
	if strings.Contains(string(commandLine), token[len(token)/2:]) || strings.Contains(string(commandLine), "dfs1") {
		t.Errorf("the peer's command line has the token: %q", commandLine)
	}

	out, _ := dfsd("join", token).CombinedOutput()
	if !regexp.MustCompile(`is used up.*\nnext: .*dfsctl token create`).Match(out) {
		t.Errorf("a second machine is not told to get another token:\n%s", out)
	}
}

// A user without systemd has no control groups. `make run` says that commands will not run, and names a flag with which
// they do.
func TestDevSaysThatCommandsDoNotRun(t *testing.T) {
	harness.Parallel(t)
	testenv.Need(t, testenv.OtherUsers)
	home := t.TempDir()
	harness.Shell(t, home, `cp "$0"/dfs* . && chown -R 65534 . && chmod 755 ..`, harness.Program(""))

	userCommand := func(line string) *exec.Cmd {
		cmd := exec.Command("setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups",
			"sh", "-c", "exec "+line)
		cmd.Dir = home
		cmd.Env = []string{"HOME=" + home, "PATH=" + home + ":/usr/bin:/bin", "DFS_NO_BEACON=true"}
		return cmd
	}
	const runLine = "dfsctl run --data run/1/data -- echo hello"
	startDev := func(line string) (stop func() string) {
		stop = runUntil(t, userCommand(line), "Ctrl-C stops")
		eventually(t, "the control plane", func() error {
			return userCommand("dfsctl kv set a b --data run/1/data").Run()
		})
		return stop
	}

	stop := startDev("dfsd dev --peers 1 --dir run --no-mount")
	refusedCmd := userCommand(runLine)
	if out, _ := refusedCmd.CombinedOutput(); refusedCmd.ProcessState.ExitCode() != 126 ||
		!strings.Contains(string(out), "set weaker-sandbox true") {
		t.Errorf("without the flag: %v: %s", refusedCmd.ProcessState, out)
	}

	output := stop()
	advice := regexp.MustCompile(`dfsd dev .*--weaker-sandbox`).FindString(output)
	if advice == "" || !strings.Contains(output, "ends with 126") {
		t.Fatalf("it printed\n%s", output)
	}

	stop = startDev(advice)
	if out, err := userCommand(runLine).Output(); err != nil || string(out) != "hello\n" {
		t.Errorf("with the flag: %q, %v", out, err)
	}
	if output := stop(); strings.Contains(output, "ends with 126") {
		t.Errorf("with the flag it printed\n%s", output)
	}
}
