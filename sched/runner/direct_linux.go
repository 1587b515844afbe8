package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/sched/runner/jail"
)

// NoSandboxMissing says why this machine cannot run jobs with NoSandbox; "" if it can. Trusted jobs need no control
// group.
func (r *Runner) NoSandboxMissing(trusted bool) string {
	switch {
	case r.hasOldProcesses:
		return "processes of earlier tasks did not end when they were killed; restart dfs once they are gone"
	case !trusted && !jail.CanLimit():
		return "dfs cannot create control groups; run it as a service, as dfsd setup does"
	}

	if _, err := findScratch(r.opts.Scratch, os.Getuid() == 0 && !trusted); err != nil {
		return err.Error()
	}
	return ""
}

// findScratch returns the real path of the scratch directory. If it is for other users, none of them may be able to
// replace a directory that root creates there.
func findScratch(scratch string, isForOthers bool) (string, error) {
	unusable := func(cause any) error { return fmt.Errorf("cannot use %s as task-scratch: %v", scratch, cause) }
	dir, err := filepath.Abs(scratch)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err == nil {
		err = unix.Access(dir+"/", unix.W_OK|unix.X_OK)
	}
	if err != nil {
		return "", unusable(err)
	}

	var mount unix.Statfs_t
	_ = unix.Statfs(dir, &mount) // after an error, the attempt finds out
	if err := checkScratchMount(mount, isForOthers); err != nil {
		return "", unusable(err)
	}

	for name := dir; isForOthers; name = filepath.Dir(name) {
		var info unix.Stat_t
		switch err := unix.Lstat(name, &info); {
		case err != nil:
			return "", unusable(err)
		case info.Uid != 0 || info.Mode&unix.S_IFMT != unix.S_IFDIR:
			return "", unusable(name + " must be a directory that root owns")
		case info.Mode&0o022 != 0 && info.Mode&unix.S_ISVTX == 0:
			return "", unusable("users can rename the files of others in " + name + "; chmod +t prevents that")
		case info.Mode&0o001 == 0:
			return "", unusable("other users cannot enter " + name)
		}
		if name == "/" {
			break
		}
	}
	return dir, nil
}

// checkScratchMount refuses FUSE for other users, because root on any peer can replace the directories of the drive.
func checkScratchMount(mount unix.Statfs_t, isForOthers bool) error {
	switch {
	case mount.Flags&unix.ST_NOEXEC != 0:
		return errors.New("it is mounted with noexec")
	case isForOthers && mount.Type == unix.FUSE_SUPER_MAGIC:
		return errors.New("it is on the drive or another FUSE file system; choose a directory on a local disk")
	}
	return nil
}

// attemptRecord lists the things that a direct attempt leaves behind if its runner is killed. It is a file in
// Options.Records from before they exist until they are gone.
type attemptRecord struct {
	Dir    attemptDir `json:"dir"`
	User   *Identity  `json:"user,omitempty"` // nil: that of the runner
	Groups []string   `json:"groups"`         // see jail.GroupDirs

	file string // "": it is not stored
}

// newDirectDir is like newAttemptDir for a direct attempt. The caller must call remove when its processes have ended.
func (r *Runner) newDirectDir(spec *jail.Spec) (dir attemptDir, remove func(), err error) {
	scratch, err := findScratch(r.opts.Scratch, spec.As != nil)
	if err != nil {
		return "", nil, err
	}

	name := newAttemptDirName()
	spec.Direct = true
	spec.GroupName = jail.NewGroupName()
	record := attemptRecord{
		Dir:    attemptDir(filepath.Join(scratch, name)),
		User:   spec.As,
		Groups: jail.GroupDirs(spec.GroupName),
	}

	if r.opts.Records != "" {
		record.file = filepath.Join(r.opts.Records, name)
		err = record.store()
	}
	if err == nil {
		err = record.Dir.create(spec)
	}
	if err != nil {
		r.removeFiles(record)
		return "", nil, err
	}
	return record.Dir, func() { r.removeFiles(record) }, nil
}

// store does not sync, because no process outlives a power cut.
func (a attemptRecord) store() error {
	text, err := json.Marshal(a)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(a.file), 0o700)
	}
	if err == nil {
		err = os.WriteFile(a.file, text, 0o600)
	}
	return fault.Wrap("record the attempt", err)
}

// removeFiles removes an attempt's directory, and then its record. After an error, the next runner tries again.
func (r *Runner) removeFiles(a attemptRecord) {
	if err := a.Dir.removeAs(a.User); err != nil {
		r.opts.Log.Warn("cannot remove the temporary files of a task", "dir", a.Dir, "err", err)
		return
	}
	if a.file != "" {
		_ = os.Remove(a.file) // it names nothing that exists
	}
}

// oldProcessTimeout limits the wait for killed processes, which may hang in a driver.
const oldProcessTimeout = 10 * time.Second

// endOldAttempts kills the processes that an earlier runner has left behind. It returns a function that removes their
// files, which may take long.
func (r *Runner) endOldAttempts() (removeFiles func()) {
	var records []attemptRecord
	var groups []string
	entries, _ := os.ReadDir(r.opts.Records) // the first direct attempt creates it
	for _, entry := range entries {
		record := attemptRecord{file: filepath.Join(r.opts.Records, entry.Name())}
		if text, err := os.ReadFile(record.file); err == nil && json.Unmarshal(text, &record) != nil {
			_ = os.Remove(record.file) // its attempt has not started, or the machine has crashed
		} else if err == nil {
			records = append(records, record)
			groups = append(groups, record.Groups...)
		}
	}

	if len(groups) > 0 && !jail.RemoveGroups(groups, oldProcessTimeout) {
		r.opts.Log.Error("processes of earlier tasks do not end, so no task runs outside the sandbox", "groups", groups)
		r.hasOldProcesses = true
		records = nil
	}
	return func() {
		for _, record := range records {
			r.removeFiles(record)
		}
	}
}

// handOver gives user its directories and the programs. Only then can user enter d, in which all other directories
// stay root's. So user can change no path that root uses.
func (d attemptDir) handOver(user *Identity) error {
	if user == nil {
		return nil
	}

	err := filepath.WalkDir(string(d), func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == string(d):
			return err
		case !entry.IsDir() || slices.Contains(d.writableDirs(), name):
			return os.Lchown(name, int(user.UID), int(user.GID))
		}
		return os.Chmod(name, 0o755)
	})
	if err != nil {
		return err
	}
	return os.Chmod(string(d), 0o755)
}

// removeAs removes d. It empties the directories of user with that user's rights.
func (d attemptDir) removeAs(user *Identity) error {
	info, err := os.Lstat(string(d))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir() || int(info.Sys().(*syscall.Stat_t).Uid) != os.Getuid() ||
		!strings.HasPrefix(info.Name(), attemptDirPrefix):
		return nil // the machine has cleaned its scratch directory, and somebody else has taken the name
	case user == nil:
		return removeTree(string(d))
	}

	for _, dir := range d.writableDirs() {
		if err := unix.Rmdir(dir); err == nil || err == unix.ENOENT {
			continue
		}
		if err := jail.WithFileRights(user, func() { _ = removeTree(dir) }); err != nil { // dir itself remains
			return err
		}
		if err := unix.Rmdir(dir); err != nil {
			return &os.PathError{Op: "rmdir", Path: dir, Err: err}
		}
	}
	return os.RemoveAll(string(d))
}
