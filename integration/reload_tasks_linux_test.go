package integration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// openFileJob is like countingJob, but keeps $1 open. It also prints its numbers, and ends when $1.stop exists.
const openFileJob = `set -e; exec 3>>"$1"; i=0
until [ -e "$1.stop" ]; do i=$((i+1)); echo "$(uname -n) $i" >&3; echo $i; sleep 0.05; done`

// callingJob calls the control plane without a pause, and fails with the first error.
const callingJob = "while True:\n    kv.set('busy', 1)\n    kv.get('busy')\n"

func wantFirstAttempt(t *testing.T, p *harness.Peer, id, state string) {
	t.Helper()
	var info taskInfo
	waitUntil(t, "task "+id+" is "+state, func() bool {
		p.CtlJSON(&info, "task", "info", id)
		return info.State == state || info.State == "failed"
	})
	if info.State != state || info.Attempt != 1 {
		t.Fatalf("task %s is %+v, want %s in its first attempt", id, info, state)
	}
}

func TestSettingKeepsTasksRunning(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: longCutOffArgs})

	for _, host := range []*harness.Peer{c.Peer(1), c.Peer(2)} { // the leader, and a follower
		file := host.Path(host.Name())
		must(t, os.WriteFile(file+".star", []byte(callingJob), 0o644))
		writer := submitTask(host, "--peer", host.Name(), "--input", host.Path(), "--", "sh", "-c", openFileJob,
			"sh", file)
		caller := submitTask(host, "--peer", host.Name(), "--timeout", "10m", "--cpu", "10m", file+".star")
		awaitLines(t, file, 1)
		awaitRunning(t, host, caller)
		daemon := host.Daemon()

		wantConfig(t, host, 0, "reloaded", "set", "repair-rate", "50M")
		wantConfig(t, host, 2, "nothing was stored", "set", "copy-later", "1M") // only the daemon refuses this
		host.Reload()
		awaitLines(t, file, len(awaitLines(t, file, 0))+5)
		must(t, os.WriteFile(file+".stop", nil, 0o644))
		wantFirstAttempt(t, host, caller, "running")
		ctlOK(t, host, "task", "cancel", caller)
		wantFirstAttempt(t, host, writer, "done")

		lines := awaitLines(t, file, 0)
		if attempts := countAttempts(t, lines); attempts != 1 || host.Daemon() == daemon {
			t.Errorf("the job has had %d attempts; the daemon was %d, and is %d", attempts, daemon, host.Daemon())
		}
		if out, _ := host.Ctl("task", "logs", writer); strings.Count(out, "\n") != len(lines) {
			t.Errorf("the job has written %d lines, but its output is %q", len(lines), out)
		}
	}
}

// onTerminal is a prefix that runs a command on a terminal, and prints its output.
var onTerminal = []string{"python3", "-c", "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)"}

// startWaitingReload starts a command, and returns when it waits for the task.
func startWaitingReload(t *testing.T, task string, command ...string) (*exec.Cmd, io.Reader) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	pipe, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	must(t, err)
	must(t, cmd.Start())

	out := bufio.NewReader(pipe)
	if line, _ := out.ReadString('\n'); !strings.HasPrefix(line, fmt.Sprintf("waiting for tasks: %s (", task)) {
		t.Fatalf("reload prints %q", line)
	}
	return cmd, out
}

// parentJob spawns a child when the semaphore "go" lets it, and waits for it.
const parentJob = `def child():
    sem.signal("born", 1)

def main():
    sem.wait("go", 1, consume=True)
    spawn(None, "child", [])
    sem.wait("born", 1, consume=True)
`

