package synccmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"dfs/cmd/internal/copying/syncer"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault"
)

// newHome returns a private home, with the open directories docs and dfs/docs, and a link to each.
func newHome(t *testing.T) (home string, folder syncer.FolderConfig) {
	home = resolveSymlinks(t.TempDir())
	folder = syncer.FolderConfig{Local: home + "/docs", Drive: home + "/dfs/docs"}
	makeDirs(t, 0o700, home)
	makeDirs(t, 0o755, folder.Local, home+"/dfs", folder.Drive)
	if err := errors.Join(os.Symlink(folder.Local, home+"/to-local"),
		os.Symlink(folder.Drive, home+"/to-drive")); err != nil {
		t.Fatal(err)
	}
	return home, folder
}

func makeDirs(t *testing.T, mode fs.FileMode, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if err := errors.Join(os.MkdirAll(dir, mode), os.Chmod(dir, mode)); err != nil {
			t.Fatal(err)
		}
	}
}

// A sync of the data directory would publish the peer's keys, and one of the mount would copy the drive into itself.
func TestLocalFolderMustNotOverlapMountOrDataDir(t *testing.T) {
	home, _ := newHome(t)
	t.Chdir(home)
	mounts := []mounttab.Mount{
		{Point: home + "/dfs", Data: home + "/var/peer"},
		{Point: home + "/mnt/second", Data: home + "/to-local/peer"},
	}

	for _, c := range []struct {
		local, drive string
		want         error
	}{
		{"new", "dfs/new", nil},
		{"dfs-notes", "to-drive/new", nil},
		{"", "dfs/docs", fault.Invalid},
		{"dfs/docs", "new", fault.Invalid},
		{"to-drive/new", "dfs/new", fault.Invalid},
		{"new", "unmounted", fault.NotExist},
		{"var", "dfs/docs", fault.Refused},
		{"var/peer/identity", "dfs/docs", fault.Refused},
		{"docs", "dfs/docs", fault.Refused},
		{"mnt", "dfs/docs", fault.Refused},
		{"state", "dfs/docs", fault.Refused},
	} {
		_, err := resolveFolder(c.local, c.drive, mounts, syncer.FolderStore{StateHome: home + "/state"})
		if !errors.Is(err, c.want) {
			t.Errorf("%q with %q: %v, want %v", c.local, c.drive, err, c.want)
		}
	}
}

func TestOverlappingSyncedFoldersAreRefused(t *testing.T) {
	first := syncer.FolderConfig{Local: "/home/a", Drive: "/dfs/a"}
	for path, want := range map[string]error{
		"/ab":  nil,
		"":     fault.Conflict,
		"/a":   fault.Conflict,
		"/a/b": fault.Conflict,
	} {
		for _, folder := range []syncer.FolderConfig{
			{Local: "/home" + path, Drive: "/b"},
			{Local: "/b", Drive: "/dfs" + path},
		} {
			if err := checkOverlap(folder, first); !errors.Is(err, want) {
				t.Errorf("%s with %s: %v, want %v", folder.Local, folder.Drive, err, want)
			}
		}
	}
}

func TestIgnoredPathResolvesTildeAndSymlinks(t *testing.T) {
	home, folder := newHome(t)
	t.Setenv("HOME", home)
	for given, want := range map[string]string{
		"~/docs/secret":           folder.Local + "/secret",
		home + "/to-local/secret": folder.Local + "/secret",
		"~/to-drive/secret/":      folder.Drive + "/secret",
	} {
		if got := patternsFor(folder, []string{given}); !slices.Contains(got, want) {
			t.Errorf("%s is stored as %q, without %s", given, got, want)
		}
	}
}

// The private home guards only the local side, because other machines mount the drive elsewhere.
func TestFoldersPrivateOnlyLocallyAreReported(t *testing.T) {
	_, folder := newHome(t)
	makeDirs(t, 0o755, folder.Drive+"/open", folder.Drive+"/family")
	makeDirs(t, 0o700, folder.Drive+"/closed")
	for open, want := range map[bool][]string{false: {".", "open"}, true: {"open"}} {
		folder.Open = open
		check := folderExposureCheck{folder, filepath.Dir(folder.Drive), []string{"family"}}
		var got []string
		for _, e := range check.exposedDirs([]string{"open", "family", "closed", "unsent"}) {
			got = append(got, e.Path)
		}
		if !slices.Equal(got, want) {
			t.Errorf("with Open = %v, %q are exposed, want %q", open, got, want)
		}
	}
}

func TestSharedFolderIsNeverMadePrivate(t *testing.T) {
	_, folder := newHome(t)
	check := folderExposureCheck{folder, filepath.Dir(folder.Drive), []string{"a/family"}}
	for dir, want := range map[string]bool{
		"a/own":           true,
		".":               false,
		"a":               false,
		"a/family":        false,
		"a/family/photos": false,
	} {
		makeDirs(t, 0o755, filepath.Join(folder.Drive, dir))
		if got := check.canMakePrivate(dir); got != want {
			t.Errorf("%s may be closed: %v", dir, got)
		}
	}
}
