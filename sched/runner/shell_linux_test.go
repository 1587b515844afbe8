package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// runForOutput runs a job, and returns both of its outputs.
func runForOutput(t *testing.T, r *Runner, job Job) (string, Outcome) {
	t.Helper()
	var output syncBuffer
	job.Stdout, job.Stderr = &output, &output
	outcome := runJob(t, r, job)
	return output.String(), outcome
}

func TestSubmittedScriptRunsUnderItsOriginalPath(t *testing.T) {
	r := startSandboxRunner(t)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "src"), 0o755); err != nil {
		t.Fatal(err)
	}
	const unchanged = "#!/usr/bin/perl -l\nprint qq($0 @ARGV)"
	for name, text := range map[string]string{
		"src/x":       unchanged,
		"src/both.py": "at = 'beside'",
		"both.py":     "at = 'wrong'",
		"here.py":     "at = 'here'",
		"src/lib.sh":  `echo "${BASH_SOURCE[@]}"`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const python = `import both, here, multiprocessing, sys
def show(): print(__file__, both.at, here.at, *sys.argv)
if __name__ == "__main__": multiprocessing.get_context("spawn").Process(target=show).start()`
	const pythonOutput = "/d/src/x beside here src/x a b\n"

	for _, tc := range [][2]string{
		{python, pythonOutput},
		{"#!/usr/bin/env -S A=b python3 -u\n" + python, pythonOutput},
		{"#!/bin/sh -\necho $0 $# $1; head -c 15 $0", "src/x 1 a b\n#!/usr/bin/perl"},
		{"#! /bin/bash -eu\n. src/lib.sh\necho $0 $BASH_SOURCE $LINENO $1; printenv BASH_SOURCE || :",
			"src/lib.sh src/x\nsrc/x src/x 3 a b\n"},
		{"#!/usr/bin/env bash\ntrap 'echo trapped' ERR\nfalse && true", ""},
		{unchanged, "src/x a b\n"},
		{unchanged + ", 1",
			"note: src/x has changed since it was submitted, so its earlier text runs as /run/x\n/run/x a b1\n"},
	} {
		got, outcome := runForOutput(t, r, Job{
			Runtime:            Native,
			Code:               Code{Name: "x", Program: []byte(tc[0])},
			Path:               "src/x",
			Command:            []string{"a b"},
			ProgramEnvironment: ProgramEnvironment{Binds: []Bind{{Host: dir, Inside: "/d"}}},
		})
		if got != tc[1] || outcome.Err != "" {
			t.Errorf("%s\nprinted %q, want %q: %+v", tc[0], got, tc[1], outcome)
		}
	}
}

func TestUnchangedProgramRunsFromItsOriginalFile(t *testing.T) {
	readlink, err := os.ReadFile("/bin/readlink")
	if err != nil {
		t.Fatal(err)
	}
	const traced = "#!/bin/bash -ex\necho $0"

	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		for _, tc := range []struct {
			submitted, stored string
			mode              os.FileMode
			want              string
		}{
			{string(readlink), string(readlink), 0o755, `^/\S+/bin/readlink\n$`},
			{string(readlink), string(readlink), 0o644, `^\S*/run/readlink\n$`},
			{string(readlink), traced, 0o755, `^note: bin/readlink has changed.*\n\S*/run/readlink\n$`},
			{traced, traced, 0o644, `^\+ echo bin/readlink\nbin/readlink\n$`},
		} {
			dir := t.TempDir()
			err := errors.Join(os.Mkdir(dir+"/bin", 0o755),
				os.WriteFile(dir+"/bin/readlink", []byte(tc.stored), tc.mode))
			if err != nil {
				t.Fatal(err)
			}

			got, outcome := runForOutput(t, r, Job{
				Code:               Code{Name: "readlink", Program: []byte(tc.submitted)},
				Path:               "bin/readlink",
				Command:            []string{"/proc/self/exe"},
				Trusted:            true,
				ProgramEnvironment: ProgramEnvironment{Binds: []Bind{{Host: dir, Inside: dir}}},
			})
			if !regexp.MustCompile(tc.want).MatchString(got) {
				t.Errorf("printed %q, want %s: %+v", got, tc.want, outcome)
			}
			if strings.Contains(strings.Join(outcome.Notes, ""), "has changed") != (tc.stored != tc.submitted) {
				t.Errorf("printed %q, and has the notes %q", got, outcome.Notes)
			}
		}
	})
}

