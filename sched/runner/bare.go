package runner

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"dfs/net/bytetext"
	"dfs/sched/runner/jail"
)

// probeTrusted finds out how trusted jobs run on a machine whose sandbox may be incomplete. It returns
// RuntimeAvailability.Trusted.
func (r *Runner) probeTrusted() string {
	if runtime.GOOS != "linux" {
		return ""
	}
	missing := jail.SandboxMissing(r.opts.Binary, false)
	if missing.Problem == "" {
		return ""
	}

	r.noNamespaces = jail.SandboxMissing(r.opts.Binary, true).Problem != ""
	if r.noNamespaces {
		return "with little or no sandbox: " + missing.Problem
	}
	return "in a weaker sandbox: " + missing.Problem
}

// Bare reports whether trusted commands run without namespaces. They then find each Bind only if this machine has it at
// the path Inside.
func (r *Runner) Bare() bool { return r.noNamespaces }

// attemptDir is the directory of an attempt without namespaces. It replaces the private directories of a sandbox.
type attemptDir string

// newAttemptDir makes the directory, and changes spec to use it.
func newAttemptDir(spec *jail.Spec) (attemptDir, error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", err
	}
	spec.Bare, err = os.MkdirTemp(parent, "dfs-task-")
	if err != nil {
		return "", err
	}

	d := attemptDir(spec.Bare)
	for _, dir := range []string{spec.Home(), spec.WorkDir(), spec.TempDir(), d.programPath("")} {
		if err == nil {
			err = os.Mkdir(dir, 0o700)
		}
	}
	if err == nil && spec.Program != nil {
		err = writeProgram(d.programPath(spec.Name), spec.Program)
	}
	if err != nil {
		d.remove()
		return "", fmt.Errorf("prepare the task's directory: %w", err)
	}

	if spec.Dir == jail.WorkDir {
		spec.Dir = bytetext.Text(spec.WorkDir())
	}
	return d, nil
}

// writeProgram keeps forks from inheriting the open file, which the kernel would then refuse to execute.
func writeProgram(name string, program []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(name, program, 0o500)
}

func (d attemptDir) programPath(name string) string { return filepath.Join(string(d), "run", name) }

// remove also removes read-only directories. After an error, the rest is left to the machine's cleaning of /tmp.
func (d attemptDir) remove() {
	_ = filepath.WalkDir(string(d), func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			_ = os.Chmod(name, 0o700)
		}
		return nil
	})
	_ = os.RemoveAll(string(d))
}
