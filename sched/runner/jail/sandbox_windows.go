package jail

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/windows"

	"dfs/net/fault"
	"dfs/sched/runner/prereq"
)

var noIsolation = prereq.MissingSandboxFeature{
	Problem: "Windows has no walls around a command's files and network",
	Fix:     "run it on a peer with Linux",
}

// SandboxMissing says which layers Windows lacks.
func SandboxMissing(_ string, weaker bool) prereq.MissingSandboxFeature {
	if weaker {
		return prereq.MissingSandboxFeature{}
	}
	return noIsolation
}

// Sandbox is a program in a Job Object, with all processes that it starts. Safe for concurrent use.
type Sandbox struct {
	cmd      *exec.Cmd
	job      *jobObject
	tempDir  string // removed at the end
	done     chan struct{}
	exitInfo ExitInfo // valid after the end

	mu      sync.Mutex // guards the handle of the job, which must not be used after it is closed
	cpuUsed time.Duration
}

// withLiveJob calls f unless the job has ended.
func (b *Sandbox) withLiveJob(f func(*jobObject) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.job == nil {
		return nil
	}
	return f(b.job)
}

// Start starts a sandbox. Memory and processes are limited; files and network are not, so Spec.Weaker must be set. The
// program sees directories at their paths on this machine, not at Bind.Inside.
func Start(_ string, spec Spec, pipes Pipes) (*Sandbox, error) {
	const op = "sandbox"
	switch {
	case !spec.Weaker:
		return nil, fault.New(op, fault.Unsupported, "%v", noIsolation)
	case spec.Talk || spec.Terminal:
		return nil, fault.New(op, fault.Unsupported,
			"python3 programs and terminals need a peer with Linux; starlark, wasm and commands run here")
	}

	tempDir, err := os.MkdirTemp("", "dfs-task")
	if err != nil {
		return nil, fault.WrapKind(op, fault.Unsupported, err)
	}
	b := &Sandbox{tempDir: tempDir, done: make(chan struct{})}
	if err := b.start(spec, pipes); err != nil {
		os.RemoveAll(tempDir)
		return nil, fault.WrapKind(op, fault.Unsupported, err)
	}
	go b.wait() // it ends with the sandbox
	return b, nil
}

func (b *Sandbox) start(spec Spec, pipes Pipes) error {
	argv := append([]string(nil), spec.Argv...)
	if spec.Program != nil {
		file := filepath.Join(b.tempDir, spec.Name)
		if err := os.WriteFile(file, spec.Program, 0o700); err != nil {
			return err
		}
		argv[0] = file
	}

	dir, err := hostPath(spec.Binds, string(spec.Dir))
	if err != nil {
		dir = filepath.Join(b.tempDir, workDirName)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
	}

	b.cmd = exec.Command(argv[0], argv[1:]...)
	b.cmd.Dir = dir
	b.cmd.Stdin = pipes.Stdin
	b.cmd.Stdout = pipes.Stdout
	b.cmd.Stderr = pipes.Stderr
	b.cmd.Env = []string{"TEMP=" + b.tempDir, "TMP=" + b.tempDir, "SystemRoot=" + os.Getenv("SystemRoot"),
		"PATH=" + os.Getenv("PATH")}
	for _, e := range spec.Env {
		if out, ok := strings.CutPrefix(e, "DFS_OUT="); ok {
			if out, err := hostPath(spec.Binds, out); err == nil {
				e = "DFS_OUT=" + out
			}
		}
		if !strings.HasPrefix(e, "PATH=") && !strings.HasPrefix(e, "TMPDIR=") && !strings.HasPrefix(e, "HOME=") {
			b.cmd.Env = append(b.cmd.Env, e)
		}
	}

	b.job, err = newJobObject(spec.Memory, spec.Processes)
	if err != nil {
		return err
	}
	if err := b.job.start(b.cmd); err != nil {
		windows.CloseHandle(b.job.handle)
		return err
	}
	return nil
}

func (b *Sandbox) wait() {
	b.cmd.Wait()
	b.job.kill() // end the processes that are left
	for len(b.job.processes()) > 0 {
		time.Sleep(time.Millisecond)
	}

	b.mu.Lock()
	b.cpuUsed, _ = b.job.cpuTime()
	b.exitInfo = ExitInfo{Code: b.cmd.ProcessState.ExitCode(), Peak: b.job.peakMemory()}
	windows.CloseHandle(b.job.handle)
	b.job = nil
	b.mu.Unlock()

	if dir, err := os.Open(filepath.Join(b.tempDir, workDirName)); err == nil {
		b.exitInfo.LostInDir = appendVisibleFiles(nil, dir, "", "")
		dir.Close()
	}
	os.RemoveAll(b.tempDir)
	close(b.done)
}

// workDirName is the name of the temporary working directory in Sandbox.tempDir.
const workDirName = "task-work"

// openOwnSubdir returns nil after an error.
func openOwnSubdir(dir *os.File, name string) *os.File {
	child, _ := os.Open(filepath.Join(dir.Name(), name))
	return child
}

// Wait returns when no process of the sandbox is left.
func (b *Sandbox) Wait() ExitInfo {
	<-b.done
	return b.exitInfo
}

// Kill ends every process of the sandbox. It does not wait.
func (b *Sandbox) Kill() {
	b.withLiveJob(func(j *jobObject) error { j.kill(); return nil })
}

// Signal kills the program: Windows has no signals for a program without a window.
func (b *Sandbox) Signal(string) error { b.Kill(); return nil }

// Terminate kills the program, as Signal does.
func (b *Sandbox) Terminate() error { return b.Signal("TERM") }

// Freeze returns when all processes are frozen.
func (b *Sandbox) Freeze() error {
	return b.withLiveJob(func(j *jobObject) error { return j.callOnAll(ntSuspendProcess) })
}

// Thaw lets them continue.
func (b *Sandbox) Thaw() error {
	return b.withLiveJob(func(j *jobObject) error { return j.callOnAll(ntResumeProcess) })
}

// CPU returns the CPU time of all processes.
func (b *Sandbox) CPU() time.Duration {
	b.withLiveJob(func(j *jobObject) (err error) { b.cpuUsed, err = j.cpuTime(); return err })
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cpuUsed
}

// PID returns the first process of the sandbox.
func (b *Sandbox) PID() int { return b.cmd.Process.Pid }
