package runner

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/testenv"
	"dfs/sched/runner/jail"
)

// daemonUser has an account on every distribution. Its groups are wrong, as those of a submitter may be.
var daemonUser = &Identity{UID: 1, GID: 4242, Groups: []uint32{0, 4243}}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// publicTempDir returns a directory that all users can enter.
func publicTempDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/tmp", "direct")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o755))
	return dir
}

// directOptions skips the test unless this process can run the tasks of other users outside the sandbox.
func directOptions(t *testing.T) Options {
	testenv.Need(t, testenv.OtherUsers)
	if !jail.CanLimit() {
		testenv.Lacks(t, testenv.ControlGroups, "none is writable")
	}
	return Options{Warm: -1, Scratch: publicTempDir(t), Records: t.TempDir()}
}

func directJob(script string) Job {
	return Job{NoSandbox: true, Command: []string{"sh", "-c", script},
		ProgramEnvironment: ProgramEnvironment{As: daemonUser}}
}

// startUntilLine starts a job whose input stays open, and returns the first line of its output.
func startUntilLine(t *testing.T, r *Runner, job Job) (p *Process, line string, input io.WriteCloser) {
	t.Helper()
	var output syncBuffer
	job.Stdin, input = io.Pipe()
	job.Stdout, job.Stderr = &output, &output
	t.Cleanup(func() { input.Close() })

	p = startJob(t, r, job)
	waitUntil(t, "its first line", func() bool { return strings.Contains(output.String(), "\n") })
	line, _, _ = strings.Cut(output.String(), "\n")
	return p, line, input
}

func leftovers(opts Options) []string {
	dirs, _ := filepath.Glob(opts.Scratch + "/*")
	records, _ := filepath.Glob(opts.Records + "/*")
	return append(dirs, records...)
}

func isAlive(pid string) bool {
	status, err := os.ReadFile("/proc/" + pid + "/status")
	return err == nil && !strings.Contains(string(status), "(zombie)")
}

func TestDirectProgramIsOrdinaryProcessOfItsAccount(t *testing.T) {
	opts := directOptions(t)
	r := startRunner(t, opts)
	const facts = `readlink /proc/self/ns/*; grep ^Seccomp /proc/self/status; ls /dev /var`
	want, err := exec.Command("sh", "-c", `id 1; getent passwd 1 | cut -d: -f1,6,7; `+facts).Output()
	must(t, err)

	job := directJob("")
	job.Command = nil
	job.Program = []byte("#!/bin/sh\nid; echo $USER:$HOME:$SHELL; " + facts + `
		echo >/dev/stdout $(grep -E '^(CapPrm|NoNewPrivs)' /proc/self/status) $(ls /proc/self/fd)
		stat -c '%u %a' "$TMPDIR"; echo "${TMPDIR%/*/*}"`)
	got, outcome := runForOutput(t, r, job)

	want = fmt.Appendf(want, "CapPrm: 0000000000000000 NoNewPrivs: 1 0 1 2 3\n1 700\n%s\n", opts.Scratch)
	if got != string(want) {
		t.Errorf("got:\n%s\nwant:\n%s\n%+v", got, want, outcome)
	}
}

