package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// With --out, an attempt writes its files into a hidden directory beside the output directory. If the attempt succeeds,
// the worker renames the files into the output directory, and only then reports the success. So readers never see a
// partial file, or a file of a failed attempt.

// attemptDir returns the directory into which an attempt writes: a hidden one beside the task's output directory.
func attemptDir(outDir string, task, token uint64) string {
	return path.Join(path.Dir(outDir), attemptPrefix(outDir, task)+fmt.Sprint(token))
}

func attemptPrefix(outDir string, task uint64) string {
	return fmt.Sprintf(".%s.task-%d.", path.Base(outDir), task)
}

// prepareOutDir creates the hidden directory of the attempt. It removes the hidden directories of the task's earlier
// attempts.
func (w *Worker) prepareOutDir(job *Job, token uint64) error {
	outDir := job.Task.OutDir()
	if outDir == "" {
		return nil
	}
	if job.Mount == "" {
		return fault.New("task output", fault.Unsupported, "the drive is not mounted on this peer")
	}
	return job.asOwner(func(mount string) error { return makeAttemptDir(job, mount, token) })
}

// asOwner calls fn with the rights of the task. A member of a task group has none outside the drive.
func (j *Job) asOwner(fn func(mount string) error) error {
	opts, _ := j.Task.RunOptions()
	return asUser(opts.As, j.Mount, plane.IsMember(j.Task.Owner), fn)
}

func makeAttemptDir(job *Job, mount string, token uint64) error {
	outDir := job.Task.OutDir()
	mode := fs.FileMode(0o755)
	if opts, _ := job.Task.RunOptions(); opts.Umask != nil {
		mode = fs.ModePerm &^ fs.FileMode(*opts.Umask)
	}

	parent := filepath.Join(mount, path.Dir(outDir))
	if err := os.MkdirAll(parent, mode); err != nil {
		return fault.WrapKind("task output", fault.Other, err)
	}

	entries, err := os.ReadDir(parent)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), attemptPrefix(outDir, job.Task.ID)) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(parent, e.Name())))
		}
	}

	job.Out = attemptDir(outDir, job.Task.ID, token)
	return fault.WrapKind("task output", fault.Other, errors.Join(err, os.Mkdir(filepath.Join(mount, job.Out), mode)))
}

// publishOutDir moves the files of a successful attempt into the output directory, and removes the files of a failed
// attempt. If the session may have expired, publishOutDir moves nothing, because another peer may already run the task.
func (w *Worker) publishOutDir(ctx context.Context, a *localAttempt, job *Job, op *plane.Finish) {
	if job.Out == "" {
		return
	}

	outDir := job.Task.OutDir()
	var replaced []string
	var err error
	if op.OK() {
		if !w.awaitSession(ctx, a.Session) {
			err = fault.New("task output", fault.Stale, "this peer's time was over")
		} else {
			err = job.asOwner(func(mount string) (err error) {
				replaced, err = moveInto(filepath.Join(mount, job.Out), filepath.Join(mount, outDir))
				return err
			})
		}
	}

	// The failure is not the program's, so the task may be tried again.
	if err != nil {
		markRefused(op, fault.Wrap("publish "+outDir, err))
		op.NoRetry = false
	}
	if len(replaced) > 0 {
		note := replacedNote(outDir, replaced)
		op.Replaced = uint64(len(replaced))
		op.Notes = append([]string{note}, op.Notes...) // only the first notes are stored
		fmt.Fprintf(job.Output.Writer(Stderr), "dfs: note: %s\n", note)
	}

	if err := job.asOwner(func(mount string) error { return os.RemoveAll(filepath.Join(mount, job.Out)) }); err != nil {
		w.opts.Logger.Warn("cannot publish or remove the files of an attempt", "task", job.Task.ID, "dir", job.Out,
			"err", err)
	}
}

// moveInto renames a directory. If the target exists, moveInto moves the contents instead, and replaces files of the
// same name. It returns the paths of those files below the target, also after an error.
func moveInto(from, to string) (replaced []string, err error) {
	if _, err := os.Lstat(to); errors.Is(err, fs.ErrNotExist) {
		// Another task with the same --out may have created the target meanwhile.
		if err := os.Rename(from, to); !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}

	entries, err := os.ReadDir(from)
	for _, e := range entries {
		move := moveFile
		if e.IsDir() {
			move = moveInto
		}

		names, moveErr := move(filepath.Join(from, e.Name()), filepath.Join(to, e.Name()))
		err = errors.Join(err, moveErr)
		for _, name := range names {
			replaced = append(replaced, path.Join(e.Name(), name))
		}
	}
	return replaced, err
}

// moveFile is like moveInto, for a file. Its only path is ".".
func moveFile(from, to string) (replaced []string, err error) {
	absentErr := renameIfAbsent(from, to)
	if absentErr == nil {
		return nil, nil
	}
	if err := os.Rename(from, to); err != nil || !errors.Is(absentErr, fs.ErrExist) {
		return nil, err
	}
	return []string{"."}, nil
}

// replacedNote names the files that an attempt has replaced in dir.
func replacedNote(dir string, files []string) string {
	const namesMax = 10

	var names []string
	for _, file := range files[:min(len(files), namesMax)] {
		names = append(names, strconv.Quote(file))
	}
	if more := len(files) - namesMax; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("--out replaced files in %q: %s", dir, strings.Join(names, ", "))
}
