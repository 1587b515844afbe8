package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs/synced"
	"dfs/net/fault"
)

// DaemonClient has the answers that the mount cannot give.
type DaemonClient interface {
	// Era returns the synced.Era of the drive. It fails unless the peer runs, is mounted and is not cut off.
	Era(ctx context.Context) (string, error)
	// Writers is synced.Tree.Writers for absolute paths, and for the programs of all machines.
	Writers(ctx context.Context, paths []string) []error
	// Versions is synced.Tree.Versions for absolute paths.
	Versions(ctx context.Context, paths []string) []uint64
	// CloneSource is synced.Tree.CloneSource for absolute paths.
	CloneSource(ctx context.Context, path, draft string) synced.ContentID
	// SharedFolders is synced.Tree.SharedFolders.
	SharedFolders(ctx context.Context) ([]string, error)
}

type driveTree struct {
	*syscallDirTree
	daemon   DaemonClient
	dir, era string
}

type localTree struct{ *syscallDirTree }

var (
	_ synced.Tree = driveTree{}
	_ synced.Tree = localTree{}
)

// Drive returns the side of a folder on the mounted drive.
func Drive(dir string, d DaemonClient) synced.TreeOpener {
	return func(ctx context.Context) (synced.Tree, error) {
		era, err := d.Era(ctx)
		if errors.Is(err, fs.ErrNotExist) { // the daemon's socket is missing, not the folder
			err = fault.Advise(errors.New(err.Error()), "%s", fault.NextStep(err))
		}
		if err != nil {
			return nil, err
		}

		t, err := openTree(ctx, dir)
		if err != nil {
			return nil, err
		}

		var st unix.Statfs_t
		if err = unix.Fstatfs(t.rootFD, &st); err == nil && st.Type != unix.FUSE_SUPER_MAGIC {
			err = fault.Advise(fmt.Errorf("the drive is not mounted at %s", dir), "see dfsctl status")
		}
		if err != nil {
			t.Close()
			return nil, err
		}

		t.joinsGroup = true
		return driveTree{t, d, dir, era}, nil
	}
}

func (t driveTree) Era() string { return t.era }

func (t driveTree) Writers(paths []string) []error {
	return t.daemon.Writers(t.ctx, t.absolutePaths(paths))
}
func (t driveTree) Versions(paths []string) []uint64 {
	return t.daemon.Versions(t.ctx, t.absolutePaths(paths))
}
func (t driveTree) SharedFolders() ([]string, error) { return t.daemon.SharedFolders(t.ctx) }

func (t driveTree) CloneSource(path, draft string) synced.ContentID {
	return t.daemon.CloneSource(t.ctx, filepath.Join(t.dir, path), filepath.Join(t.dir, draft))
}

func (t driveTree) absolutePaths(paths []string) []string {
	absolute := make([]string, len(paths))
	for i, p := range paths {
		absolute[i] = filepath.Join(t.dir, p)
	}
	return absolute
}

// Local returns the side of a folder on a local disk.
func Local(dir string) synced.TreeOpener {
	return func(ctx context.Context) (synced.Tree, error) {
		t, err := openTree(ctx, dir)
		if err != nil {
			return nil, err
		}
		t.preallocBytes = 4 << 20
		return localTree{t}, nil
	}
}

func (localTree) Era() string                      { return "" }
func (localTree) Versions([]string) []uint64       { return nil }
func (localTree) SharedFolders() ([]string, error) { return nil, nil }

func (localTree) CloneSource(_, _ string) synced.ContentID { return synced.ContentID{} }

var errNotOwner = fault.Advise(errors.New("it belongs to another user, so its writers cannot be seen"),
	"make it yours with chown, or replace it by a copy")

// Writers takes a read lease on each file, which the kernel refuses if there is a writer. A program that opens the file
// at that moment waits for the close. Go ignores the SIGIO that this causes.
func (t localTree) Writers(paths []string) []error {
	errs := make([]error, len(paths))
	for i, p := range paths {
		errs[i] = t.withFD("lease", p, unix.O_RDONLY|unix.O_NONBLOCK, func(fd int) error {
			_, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
			if err == unix.EACCES {
				return errNotOwner
			}
			return err
		})
		if errors.Is(errs[i], unix.EAGAIN) {
			errs[i] = synced.ErrWriter
		}
	}
	return errs
}

// Check fails if the file system of a local folder lacks something on which syncing relies.
func Check(dir string) error {
	probe, err := os.MkdirTemp(dir, synced.StateDir+"-check")
	if err != nil {
		return err
	}
	defer os.RemoveAll(probe)

	t, err := Local(probe)(context.Background())
	if err != nil {
		return err
	}
	defer t.Close()

	unfit := func(why string) error {
		return fault.Advise(fmt.Errorf("the file system of %s %s", dir, why), "choose a folder on ext4, XFS or Btrfs")
	}
	for _, name := range []string{"a", "A"} {
		switch err := t.Create(name, synced.FileInfo{Kind: synced.File, Perm: 0o600}, "", strings.NewReader("")); {
		case errors.Is(err, fs.ErrExist):
			return unfit("does not tell upper from lower case")
		case errors.Is(err, unix.ENOSYS):
			return fault.Advise(errors.New("the system call openat2 is missing or blocked"), "use Linux 5.6 or later")
		case err != nil:
			return err
		}
	}

	if t.Rename("a", "A", synced.Exchange) != nil {
		return unfit("cannot exchange two files")
	}
	if err := t.Writers([]string{"a"})[0]; err != nil && err != synced.ErrWriter {
		return unfit("cannot tell whether a file is open")
	}
	return nil
}
