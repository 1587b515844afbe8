package runner

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/net/procname"
	"dfs/net/procstat"
	"dfs/net/testenv"
)

func newLogFile(t *testing.T, name string) (log *LogFile, readLog func() string) {
	drive := t.TempDir()
	return &LogFile{Drive: Bind{Host: drive, Inside: "/drive", Writable: true}, Path: "/drive/" + name}, func() string {
		b, _ := os.ReadFile(filepath.Join(drive, name)) // a missing file is empty
		return string(b)
	}
}

func TestLogAppendsOutputOfEachAttempt(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	log, readLog := newLogFile(t, "new/job.log")
	var outcome Outcome
	for _, program := range []string{"print('one')", "print('two')\nfail('broken')"} {
		outcome = runJob(t, r, Job{Runtime: Starlark, Code: Code{Program: []byte(program)}, Log: log})
	}

	if want := "one\ntwo\n" + strings.TrimSuffix(outcome.Err, "\n") + "\n"; outcome.Err == "" || readLog() != want {
		t.Errorf("%q, want %q", readLog(), want)
	}
}

// A mount knows the changes of an attempt by these processes.
func TestPIDsAreTheChildrenThatRunTheProgramAndWriteItsLog(t *testing.T) {
	log, readLog := newLogFile(t, "job.log")
	p := startJob(t, startSandboxRunner(t), Job{Command: []string{"sh", "-c", "echo started; sleep 1000"}, Log: log})
	defer p.Kill()
	waitUntil(t, "output", func() bool { return readLog() != "" })

	pids := p.PIDs()

	if len(pids) != 2 || procstat.Describe(pids[1]).Name != procname.LogWriter {
		t.Fatalf("got %v, want the sandbox and the writer of the log", pids)
	}
	for _, pid := range pids {
		if parent := procstat.Describe(pid).Parent; int(parent) != os.Getpid() {
			t.Errorf("process %d has the parent %d, want %d", pid, parent, os.Getpid())
		}
	}
}

func TestLogIsExemptFromOutputLimit(t *testing.T) {
	log, readLog := newLogFile(t, "job.log")
	var stdout, stderr syncBuffer
	outcome := runJob(t, startSandboxRunner(t), Job{
		Command: []string{"head", "-c", "1000000", "/dev/zero"},
		Log:     log,
		Limits:  Limits{Output: 1000},
		Stdout:  &stdout,
		Stderr:  &stderr,
	})
	if outcome.Cause != Exited || outcome.Err != "" || len(readLog()) != 1000000 || len(stdout.String()) != 1000 {
		t.Errorf("%+v; %d bytes in the log, %d beside it", outcome, len(readLog()), len(stdout.String()))
	}
	if strings.Count(stderr.String(), "is only in /drive/job.log") != 1 {
		t.Error(stderr.String())
	}
}

func TestErrorLogIsSeparateAndLogIsEmptiedOnRequest(t *testing.T) {
	log, readLog := newLogFile(t, "job.out")
	errorLog, readErrorLog := newLogFile(t, "job.err")
	log.Empty = true
	var both syncBuffer
	command := []string{"sh", "-c", "echo out; echo err >&2"}
	r := startSandboxRunner(t)

	for range 2 {
		runJob(t, r, Job{Command: command, Log: log, ErrorLog: errorLog, Stdout: &both, Stderr: &both})
	}

	if readLog() != "out\n" || readErrorLog() != "err\nerr\n" {
		t.Errorf("the log has %q, and the error log %q", readLog(), readErrorLog())
	}
}

func TestLoggedOrDiscardedErrorsLeaveTheLimitToOutput(t *testing.T) {
	errorLog, _ := newLogFile(t, "job.err")
	r := startSandboxRunner(t)

	for _, job := range []Job{{ErrorLog: errorLog}, {DiscardErrors: true}} {
		var stdout syncBuffer
		job.Command = []string{"sh", "-c", "head -c 1000000 /dev/zero >&2; echo out"}
		job.Limits.Output = 1000
		job.Stdout = &stdout

		outcome := runJob(t, r, job)

		if outcome.Cause != Exited || stdout.String() != "out\n" {
			t.Errorf("%+v, with the output %q", outcome, stdout.String())
		}
	}
}

