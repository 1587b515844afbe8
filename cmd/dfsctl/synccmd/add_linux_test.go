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
func newHome(t *testing.T) (home string, f syncer.FolderConfig) {
	home = resolveSymlinks(t.TempDir())
	f = syncer.FolderConfig{Local: home + "/docs", Drive: home + "/dfs/docs"}
	makeDirs(t, 0o700, home)
	makeDirs(t, 0o755, f.Local, home+"/dfs", f.Drive)
	if err := errors.Join(os.Symlink(f.Local, home+"/to-local"), os.Symlink(f.Drive, home+"/to-drive")); err != nil {
		t.Fatal(err)
	}
	return home, f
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
		for _, f := range []syncer.FolderConfig{
			{Local: "/home" + path, Drive: "/b"},
			{Local: "/b", Drive: "/dfs" + path},
		} {
			if err := checkOverlap(f, first); !errors.Is(err, want) {
				t.Errorf("%s with %s: %v, want %v", f.Local, f.Drive, err, want)
			}
		}
	}
}

func TestIgnoredPathResolvesTildeAndSymlinks(t *testing.T) {
	home, f := newHome(t)
	t.Setenv("HOME", home)
	for given, want := range map[string]string{
		"~/docs/secret":           f.Local + "/secret",
		home + "/to-local/secret": f.Local + "/secret",
		"~/to-drive/secret/":      f.Drive + "/secret",
	} {
		if got := patternsFor(f, []string{given}); !slices.Contains(got, want) {
			t.Errorf("%s is stored as %q, without %s", given, got, want)
		}
	}
}

// The private home guards only the local side, because other machines mount the drive elsewhere.
func TestFoldersPrivateOnlyLocallyAreReported(t *testing.T) {
	_, f := newHome(t)
	makeDirs(t, 0o755, f.Drive+"/open", f.Drive+"/family")
	makeDirs(t, 0o700, f.Drive+"/closed")
	for open, want := range map[bool][]string{false: {".", "open"}, true: {"open"}} {
		f.Open = open
		p := folderExposureCheck{f, filepath.Dir(f.Drive), []string{"family"}}
		var got []string
		for _, e := range p.exposedDirs([]string{"open", "family", "closed", "unsent"}) {
			got = append(got, e.Path)
		}
		if !slices.Equal(got, want) {
			t.Errorf("with Open = %v, %q are exposed, want %q", open, got, want)
		}
	}
}

func TestSharedFolderIsNeverMadePrivate(t *testing.T) {
	_, f := newHome(t)
	p := folderExposureCheck{f, filepath.Dir(f.Drive), []string{"a/family"}}
	for dir, want := range map[string]bool{
		"a/own":           true,
		".":               false,
		"a":               false,
		"a/family":        false,
		"a/family/photos": false,
	} {
		makeDirs(t, 0o755, filepath.Join(f.Drive, dir))
		if got := p.canMakePrivate(dir); got != want {
			t.Errorf("%s may be closed: %v", dir, got)
		}
	}
}
