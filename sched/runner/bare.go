package runner

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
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

const attemptDirPrefix = "dfs-task-"

// newAttemptDir makes the directory, and changes spec to use it. The caller must call remove in the end.
func newAttemptDir(spec *jail.Spec) (dir attemptDir, remove func(), err error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return "", nil, err
	}

	dir = attemptDir(filepath.Join(parent, newAttemptDirName()))
	remove = func() { _ = removeTree(string(dir)) } // the rest is left to the machine's cleaning of /tmp
	if err := dir.create(spec); err != nil {
		remove()
		return "", nil, err
	}
	return dir, remove, nil
}

// newAttemptDirName returns a name that nobody can guess. It is short, because the path of a socket has 107 bytes.
func newAttemptDirName() string { return attemptDirPrefix + strings.ToLower(rand.Text()[:12]) }

// create makes d, and changes spec to use it. It leaves out unused directories, because each costs time on a disk.
func (d attemptDir) create(spec *jail.Spec) (err error) {
	spec.Bare = string(d)
	dirs := []string{spec.Bare, spec.TempDir()}
	if !spec.Direct {
		dirs = append(dirs, spec.Home())
	}
	if spec.Program != nil {
		dirs = append(dirs, d.programPath(""))
	}
	if spec.Dir == jail.WorkDir {
		spec.Dir = bytetext.Text(spec.WorkDir())
		dirs = append(dirs, spec.WorkDir())
	}

	for _, dir := range dirs {
		if err == nil {
			err = os.Mkdir(dir, 0o700)
		}
	}
	if err == nil && spec.Program != nil {
		err = writeProgram(d.programPath(spec.Name), spec.Program)
	}
	if err != nil {
		return fmt.Errorf("prepare the task's directory: %w", err)
	}
	return nil
}

// writableDirs returns the directories in d that are for the program's own files.
func (d attemptDir) writableDirs() []string {
	spec := jail.Spec{Bare: string(d)}
	return []string{spec.Home(), spec.WorkDir(), spec.TempDir()}
}

// writeProgram keeps forks from inheriting the open file, which the kernel would then refuse to execute.
func writeProgram(name string, program []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(name, program, 0o500)
}

func (d attemptDir) programPath(name string) string { return filepath.Join(string(d), "run", name) }

// removeTree is like os.RemoveAll, but also removes read-only directories.
func removeTree(top string) error {
	if os.RemoveAll(top) == nil {
		return nil
	}

	if info, err := os.Lstat(top); err == nil && info.IsDir() && os.Chmod(top, 0o700) == nil {
		if dir, err := os.OpenRoot(top); err == nil {
			unlockSubdirs(dir)
		}
	}
	return os.RemoveAll(top)
}

// unlockSubdirs makes the directories below dir writable as far as it can, and closes dir. It passes only single names
// to the kernel, because whole paths may be too long.
func unlockSubdirs(dir *os.Root) {
	defer dir.Close()
	entries, _ := fs.ReadDir(dir.FS(), ".")
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}

		_ = dir.Chmod(entry.Name(), 0o700)
		if subdir, err := dir.OpenRoot(entry.Name()); err == nil {
			unlockSubdirs(subdir)
		}
	}
}
