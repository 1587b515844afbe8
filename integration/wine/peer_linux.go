package wine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/porttest"
)

// WaitTimeout is how long the tests wait for anything. No test measures it.
const WaitTimeout = 3 * time.Minute

// Machine is the Windows machine of the tests. Main sets it.
var Machine *Prefix

// Wanted reports whether tests under Wine are requested (make test-wine).
func Wanted() bool { return os.Getenv("DFS_WINE") != "" }

// Main is TestMain for tests under Wine. It runs no test unless they are wanted.
func Main(m *testing.M) {
	if !Wanted() {
		return
	}
	var err error
	if Machine, err = Open(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := harness.Run(m)
	if err := Machine.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// programs builds the three programs, and returns their directory.
var programs = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(Machine.Dir, "drive_c", "dfs")
	out, err := Machine.Go("build", "-trimpath", "-ldflags=-w", "-o", dir+"/",
		"dfs/cmd/dfsd", "dfs/cmd/dfsplane", "dfs/cmd/dfsctl").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("build for Windows: %w\n%s", err, out)
	}
	return dir, nil
})

// Program returns the path of dfsd, dfsctl or dfsplane for Windows.
func Program(t testing.TB, name string) string {
	t.Helper()
	dir, err := programs()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name+".exe")
}

// Peer is a peer on Windows.
type Peer struct {
	Name      string
	Data, Log string   // paths of Linux
	Env       []string // added to the environment of its programs

	t     testing.TB
	ended chan struct{} // closed when its latest `dfsd up` has ended
}

// NewPeer returns a peer that has not run yet. It is killed at the end of the test.
func NewPeer(t testing.TB, name string) *Peer {
	dir := t.TempDir()
	p := &Peer{Name: name, Data: filepath.Join(dir, "the data"), Log: filepath.Join(dir, "log"), t: t}
	t.Cleanup(func() {
		p.Kill()
		if log, _ := os.ReadFile(p.Log); t.Failed() {
			t.Logf("log of %s:\n%s", name, log[max(0, len(log)-16<<10):])
		}
	})
	return p
}

// Join starts the peer for the first time, and returns when it serves. Without a token it creates a cluster. The flags
// must say where it mounts, or --no-mount.
func (p *Peer) Join(token string, flags ...string) {
	p.t.Helper()
	args := []string{"up"}
	if token != "" {
		args = []string{"join", "-"}
	}
	args = append(args, "--data", Path(p.Data), "--name", p.Name, "--listen", porttest.Reserve(p.t),
		"--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")
	p.start(token, append(args, flags...))
	p.Must("wait", "ready", "--timeout", WaitTimeout.String())
}

// Restart starts a peer that has ended, and returns when it serves. The peer remembers its earlier flags.
func (p *Peer) Restart(flags ...string) {
	p.t.Helper()
	p.start("", append([]string{"up", "--data", Path(p.Data)}, flags...))
	p.Must("wait", "ready", "--timeout", WaitTimeout.String())
}

func (p *Peer) start(token string, args []string) {
	p.t.Helper()
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	cmd := p.Command("dfsd", args...)
	cmd.Stdin = strings.NewReader(token + "\n")
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	ended := make(chan struct{})
	p.ended = ended
	go func() {
		cmd.Wait()
		close(ended)
	}()
}

// Command returns a command that runs dfsd or dfsctl with the peer's environment, and exactly these arguments.
func (p *Peer) Command(program string, args ...string) *exec.Cmd {
	p.t.Helper()
	cmd := Machine.Command(Program(p.t, program), args...)
	cmd.Env = append(cmd.Env, p.Env...)
	return cmd
}

// Run runs dfsd or dfsctl with the peer's data directory, and returns its output and exit code.
func (p *Peer) Run(program string, args ...string) (string, int) {
	p.t.Helper()
	cmd := p.Command(program, append([]string{"--data", Path(p.Data)}, args...)...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		p.t.Fatal(err)
	}
	return harness.StripWaitNotices(string(out)), cmd.ProcessState.ExitCode()
}

// Must runs dfsctl against the peer, and returns its output. The test ends if dfsctl fails.
func (p *Peer) Must(args ...string) string {
	p.t.Helper()
	out, code := p.Run("dfsctl", args...)
	if code != 0 {
		p.t.Fatalf("dfsctl.exe %s: exit code %d: %s", strings.Join(args, " "), code, out)
	}
	return out
}

// Status returns the peer's status report.
func (p *Peer) Status() (st admin.Status) {
	p.t.Helper()
	cmd := p.Command("dfsctl", "--data", Path(p.Data), "--json", "status")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, _ := cmd.Output() // the exit code tells the health
	if err := json.Unmarshal(out, &st); err != nil || st.Schema == 0 {
		p.t.Fatalf("dfsctl.exe status printed %q and %q: %v", out, &stderr, err)
	}
	return st
}

// Processes returns the ids that the peer's processes have on Linux.
func (p *Peer) Processes() []int { return harness.Processes(Path(p.Data)) }

// Kill ends all processes of the peer at once.
func (p *Peer) Kill() {
	p.t.Helper()
	for end := time.Now().Add(WaitTimeout); ; <-time.After(10 * time.Millisecond) {
		pids := p.Processes()
		if len(pids) == 0 {
			break
		}
		if time.Now().After(end) {
			p.t.Fatalf("%s does not end: processes %v", p.Name, pids)
		}
		// Stop them first, or one could notice the end of another, and end in good order.
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
			for _, pid := range pids {
				syscall.Kill(pid, signal)
			}
		}
	}
	p.WaitEnd()
}

// WaitEnd waits until `dfsd up` has ended.
func (p *Peer) WaitEnd() {
	p.t.Helper()
	if p.ended == nil {
		return
	}
	select {
	case <-p.ended:
	case <-time.After(WaitTimeout):
		p.t.Fatalf("%s does not end", p.Name)
	}
}
