package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// ctlTimeout is the time after which dfsctl counts as hung. It exceeds every --timeout that a test waits for.
func ctlTimeout() time.Duration {
	if Soak() {
		return 2 * time.Hour
	}
	return 12 * time.Minute
}

// Ctl runs dfsctl against the peer and returns its output and exit code.
func (p *Peer) Ctl(args ...string) (string, int) {
	p.cluster.t.Helper()
	var out bytes.Buffer
	code := p.ctl(&out, &out, args)
	return StripWaitNotices(out.String()), code
}

var waitNotice = regexp.MustCompile(`(?m)^dfsctl: task \d+ waits:\r?\n(  .*\n)*`)

// StripWaitNotices returns the output of dfsctl run without its explanation why the task waits, which depends on how
// busy the machine is.
func StripWaitNotices(output string) string {
	if !strings.Contains(output, " waits:") { // the pattern takes seconds for a large output, which benchmarks time
		return output
	}
	return waitNotice.ReplaceAllString(output, "")
}

// CtlJSON runs dfsctl --json, decodes its output into doc, and returns its exit code.
func (p *Peer) CtlJSON(doc any, args ...string) int {
	p.cluster.t.Helper()
	var out, stderr bytes.Buffer
	code := p.ctl(&out, &stderr, append([]string{"--json"}, args...))
	if err := json.Unmarshal(out.Bytes(), doc); err != nil {
		p.cluster.t.Fatalf("dfsctl %v printed %q and %s: %v", args, &out, &stderr, err)
	}
	return code
}

// ctl runs dfsctl and returns its exit code. If it hangs, the test fails with the stacks of dfsctl and of all peers.
func (p *Peer) ctl(stdout io.Writer, stderr *bytes.Buffer, args []string) int {
	p.cluster.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), ctlTimeout())
	defer cancel()

	cmd := exec.CommandContext(ctx, p.program("dfsctl"), append([]string{"--data", p.Data}, args...)...)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	cmd.WaitDelay = stopTimeout
	cmd.Cancel = func() error {
		err := cmd.Process.Signal(syscall.SIGQUIT)
		for _, peer := range p.cluster.peers {
			peer.logStacks("sidecar", peer.Sidecar())
			peer.logStacks("daemon", peer.Daemon())
		}
		return err
	}

	err := cmd.Run()
	if ctx.Err() != nil {
		p.cluster.t.Fatalf("dfsctl %q on peer %d has not ended after %v:\n%s", args, p.number, ctlTimeout(), stderr)
	}
	if cmd.ProcessState == nil {
		p.cluster.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode()
}

// logStacks ends a process of the peer with SIGQUIT, and copies the stacks that it prints to the test's log.
func (p *Peer) logStacks(name string, pid int) {
	before, _ := os.ReadFile(p.Log)
	if pid == 0 || syscall.Kill(pid, syscall.SIGQUIT) != nil {
		return
	}
	p.awaitExit(pid)
	after, _ := os.ReadFile(p.Log)
	p.cluster.t.Logf("stacks of the %s of peer %d:\n%s", name, p.number, bytes.TrimPrefix(after, before))
}