func TestUpdateOfLoneMachineLetsChildrenRun(t *testing.T) {
	testenv.NeedAll(t, "waits for the end of a pause")
	harness.Parallel(t)
	installed := installInTempDir(t, harness.LastRelease().Programs(t))
	p := harness.Start(t, 1, harness.Options{ProgramsDir: installed, Args: longCutOffArgs}).Peer(1)
	ctlOK(t, p, "sem", "create", "go", "--permits", "0")
	ctlOK(t, p, "sem", "create", "born", "--permits", "0")
	must(t, os.WriteFile(p.Path("parent.star"), []byte(parentJob), 0o644))
	id := submitTask(p, "--timeout", "2m", "--function", "main", p.Path("parent.star"))
	awaitRunning(t, p, id)
	installPrograms(t, harness.Program(""), installed)

	reload, out := startWaitingReload(t, id, harness.Program("dfsd"), "reload", "--wait", "--data", p.Data)
	ctlOK(t, p, "sem", "signal", "go", "--add")
	text, _ := io.ReadAll(out)

	if err := reload.Wait(); err != nil {
		t.Fatalf("the reload ends with %v: %s", err, text)
	}
	waitUntil(t, "the sidecar answers", func() bool { _, code := p.Ctl("task", "info", id); return code == 0 })
	wantFirstAttempt(t, p, id, "done")
}

func TestUpdateLetsTasksFinish(t *testing.T) {
	for name, programs := range map[string]func(*testing.T) string{
		"this version": func(*testing.T) string { return harness.Program("") },
		"last release": func(t *testing.T) string { return harness.LastRelease().Programs(t) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			harness.NeedProgram(t, "python3", "python3")
			installed := installInTempDir(t, programs(t))
			p := harness.Start(t, 1, harness.Options{ProgramsDir: installed, Args: longCutOffArgs}).Peer(1)
			file := p.Path("lines")
			id := submitTask(p, "--input", p.Path(), "--", "sh", "-c", openFileJob, "sh", file)
			awaitLines(t, file, 1)
			daemon := p.Daemon()
			installPrograms(t, harness.Program(""), installed)

			wantReloadRefused(t, p, 7, "would restart running tasks: "+id+" (")
			wantConfig(t, p, 7, "would restart running tasks", "set", "zone", "attic")
			if out, _ := p.Dfsd("config", "zone"); strings.Contains(out, "attic") {
				t.Errorf("the refused setting is stored: %s", out)
			}

			command := []string{harness.Program("dfsd"), "reload", "--data", p.Data}
			interrupted, out := startWaitingReload(t, id, append(command, "--wait")...)
			must(t, interrupted.Process.Signal(os.Interrupt))
			text, _ := io.ReadAll(out)
			if err := interrupted.Wait(); err == nil || p.Daemon() != daemon {
				t.Fatalf("the interrupted reload ends with %v: %s", err, text)
			}
			if want := "next: the same command"; !strings.Contains(string(text), want) {
				t.Errorf("the interrupted reload said %q, want %q", text, want)
			}

			reload, out := startWaitingReload(t, id, slices.Concat(onTerminal, command)...)
			must(t, os.WriteFile(file+".stop", nil, 0o644))
			text, _ = io.ReadAll(out)
			if err := reload.Wait(); err != nil || p.Daemon() == daemon {
				t.Fatalf("the reload ends with %v: %s", err, text)
			}
			waitUntil(t, "the sidecar answers", func() bool { _, code := p.Ctl("task", "info", id); return code == 0 })
			wantFirstAttempt(t, p, id, "done")
		})
	}
}

func TestTasksRestartIfAReloadEndsTheMount(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{Args: longCutOffArgs}).Peer(1)
	id := submitTask(p, "--input", p.Path(), "--", "sh", "-c", "echo began; sleep 600")
	awaitAttempt(t, p, id, 1)
	must(t, os.WriteFile(filepath.Join(p.Data, "journal", "journal.00000009"), seededBytes(1, 500), 0o600))

	if out, code := p.Dfsd("reload"); code != 1 || !strings.Contains(out, "its mount has ended") {
		t.Fatalf("exit code %d: %s", code, out)
	}

	waitUntil(t, "the task starts again", func() bool {
		var info taskInfo
		out, code := p.Ctl("task", "info", "--json", id) // it fails while the sidecar restarts
		return code == 0 && json.Unmarshal([]byte(out), &info) == nil && info.Attempt == 2
	})
}
