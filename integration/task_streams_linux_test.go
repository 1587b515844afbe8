package integration

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

// runBeside runs a bash script in the mount of p, and returns all that it prints. The script has the functions run, ctl
// and reload, which restarts tasks, and the empty directory $local outside the drive.
func runBeside(t *testing.T, p *harness.Peer, script string) string {
	t.Helper()
	const prelude = `export DFS_DATA=$1; local=$2
		ctl() { "$0/dfsctl" "$@"; }
		run() { ctl run --timeout 5m "$@"; }
		reload() { "$0/dfsd" config set --now map-user 7$$=8$$ >/dev/null 2>&1; }
		`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", prelude+script, harness.Program(""), p.Data, t.TempDir())
	cmd.Dir = p.Mount
	out, _ := cmd.CombinedOutput() // the scripts print their exit codes
	return harness.StripWaitNotices(string(out))
}

func TestRunFailsIfTaskMissesItsInput(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	const (
		refusal = "dfsctl: run: the task has read an empty standard input, not that of dfsctl\n" +
			"next: dfsctl run -i sends the input to a single task; if it is not meant for the task, add </dev/null\n"
		note = "note: the task does not get this standard input; dfsctl run -i sends it, " +
			"and </dev/null ends this note\n"
	)

	for _, tc := range []struct{ script, want string }{
		{`run -- wc -l <<<a; echo $?`, "0\n" + refusal + "125\n"},
		{`cd /; run --confidential -- grep a <<<a; echo $?`, refusal + "125\n"},
		{`seq 2 >$local/f; { run -- cat; echo $?; cat; } <$local/f`, refusal + "125\n1\n2\n"},
		{`run --array 1-2 -- cat <<<a; echo $?`, "2 of 2 done\n" + refusal + "125\n"},
		{`run --each -- sh -c cat sh ::: x <<<a; echo $?`, "1 of 1 done\n" + refusal + "125\n"},
		{`echo x | run --each -- sh -c cat sh; echo $?`, "1 of 1 done\n0\n"},
		{`seq 5 | run -i -- wc -l; echo $?`, "5\n0\n"},
		{`run -- wc -l </dev/null; echo $?`, "0\n0\n"},
		{`seq 2 | while read x; do run -- echo $x; echo $?; done`, "1\n0\n2\n0\n"},
		{`mkfifo $local/p; run -- cat <>$local/p; echo $?`, note + "0\n"},
		{`run --detach -- true <<<a >/dev/null; echo $?`, note + "0\n"},
		{`cd $local; for i in 1 2; do run --cached -- wc -c <<<a &>/dev/null; echo $?; done`, "125\n125\n"},
	} {
		if got := runBeside(t, p, tc.script); got != tc.want {
			t.Errorf("%s\nprinted %q, want %q", tc.script, got, tc.want)
		}
	}
}

func TestPipeGetsOutputOfOneAttempt(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)

	// The first attempt prints 1 to 3, and is restarted when the reader has them. The second runs $second.
	const script = `cd $local; echo -n >out; mark=$OLDPWD/$RANDOM$RANDOM
		job='if mkdir "$0" 2>/dev/null; then seq 3; exec sleep 600; fi; eval "$1"'
		{ eval 'run -- sh -c "$job" $mark "$second"' "$redirect"; echo $? >code; } 2>err | cat >out &
		until grep -qx 3 out; do sleep 0.1; done
		reload; wait
		grep -x '[0-9]*' out | xargs; cat code; grep -o '^next: dfsctl task logs' err`
	const mixed = "125\nnext: dfsctl task logs\n"

	for setting, want := range map[string]string{
		`second='seq 5'`:                 "1 2 3 4 5\n0\n",
		`second='seq 4 8'`:               "1 2 3 4 5 6 7 8\n" + mixed,
		`second='seq 2'`:                 "1 2 3 1 2\n" + mixed,
		`second='seq 2; exit 3'`:         "1 2 3 1 2\n3\n",
		`second='seq 5' redirect='2>&1'`: "1 2 3 1 2 3 4 5\n0\n",
	} {
		if got := runBeside(t, p, setting+"\n"+script); got != want {
			t.Errorf("%s: got %q, want %q", setting, got, want)
		}
	}
}

// The reader is slow, and the task's peer goes away for good after the task's end.
func TestRunFailsIfOutputCannotBeFetched(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	c.WaitHealthy()
	submitter, runner := c.Peer(1), c.Peer(3)
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), harness.Program("dfsctl"), "run", "--data", submitter.Data,
		"--peer", runner.Name(), "--", "seq", "1000000")
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())

	_, err = bufio.NewReader(stdout).ReadString('\n')
	must(t, err)
	waitUntil(t, "the task has ended", func() bool {
		out, _ := submitter.Ctl("task", "history")
		return strings.Contains(out, " done ")
	})
	runner.Terminate()
	_, err = io.Copy(io.Discard, stdout)
	must(t, err)
	err = cmd.Wait()

	if cmd.ProcessState.ExitCode() != 125 || !strings.Contains(stderr.String(), "is missing") {
		t.Errorf("%v, want exit code 125: %s", err, &stderr)
	}
}

// The tasks of each round end together, on two machines, and all find that their directory does not exist yet.
func TestTasksPublishIntoOneNewDirectoryAtOnce(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	c.WaitHealthy()

	const script = `for round in $(seq 15); do
			run --each --out $round -- sh -c 'cd $DFS_OUT; mkdir sub; touch $1 sub/$1' sh ::: a b c d 2>&1 </dev/null
			find $round -type f | wc -l
		done`
	if got, want := runBeside(t, c.Peer(1), script), strings.Repeat("4 of 4 done\n8\n", 15); got != want {
		t.Errorf("got %q, want four successful tasks and eight files in each round", got)
	}
}

// A machine that shuts down signals dfsctl, and stops the peer while the cancelled task still cleans up.
func TestSignalledRunEndsWhenItsPeerStops(t *testing.T) {
	harness.Parallel(t)
	const job = `trap 'echo signalled >>state' TERM; echo started >state; while :; do sleep 0.1; done`

	for name, args := range map[string][]string{
		"one task": {"--", "sh", "-c", job},
		"each":     {"--each", "--", "sh", "-c", job, "sh", ":::", "1"},
	} {
		t.Run(name, func(t *testing.T) {
			c := harness.Start(t, 3, harness.Options{})
			c.WaitHealthy()
			submitter, runner := c.Peer(1), c.Peer(2)
			awaitState := func(word string) {
				waitUntil(t, "the task is "+word, func() bool {
					state, _ := os.ReadFile(filepath.Join(runner.Mount, "state"))
					return strings.Contains(string(state), word)
				})
			}

			cmd := exec.CommandContext(t.Context(), harness.Program("dfsctl"), "run", "--data", submitter.Data,
				"--peer", runner.Name(), "--grace", "1h", "--input", submitter.Mount)
			cmd.Args = append(cmd.Args, args...)
			must(t, cmd.Start())
			var hasEnded atomic.Bool
			go func() {
				_ = cmd.Wait() // the exit code is checked below
				hasEnded.Store(true)
			}()
			awaitState("started")

			must(t, cmd.Process.Signal(syscall.SIGTERM))
			awaitState("signalled")
			submitter.Terminate()

			waitUntil(t, "dfsctl has ended", hasEnded.Load)
			if code := cmd.ProcessState.ExitCode(); code != 125 {
				t.Errorf("exit code %d, want 125", code)
			}
		})
	}
}