func TestLogKeepsOutputOfKilledProgram(t *testing.T) {
	log, readLog := newLogFile(t, "job.log")
	p := startJob(t, startSandboxRunner(t),
		Job{Command: []string{"sh", "-c", "printf half >&2; exec sleep 1000"}, Log: log})
	waitUntil(t, "output in the log", func() bool { return readLog() == "half" })
	p.Kill()
	if !strings.HasPrefix(readLog(), "half") || strings.Contains(p.Wait().Err, "cannot open") {
		t.Errorf("%q, %+v", readLog(), p.Wait())
	}
}

// The runner cannot know whether the task is cancelled, or starts again after a reload.
func TestLogNotesThatAttemptWasStopped(t *testing.T) {
	log, readLog := newLogFile(t, "job.log")
	p := startJob(t, startSandboxRunner(t),
		Job{Command: []string{"sh", "-c", "printf half; exec sleep 1000"}, Log: log})
	waitUntil(t, "output in the log", func() bool { return readLog() == "half" })
	p.Stop(time.Minute)
	if outcome := p.Wait(); readLog() != "half\nnote: this attempt was stopped\n" {
		t.Errorf("%q, %+v", readLog(), outcome)
	}
}

func TestNotesReachTheLogAndTheOutcome(t *testing.T) {
	log, readLog := newLogFile(t, "job.log")
	stdin, stdinWriter := io.Pipe()
	p := startJob(t, startSandboxRunner(t),
		Job{
			Command: []string{"bash", "-c", "printf half; read; echo; " + leaveSleeperScript("setsid")},
			Stdin:   stdin,
			Log:     log,
		})
	waitUntil(t, "output in the log", func() bool { return readLog() == "half" })

	p.AddNote("from\nthe worker")
	stdinWriter.Close()
	notes := p.Wait().Notes

	if len(notes) != 2 || notes[0] != "from\uFFFDthe worker" || !strings.Contains(notes[1], "(sleep)") {
		t.Fatalf("%q", notes)
	}
	if want := "half\nnote: " + notes[0] + "\nnote: " + notes[1] + "\n"; readLog() != want {
		t.Errorf("%q, want %q", readLog(), want)
	}
}

func TestLogPathMustBeRegularFileOnDrive(t *testing.T) {
	r := startRunner(t, Options{Warm: -1})
	outside := t.TempDir()
	for name, prepare := range map[string]func(string) error{
		"directory":  func(path string) error { return os.Mkdir(path, 0o777) },
		"pipe":       func(path string) error { return syscall.Mkfifo(path, 0o666) },
		"link":       func(path string) error { return os.Symlink(filepath.Join(outside, "file"), path) },
		"linked/log": func(path string) error { return os.Symlink(outside, filepath.Dir(path)) },
	} {
		log, _ := newLogFile(t, name)
		if err := prepare(filepath.Join(log.Drive.Host, name)); err != nil {
			t.Fatal(err)
		}

		var stdout syncBuffer
		outcome := runJob(t, r,
			Job{Runtime: Starlark, Code: Code{Program: []byte("print(1)")}, Log: log, Stdout: &stdout})
		created, _ := os.ReadDir(outside)
		if outcome.Cause != Refused || !strings.Contains(outcome.Err, log.Path) || stdout.String() != "" ||
			len(created) > 0 {
			t.Errorf("%s: %+v, %v", name, outcome, created)
		}
	}
}

func TestLogIsWrittenWithTheRightsOfTheTask(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	r := startSandboxRunner(t)
	log, readLog := newLogFile(t, "job.log")
	job := Job{Runtime: Starlark, Code: Code{Program: []byte("print(1)")}, Log: log}
	job.As = &Identity{UID: 1000, GID: 1000}

	for _, tc := range []struct {
		mode os.FileMode
		want string
	}{{0o755, ""}, {0o777, "1\n"}} {
		if err := os.Chmod(log.Drive.Host, tc.mode); err != nil {
			t.Fatal(err)
		}
		if outcome := runJob(t, r, job); readLog() != tc.want || (outcome.Cause == Refused) != (tc.want == "") {
			t.Errorf("mode %o: %q, %+v", tc.mode, readLog(), outcome)
		}
	}
}