func TestPythonMayCloseAllDescriptors(t *testing.T) {
	const program = `import atexit, os
os.closerange(3, 100)
own = [open("/tmp/" + name, "w+") for name in "ab"]
atexit.register(lambda: print([file.fileno() for file in own]))
class Last:
    def __del__(self, write=os.write, size=os.lseek): write(1, b"%d bytes" % size(4, 0, 2))
last = Last()
try: kv.get("a")
except RuntimeError as e: print(e)
def main(): return 1
`
	const want = "kv.get: the script has closed descriptor 3 or 4, by which it talks with dfs\n[3, 4]\n"
	r := startSandboxRunner(t)
	got, outcome := runForOutput(t, r, Job{Runtime: Python, Code: Code{Program: []byte(program)}})
	if got != want+"0 bytes" || outcome.ExitCode != 0 {
		t.Errorf("%q %+v", got, outcome)
	}

	got, outcome = runForOutput(t, r, Job{Runtime: Python, Code: Code{Program: []byte(program), Function: "main"}})
	if !strings.Contains(got, "the result is lost") || outcome.ExitCode != 1 {
		t.Errorf("%q %+v", got, outcome)
	}
}

func TestSandboxesHaveDistinctPIDsAndHostnames(t *testing.T) {
	r := startSandboxRunner(t)
	var pids []int
	for i, user := range []*Identity{nil, nil, {UID: 1234, GID: 1234}, {UID: 1234, GID: 1234}} {
		name := fmt.Sprint("peer-task-", i)
		text, outcome := runForOutput(t, r,
			Job{
				Command:            []string{"sh", "-c", "sh -c 'echo $$'; getent ahostsv4 $(uname -n)"},
				ProgramEnvironment: ProgramEnvironment{Hostname: name, Serial: uint64(i), As: user},
			})
		var pid int
		if _, err := fmt.Sscan(text, &pid); err != nil || !strings.Contains(text, name) {
			t.Fatalf("%q %+v", text, outcome)
		}
		for _, other := range pids {
			if max(pid-other, other-pid) < 2000 {
				t.Errorf("process %d is close to one of %v", pid, pids)
			}
		}
		pids = append(pids, pid)
	}
}

func TestFailureNamesExceededLimit(t *testing.T) {
	r := startWholeSandboxRunner(t)
	const threads = "import threading\n" +
		"for _ in range(200): threading.Thread(target=time.sleep, args=[600], daemon=True).start()\n"
	for _, tc := range []struct {
		program   string
		processes int
		want      string
	}{
		{threads + "import mmap; mmap.mmap(-1, 600 << 20, mmap.MAP_PRIVATE); exit(1)", 0, ""},
		{threads, 20, "20 processes and threads"},
		{"b'x' * (100 << 20)", 0, "64 MiB of memory: --memory"},
		{"b'x' * (1 << 60)", 0, "64 MiB of memory: --memory"},
		{"#!/bin/sh\ncat /dev/zero >/tmp/x 2>&-", 0, "64 MiB of memory: --memory"},
		{"#!/bin/sh\nfallocate -l 1G /tmp/x", 0, "/tmp holds at most 64 MiB"},
		{"import os\nwhile True: os.dup(0)", 0, "ulimit -n 4096"},
	} {
		outcome := runJob(t, r, Job{
			Runtime: Native,
			Code:    Code{Program: []byte(tc.program)},
			Limits:  Limits{Memory: 64 << 20, Processes: tc.processes},
		})
		if outcome.ExitCode == 0 || !strings.Contains(outcome.Err, tc.want) || (tc.want == "") != (outcome.Err == "") {
			t.Errorf("%s\n%+v", tc.program, outcome)
		}
	}
}

