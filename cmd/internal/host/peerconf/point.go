package peerconf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/mount"
	"dfs/net/fault"
)

// FreeMountPoint returns a mount point to advise: ~/dfs, or another one if that is in use, as by a clone of the source.
func FreeMountPoint(taken ...string) string {
	mounts, _ := mounttab.Mounts() // without the list, an empty drive looks free
	for _, m := range mounts {
		taken = append(taken, m.Point)
	}
	for _, name := range []string{"~/dfs", "~/drive", "~/dfs-drive", "~/dfs-drive-2"} {
		path, err := ExpandHome(name)
		if err != nil {
			break
		}
		path = ResolveMountPoint(path)
		if slices.ContainsFunc(taken, func(t string) bool { return t == path || mounttab.IsBelow(path, t) }) {
			continue
		}
		if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) || mount.CheckPoint(path) == nil {
			return name
		}
	}
	return "NEW-DIRECTORY"
}

// CheckMount refuses mount points that would hide the peer's data or the user's files, with fault.Conflict or NotEmpty.
// isMember says that a peer already lives in data. Both paths are absolute, and point is as Resolve returns it.
//
// If the peer has used point before, programs may have written files there while the drive was not mounted. CheckMount
// accepts such a directory, because the daemon covers the files, or advises to move them away. Both would be wrong for
// any other directory.
func CheckMount(data, point string, isMember bool) error {
	if _, letter := driveLetter(point); point == "" || letter {
		return nil
	}

	const op = "mount point"
	data = ResolveMountPoint(data)
	refuse := func(err error) error {
		return cli.Hint(err, "choose another --mount, such as %s", FreeMountPoint(data,
			point))
	}

	switch {
	case point == filepath.Dir(point):
		return refuse(fault.New(op, fault.Conflict, "%s is the root of the file system", point))
	case point == data:
		return refuse(fault.New(op, fault.Conflict, "%s is the data directory", point))
	case mounttab.IsBelow(point, data):
		return refuse(fault.New(op, fault.Conflict, "the drive would hide the data directory, %s", data))
	}

	notEmptyErr := mount.CheckPoint(point)
	if !errors.Is(notEmptyErr, fault.NotEmpty) {
		notEmptyErr = nil
	}
	usedBefore := isMember && wasMount(data, point)
	if usedBefore && notEmptyErr == nil {
		return nil
	}

	home, err := os.UserHomeDir()
	switch {
	case mounttab.IsBelow(data, point):
		return refuse(fault.New(op, fault.Conflict, "%s lies in the data directory", point))
	case err == nil && point == ResolveMountPoint(home):
		return refuse(fault.New(op, fault.Conflict, "%s is the home directory", point))
	case usedBefore, notEmptyErr == nil:
		return nil
	}
	return refuse(notEmptyErr)
}

// wasMount reports whether the last start of the peer in data mounted the drive at point. A start whose flags named no
// mount point had it from dfsd.toml.
func wasMount(data, point string) bool {
	last, err := RememberedFlags(data)
	return err == nil && last["no-mount"] != "true" &&
		(last["mount"] == "" || ResolveMountPoint(last["mount"]) == point)
}
