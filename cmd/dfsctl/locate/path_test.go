package locate

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/cmd/internal/host/mounttab"
)

// A symlink from outside stands for its target only where a shell would enter it, or if the target is the whole drive.
func TestMountOfResolvesSymlinksIntoDrive(t *testing.T) {
	home, err := filepath.EvalSymlinks(t.TempDir())
	point := filepath.Join(home, "mnt")
	if err = errors.Join(err, os.MkdirAll(point+"/a", 0o755), os.Symlink(point, home+"/drive"),
		os.Symlink(point+"/a", home+"/part")); err != nil {
		t.Skip(err)
	}

	t.Chdir(home + "/part")
	for path, want := range map[string]string{
		".":             "/a",
		"new/dir/f":     "/a/new/dir/f",
		home + "/drive": "/",
		home + "/part/": "/a",
		home + "/part":  "",
	} {
		_, drivePath, ok := MountOf([]mounttab.Mount{{Point: point}}, path)
		if ok != (want != "") || (ok && drivePath != want) {
			t.Errorf("%s is %q, %v; want %q", path, drivePath, ok, want)
		}
	}
}
