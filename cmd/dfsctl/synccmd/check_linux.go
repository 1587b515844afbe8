package synccmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/synced/folder"
	"dfs/net/fault"
	"dfs/net/fspath"
)

const addOp = "sync add"

// resolveSymlinks resolves the symbolic links in the part of an absolute path that exists.
func resolveSymlinks(path string) string {
	existing := peerconf.NearestExisting(path)
	if resolved, err := filepath.EvalSymlinks(existing); err == nil {
		return filepath.Join(resolved, strings.TrimPrefix(path, existing))
	}
	return path
}

// resolveFolder returns the folder for the user's two paths, if each is in a place where it may be.
func resolveFolder(
	local, drive string, mounts []mounttab.Mount, store syncer.FolderStore,
) (syncer.FolderConfig, error) {
	f := syncer.FolderConfig{Local: local, Drive: drive}
	for _, path := range []*string{&f.Local, &f.Drive} {
		abs, err := filepath.Abs(*path)
		if abs = resolveSymlinks(abs); err != nil || *path == "" || !utf8.ValidString(abs) {
			return f, cli.Hint(fault.New(addOp, fault.Invalid, "cannot use the path %q", *path),
				"give the whole path of a folder, in UTF-8")
		}
		*path = abs
	}

	_, _, localMounted := mounttab.Containing(mounts, f.Local)
	switch _, _, mounted := mounttab.Containing(mounts, f.Drive); {
	case localMounted && mounted:
		return f, cli.Hint(fault.New(addOp, fault.Invalid, "both folders are on the drive"),
			"give a folder on this machine's own disk first")
	case localMounted:
		return f, cli.Hint(fault.New(addOp, fault.Invalid, "the local folder comes first"),
			"dfsctl sync add %s %s", cli.ShellQuote(drive), cli.ShellQuote(local))
	case !mounted:
		return f,
			cli.Hint(fault.New(addOp, fault.NotExist, "%s lies in no drive that is mounted here", displayPath(f.Drive)),
				"dfsctl status shows where the drive is mounted")
	}

	reserved := []string{resolveSymlinks(store.Dir())}
	for _, m := range mounts {
		reserved = append(reserved, m.Point, resolveSymlinks(m.Data))
	}
	for _, dir := range reserved {
		if pathsOverlap(f.Local, dir) {
			return f,
				cli.Hint(fault.New(addOp, fault.Refused, "%s overlaps %s, which dfs itself uses", displayPath(f.Local),
					displayPath(dir)), "sync single folders, such as ~/Documents")
		}
	}
	return f, nil
}

func pathsOverlap(a, b string) bool { return fspath.IsWithin(a, b) || fspath.IsWithin(b, a) }

func checkOverlap(f, other syncer.FolderConfig) error {
	if !pathsOverlap(f.Local, other.Local) && !pathsOverlap(f.Drive, other.Drive) {
		return nil
	}
	return cli.Hint(fault.New(addOp, fault.Conflict, "that overlaps %s, which is synced with %s",
		displayPath(other.Local),
		displayPath(other.Drive)), "choose other folders, or first: dfsctl sync remove %s", cli.ShellQuote(other.Local))
}

// checkFolders fails unless the user can work in both folders. One may be missing; the mode is the other's.
func checkFolders(f syncer.FolderConfig) (missing string, mode fs.FileMode, err error) {
	for _, dir := range []string{f.Local, f.Drive} {
		info, err := os.Stat(dir + "/")
		switch {
		case err == nil:
			mode = info.Mode().Perm() | 0o700
			err = unix.Access(dir, unix.R_OK|unix.W_OK|unix.X_OK)
		case errors.Is(err, fs.ErrNotExist) && missing == "":
			missing = dir
			dir = filepath.Dir(dir)
			err = unix.Access(dir, unix.W_OK|unix.X_OK)
		}
		if err != nil {
			return "", 0, errUnusableDir(dir, err)
		}
	}
	return missing, mode, cli.WithExitCode(folder.Check(peerconf.NearestExisting(f.Local)), cli.Refused)
}

func errUnusableDir(dir string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return cli.Hint(fault.New(addOp, fault.NotExist, "there is no folder %s", displayPath(dir)),
			"check the spelling, or: mkdir -p %s", cli.ShellQuote(dir))
	case errors.Is(err, unix.ENOTDIR):
		return cli.Hint(fault.New(addOp, fault.NotDir, "%s", displayPath(dir)), "give the folder that has the file")
	}
	return cli.Hint(fault.New(addOp, fault.Refused, "cannot work in %s (%v)", displayPath(dir), err),
		"choose a folder that you may change; to only read one offline: dfsctl pin add")
}