func TestDirectJobsAreRefused(t *testing.T) {
	opts := directOptions(t)
	r := startRunner(t, opts)
	for name, tc := range map[string]struct {
		change func(*Job)
		want   error
	}{
		"root":        {func(j *Job) { j.As = &Identity{} }, fault.Permission},
		"no identity": {func(j *Job) { j.As = nil }, fault.Permission},
		"no account":  {func(j *Job) { j.As = &Identity{UID: 54321} }, fault.Permission},
		"Starlark":    {func(j *Job) { j.Program = []byte("print(1)") }, fault.Invalid},
	} {
		job := directJob("true")
		job.ID = name
		tc.change(&job)
		if _, err := r.Start(t.Context(), job); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}

func TestScratchThatUsersCanReplaceIsRefused(t *testing.T) {
	opts := directOptions(t)
	parent := opts.Scratch
	opts.Scratch = filepath.Join(parent, "scratch")
	must(t, os.Mkdir(opts.Scratch, 0o755))
	r := startRunner(t, opts)

	for _, tc := range []struct {
		owner    int
		mode     os.FileMode
		isUsable bool
	}{{0, 0o755, true}, {0, 0o777 | os.ModeSticky, true}, {0, 0o777, false}, {1, 0o755, false}} {
		must(t, errors.Join(os.Chown(parent, tc.owner, 0), os.Chmod(parent, tc.mode)))
		if missing := r.NoSandboxMissing(false); (missing == "") != tc.isUsable {
			t.Errorf("%+v: got %q", tc, missing)
		}
	}
}

func TestScratchOnFUSEIsRefusedForOtherUsers(t *testing.T) {
	drive := unix.Statfs_t{Type: unix.FUSE_SUPER_MAGIC}
	if checkScratchMount(drive, true) == nil {
		t.Error("got no error for the tasks of other users")
	}
	must(t, checkScratchMount(drive, false))
}

func TestDeepReadOnlyDirectoryIsRemoved(t *testing.T) {
	opts := directOptions(t)
	const script = `cd "$TMPDIR"; name=$(printf %0200d 0)
		for i in $(seq 25); do mkdir $name; cd -P $name; done
		touch file; chmod 500 .`
	if outcome := runJob(t, startRunner(t, opts), directJob("set -e; "+script)); outcome.ExitCode != 0 {
		t.Fatalf("got %+v", outcome)
	}
	if left := leftovers(opts); len(left) > 0 {
		t.Errorf("%v remain", left)
	}
}

// startDaemon prints the numbers of the shell, of a process in another session, and of the first process.
const startDaemon = `mkdir -p "$TMPDIR/a/b"; chmod 0 "$TMPDIR/a" "$TMPDIR"
	echo $$ $(setsid sh -c 'trap "" TERM; sleep 600 >&2 & echo $!') $PPID; read line; `

func TestDirectAttemptLeavesNothingBehind(t *testing.T) {
	opts := directOptions(t)
	r := startRunner(t, opts)
	closeInput := func(_ *Process, input io.Closer) { input.Close() }
	for name, tc := range map[string]struct {
		lastCommand string // if there is one, the task has the user of its first process
		end         func(*Process, io.Closer)
		want        ExitCause
	}{
		"exit":                    {"", closeInput, Exited},
		"stop":                    {"", func(p *Process, _ io.Closer) { p.Stop(100 * time.Millisecond) }, Killed},
		"kill":                    {"", func(p *Process, _ io.Closer) { p.Kill() }, Killed},
		"frozen":                  {"", func(p *Process, _ io.Closer) { p.Freeze(); p.Kill() }, Killed},
		"kills its first process": {"kill -KILL $PPID; sleep 600", closeInput, Crashed},
	} {
		job := directJob(startDaemon + tc.lastCommand)
		if tc.lastCommand != "" {
			job.As = nil
			job.Trusted = true
		}
		p, pids, input := startUntilLine(t, r, job)

		tc.end(p, input)
		if outcome := p.Wait(); outcome.Cause != tc.want {
			t.Errorf("%s: got %+v, want %v", name, outcome, tc.want)
		}
		for pid := range strings.FieldsSeq(pids) {
			if isAlive(pid) {
				t.Errorf("%s: process %s of %s remains", name, pid, pids)
			}
		}
		if left := leftovers(opts); len(left) > 0 {
			t.Errorf("%s: %v remain", name, left)
		}
	}
}

// TestFrozenDirectAttempt is the runner that TestKilledRunnerLeavesNothingBehind kills.
func TestFrozenDirectAttempt(t *testing.T) {
	opts := Options{Warm: -1, Scratch: os.Getenv("TEST_SCRATCH"), Records: os.Getenv("TEST_RECORDS")}
	if opts.Scratch == "" {
		return
	}
	p, pids, _ := startUntilLine(t, startRunner(t, opts), directJob(startDaemon))
	must(t, p.Freeze())
	fmt.Println(pids)
	io.Copy(io.Discard, os.Stdin)
}

func TestKilledRunnerLeavesNothingBehind(t *testing.T) {
	for _, killsFirstProcess := range []bool{false, true} {
		opts := directOptions(t)
		old := exec.Command("/proc/self/exe", "-test.run=^TestFrozenDirectAttempt$")
		old.Env = append(os.Environ(), "TEST_SCRATCH="+opts.Scratch, "TEST_RECORDS="+opts.Records)
		input, err := old.StdinPipe()
		must(t, err)
		defer input.Close()
		output, err := old.StdoutPipe()
		must(t, errors.Join(err, old.Start()))

		var shell, daemon, first int
		_, err = fmt.Fscan(bufio.NewReader(output), &shell, &daemon, &first)
		must(t, err)
		if killsFirstProcess {
			must(t, old.Process.Signal(syscall.SIGSTOP))
			waitUntil(t, "the stop of the runner", func() bool {
				status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", old.Process.Pid))
				return strings.Contains(string(status), "(stopped)")
			})
			must(t, syscall.Kill(first, syscall.SIGKILL))
		}
		old.Process.Kill()
		old.Wait()

		hasEnded := func() bool { return !isAlive(strconv.Itoa(shell)) && !isAlive(strconv.Itoa(daemon)) }
		if !killsFirstProcess {
			waitUntil(t, "the end of the task", hasEnded)
		} else if hasEnded() {
			t.Fatal("no process is left for the next runner")
		}

		r, err := New(opts)
		must(t, err)
		if !hasEnded() {
			t.Error("the new runner has not ended the old task")
		}

		ctx, stop := context.WithCancel(t.Context())
		stop()
		must(t, r.Run(ctx))
		if left := leftovers(opts); len(left) > 0 {
			t.Errorf("%v remain", left)
		}
	}
}

func TestFilesOfDirectAttemptAreTouchedOnlyWithItsRights(t *testing.T) {
	r := startRunner(t, directOptions(t))
	job := directJob(`echo "$TMPDIR"; read line; true`)
	job.Slurm = true
	p, tmp, input := startUntilLine(t, r, job)

	rootsFile := filepath.Join(tmp, "roots/file")
	must(t, errors.Join(os.Mkdir(filepath.Dir(rootsFile), 0o755), os.WriteFile(rootsFile, []byte("secret\n"), 0o600)))
	must(t, os.Link(rootsFile, filepath.Join(tmp, "../home", jail.AbortFile)))
	input.Close()

	if outcome := p.Wait(); outcome.Err != "" {
		t.Errorf("got the error %q, want none", outcome.Err)
	}
	if _, err := os.Stat(rootsFile); err != nil {
		t.Errorf("a file that the user may not remove is gone: %v", err)
	}
}

func TestDirectAttemptEndsAlthoughOutsiderHoldsItsOutput(t *testing.T) {
	r := startRunner(t, directOptions(t))
	var output syncBuffer
	job := directJob(`echo $$; read line; seq 100000`)
	stdin, input := io.Pipe()
	job.Stdin, job.Stdout = stdin, &output
	p := startJob(t, r, job)
	waitUntil(t, "its start", func() bool { return output.String() != "" })

	pipe, err := os.OpenFile("/proc/"+strings.TrimSpace(output.String())+"/fd/1", os.O_WRONLY, 0)
	must(t, err)
	defer pipe.Close()
	input.Close()

	if outcome := p.Wait(); strings.Count(output.String(), "\n") != 100001 {
		t.Errorf("got %d lines, want 100001; %+v", strings.Count(output.String(), "\n"), outcome)
	}
}

func TestDirectAttemptHasLimitsTerminalAndSlurm(t *testing.T) {
	opts := directOptions(t)
	self, err := os.ReadFile("/proc/self/exe")
	must(t, err)
	opts.Binary = filepath.Join(publicTempDir(t), "dfsplane")
	must(t, errors.Join(writeProgram(opts.Binary, self), os.Chmod(opts.Binary, 0o755)))
	r := startRunner(t, opts)
	realSlurm := publicTempDir(t)
	must(t, os.Symlink("/bin/false", realSlurm+"/srun"))

	for _, tc := range []struct {
		script string
		change func(*Job)
		cause  ExitCause
		output string
	}{
		{"exec tail /dev/zero", func(j *Job) { j.Limits.Memory = 32 << 20 }, OutOfMemory, ""},
		{"while :; do :; done", func(j *Job) { j.Limits.CPU = 50 * time.Millisecond }, OutOfCPU, ""},
		{"stty size >$(tty)", func(j *Job) { j.Terminal = &TerminalSize{Columns: 9, Rows: 7} }, Exited, "7 9\r\n"},
		{"srun -l id -u", func(j *Job) {
			j.Slurm = true
			j.Env = []string{"PATH=" + realSlurm + ":" + jail.Path}
		}, Exited, "0: 1\n"},
	} {
		job := directJob(tc.script)
		tc.change(&job)
		if got, outcome := runForOutput(t, r, job); got != tc.output || outcome.Cause != tc.cause {
			t.Errorf("%s: got %q and %+v, want %q and %v", tc.script, got, outcome, tc.output, tc.cause)
		}
	}

	job := directJob("sbatch next.sh")
	job.Slurm = true
	if outcome := runJob(t, r, job); !outcome.Aborted {
		t.Errorf("sbatch did not abort the job: %+v", outcome)
	}

	p, _, _ := startUntilLine(t, r, directJob("trap 'exit 9' USR1; echo; while :; do sleep 0.01; done"))
	must(t, errors.Join(p.Freeze(), p.Thaw(), p.Signal(USR1)))
	if outcome := p.Wait(); outcome.ExitCode != 9 {
		t.Errorf("got %+v, want the exit code of the handler", outcome)
	}
}
