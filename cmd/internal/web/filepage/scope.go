package filepage

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// RequestAccessScope is the part of the drive that a request may see, and its rights there.
type RequestAccessScope struct {
	Root       *os.Root // the caller opens and closes it
	Prefix     string   // the path of Root in URLs, with a slash at both ends
	Title      string   // the name of Root on the page
	ReadOnly   bool
	History    bool        // .snapshots can be opened; without ReadOnly also the trash and the snapshots above Root
	UploadOnly bool        // nothing is shown
	File       string      // if it is set, no other name in Root is shown
	Shared     fs.FileInfo // if it is set, File must be this file
	Until      time.Time   // the end of a link, for its visitors to read
	Room       int64       // the bytes that an upload link still takes, likewise
	Links      LinkStore   // nil: nothing can be shared
	// Dashboard says that the user works on this machine. Lists then have its paths, special and unfinished files, and
	// the targets of symbolic links. The routes are directly below Prefix.
	Dashboard bool
	// Account is that of the calling thread, for the connections to the daemon. nil: the user of this process.
	Account admin.Impersonator
	// Guest says that the visitor only borrows the account of this process.
	Guest bool
}

func (s RequestAccessScope) canRead() bool    { return !s.UploadOnly }
func (s RequestAccessScope) canList() bool    { return s.canRead() && s.File == "" }
func (s RequestAccessScope) canChange() bool  { return s.canList() && !s.ReadOnly }
func (s RequestAccessScope) canRestore() bool { return s.canChange() && s.History }
func (s RequestAccessScope) canShare() bool   { return s.canList() && s.Links != nil }

func (s RequestAccessScope) routeBase() string {
	if s.Dashboard {
		return s.Prefix
	}
	return s.Prefix + Routes
}

// hidesName reports whether an element of a path is outside of the scope.
func (s RequestAccessScope) hidesName(base string) bool {
	return (!s.Dashboard && cluster.IsStaged(base)) || (!s.History && isHistory(base))
}

// checkInScope returns an error unless a clean name is within the scope.
func (s RequestAccessScope) checkInScope(name string) error {
	if s.Dashboard {
		return nil
	}
	if (s.File != "" && name != s.File) || filepath.ToSlash(name) != name {
		return fs.ErrNotExist
	}
	hidden := func(name string) bool { return slices.ContainsFunc(strings.Split(name, "/"), s.hidesName) }
	if hidden(name) {
		return fs.ErrNotExist
	}
	resolved, err := Resolve(s.Root, name)
	if hidden(resolved) || (err == nil && s.File != "" && resolved != s.File) {
		return fs.ErrNotExist
	}
	return err
}

// checkOpenedInScope repeats the checks of checkInScope for an open file, because a name may have become a symbolic
// link since.
func (s RequestAccessScope) checkOpenedInScope(info fs.FileInfo) error {
	if !s.History && isInSnapshot(info) {
		return fs.ErrNotExist
	}
	if s.File != "" && !info.IsDir() {
		if s.Shared != nil && !os.SameFile(s.Shared, info) {
			return fs.ErrNotExist
		}
		if named, err := s.Root.Lstat(s.File); err != nil || !os.SameFile(named, info) {
			return fs.ErrNotExist
		}
	}
	return nil
}

// isHistory reports whether a directory has earlier or rescued files, which visitors of today's files must not see.
func isHistory(base string) bool {
	if runtime.GOOS == "windows" {
		base = strings.ToLower(strings.TrimRight(base, ". "))
	}
	number, ofRemoved := strings.CutPrefix(base, meta.SnapshotsName+"-") // see meta.RemovedSnapshotsName
	return base == meta.SnapshotsName || meta.IsLostFound(base) ||
		(ofRemoved && strings.Trim(number, "0123456789") == "")
}

// InHistory reports whether a resolved name leads through snapshots or rescued files.
func InHistory(name string) bool { return slices.ContainsFunc(strings.Split(name, "/"), isHistory) }

const symlinksMax = 8 // symbolic links in one path, as in os.Root

var errLeadsOut = fmt.Errorf("a symbolic link leads out of the folder, or in a circle: %w", fs.ErrPermission)

// Resolve returns the name without symbolic links to which a name in root leads. Missing elements stay as they are.
// With an error it returns the name at which it has stopped.
func Resolve(root *os.Root, name string) (string, error) {
	resolved := "."
	links := 0
	for rest := strings.Split(name, "/"); len(rest) > 0; {
		next := path.Join(resolved, rest[0])
		rest = rest[1:]
		if next == ".." {
			return "", errLeadsOut
		}

		switch info, err := Lstat(root, next); {
		case errors.Is(err, fs.ErrNotExist) && !slices.Contains(rest, ".."):
			return path.Join(next, path.Join(rest...)), nil
		case err != nil:
			return next, err
		case info.Mode()&fs.ModeSymlink == 0:
			resolved = next
			continue
		}

		target, err := root.Readlink(next)
		if err != nil {
			return next, err
		}
		target = filepath.ToSlash(target)
		links++
		if links > symlinksMax || path.IsAbs(target) || filepath.VolumeName(target) != "" {
			return next, errLeadsOut
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return resolved, nil
}

// CleanRelative cleans a path, so that it stays below the top. The top itself is ".".
func CleanRelative(name string) string {
	if p := strings.TrimPrefix(path.Clean("/"+name), "/"); p != "" {
		return p
	}
	return "."
}

// escapePath writes a path for a link, element by element.
func escapePath(name string) string {
	if name == "." {
		return ""
	}
	parts := strings.Split(name, "/")
	for i, p := range parts {
		parts[i] = url.PathEscape(p)
	}
	return strings.Join(parts, "/")
}