// Each script exits with 0, although a part of it has hit the limit.
func TestIgnoredKillAtMemoryLimitFailsAttempt(t *testing.T) {
	r := startWholeSandboxRunner(t)
	for name, script := range map[string]string{
		"memory":  "head -c 200M /dev/zero | tail | wc -c",
		"scratch": "head -c 200M /dev/zero >/tmp/x; rm /tmp/x; true",
		"inodes":  "cd /tmp; seq 200000 | xargs touch 2>&-; true",
	} {
		outcome := runJob(t, r, Job{
			Runtime: Native,
			Code:    Code{Program: []byte("#!/bin/sh\n" + script)},
			Limits:  Limits{Memory: 32 << 20},
		})

		if outcome.Cause != OutOfMemory || outcome.ExitCode != 137 || outcome.Evicted {
			t.Errorf("%s: got %+v, want a failure at the limit of memory", name, outcome)
		}
		if !strings.Contains(outcome.Err, "--memory") || !strings.Contains(outcome.Err, "--env TMPDIR=") {
			t.Errorf("%s: the error %q lacks a remedy", name, outcome.Err)
		}
	}
}

func TestScratchSpaceMayTakeMostOfTheMemory(t *testing.T) {
	outcome := runJob(t, startWholeSandboxRunner(t), Job{
		Runtime: Native,
		Code:    Code{Program: []byte("#!/bin/sh\nhead -c 44M /dev/zero >/tmp/x")},
		Limits:  Limits{Memory: 64 << 20},
	})
	if outcome.ExitCode != 0 {
		t.Errorf("got %+v, want success", outcome)
	}
}

// Each worker gets the answers to its own calls, and none leaves a file in /tmp.
func TestMultiprocessingWorkersCallControlPlane(t *testing.T) {
	const program = `import multiprocessing, os
def echo(i):
    kv.set(str(i), i)
    return kv.get(str(i)) - i
if __name__ == "__main__":
    os.write(4, b'{"call":{"id":"of a killed worker","name":"kv.get","args":{"key":"none"}}}\n')
    for how in "fork", "spawn", "forkserver":
        with multiprocessing.get_context(how).Pool(2) as pool:
            print(set(pool.map_async(echo, range(100)).get(50)))
`
	r := startSandboxRunner(t)
	if err := os.Chmod("/proc/self/exe", 0o755); err != nil { // the other user's sandbox starts it as its connector
		t.Fatal(err)
	}
	for _, network := range []bool{false, true} {
		text, outcome := runForOutput(t, r, Job{
			Runtime:            Python,
			Code:               Code{Program: []byte(program)},
			Network:            network,
			Notes:              true,
			Host:               &fakePlane{values: map[string]json.RawMessage{}},
			ProgramEnvironment: ProgramEnvironment{As: &Identity{UID: 1234}},
		})
		if text != "{0}\n{0}\n{0}\n" {
			t.Errorf("network %v: %s %+v", network, text, outcome)
		}
	}
}

func TestFileLimitEndsAtHardLimitOfRunner(t *testing.T) {
	var own syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &own); err != nil {
		t.Fatal(err)
	}

	r := startSandboxRunner(t)
	for asked, want := range map[FileLimit]string{
		{Soft: 100, Hard: 200}:                 "100 200\n",
		{Soft: own.Max + 1, Hard: own.Max + 2}: fmt.Sprintln(own.Max, own.Max),
	} {
		got, outcome := runForOutput(t, r, Job{
			Command:            []string{"sh", "-c", "echo $(ulimit -Sn) $(ulimit -Hn)"},
			ProgramEnvironment: ProgramEnvironment{OpenFiles: asked},
		})
		if got != want {
			t.Errorf("limit %v: got %q, want %q: %+v", asked, got, want, outcome)
		}
	}
}
