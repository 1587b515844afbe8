package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"dfs/cmd/dfsctl/locate"
)

// bashCommand prepares a script in which dfsctl is this test program. It gets a process group, like a job at a
// terminal.
func (s sidecarFixture) bashCommand(script string) *exec.Cmd {
	s.t.Helper()
	self, err := os.Executable()
	if err != nil {
		s.t.Fatal(err)
	}

	cmd := exec.Command("bash", "-c", `dfsctl() { "$0" "$@"; }; `+script, self)
	cmd.Env = append(os.Environ(), asDfsctlEnv+"=1", "DFS_DATA="+s.data)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

func TestCtrlCStopsAScript(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "", "sem", "create", "s")
	s.expectOutput(0, "", "kv", "set", "a", "1")
	s.expectOutput(0, "", "kv", "set", "b", "2")
	busyScript := writeScript(t, "def main():\n    print('begun')\n    for i in range(1000000000000):\n        pass\n")

	for command, wantRest := range map[string]string{
		"dfsctl run --runtime starlark --function main " + busyScript: "",
		"dfsctl sem wait s -- sh -c 'echo begun; exec sleep 1000'":    "",
		"dfsctl kv watch --from 1":                                    "next line after 0\n",
	} {
		cmd := s.bashCommand(command + `; echo "next line after $?"`)
		pipe, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}

		out := bufio.NewReader(pipe)
		out.ReadString('\n')
		syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		rest, _ := io.ReadAll(out)
		cmd.Wait()
		if !strings.HasSuffix(string(rest), wantRest) || (wantRest == "" && len(rest) > 0) {
			t.Errorf("%s: after Ctrl-C came %q, want %q", command, rest, wantRest)
		}
	}

	s.expectOutput(0, "s has 1 of 1 permits free", "sem", "info", "s")
	s.expectOutput(0, "0 tasks ", "task", "list")
}

func TestEndlessCommandsExist(t *testing.T) {
	for _, path := range endlessCommands {
		c, _, err := newRootCmd(&locate.Locator{}).Find(strings.Fields(path)[1:])
		if err != nil || c.CommandPath() != path {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestMergedStdoutAndStderrKeepLineOrder(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	const job = ` -- sh -c 'for i in $(seq 200); do echo out $i; echo err $i >&2; done'`
	const batch = `echo '{"command": ["sh", "-c", "for i in $(seq 200); do echo out $i; echo err $i >&2; done"]}'`
	var interleaved, outOnly string
	for i := 1; i <= 200; i++ {
		interleaved += fmt.Sprintf("out %d\nerr %[1]d\n", i)
		outOnly += fmt.Sprintf("out %d\n", i)
	}

	const lastTask = `dfsctl task logs -f $(grep -Eom1 '"id": ?"[0-9]+"|^[0-9]+$' <<<"$said" | tr -dc 0-9)`
	for script, want := range map[string]string{
		"dfsctl run" + job + " 2>&1 | grep -E '^(out|err) '":              interleaved,
		"dfsctl run --each" + job + " ::: a 2>&1 | grep -E '^(out|err) '": interleaved,
		"dfsctl run" + job: outOnly,
		batch + " | dfsctl task batch --wait - 2>&1 | grep -E '^(out|err) '": interleaved,
		"said=$(dfsctl run --detach" + job + " 2>&1); " + lastTask:           outOnly,
		"said=$(dfsctl run --json" + job + " 2>&1); " + lastTask:             outOnly,
	} {
		if out, err := s.bashCommand(script).Output(); err != nil || string(out) != want {
			t.Errorf("%s: %v: %.100q", script, err, out)
		}
	}
}
