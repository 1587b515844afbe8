//go:build linux

package fuse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// renameRig is a mount whose kernel caches all replies, and gets no notifies about the changes of a second mount.
type renameRig struct {
	*Server
	t           *testing.T
	seesCalls   bool
	remote      fstest.Tree
	afterChange atomic.Pointer[func()]                       // runs once, when a change is done but not answered
	onRead      atomic.Pointer[func(coherence.CachedObject)] // runs before the mount reads an object
}

// hookedCoherence calls the hooks of a renameRig.
type hookedCoherence struct {
	cachingCoherence
	rig *renameRig
}

func (c hookedCoherence) Read(
	ctx context.Context, o coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	if hook := c.rig.onRead.Load(); hook != nil {
		(*hook)(o)
	}
	return c.cachingCoherence.Read(ctx, o, fn)
}

func (c hookedCoherence) Hold(exclusive bool, dirs ...meta.Ino) (release func()) {
	unhold := c.cachingCoherence.Hold(exclusive, dirs...)
	return func() {
		unhold()
		if !exclusive {
			return
		}
		if hook := c.rig.afterChange.Swap(nil); hook != nil {
			(*hook)()
		}
	}
}

// withRenameRigs runs a test twice: with a daemon that sees the system calls of programs, and with one that does not.
func withRenameRigs(t *testing.T, test func(*renameRig)) {
	t.Run("visible calls", func(t *testing.T) { test(newRenameRig(t, true)) })
	t.Run("hidden calls", func(t *testing.T) {
		systemCallOf = func(uint32) systemCall { return unknownCall }
		t.Cleanup(func() { systemCallOf = readSystemCall })
		test(newRenameRig(t, false))
	})
}

func newRenameRig(t *testing.T, seesCalls bool) *renameRig {
	runtime.LockOSThread() // for good: the daemon tells threads apart, and tests change their working directory
	r := &renameRig{t: t, seesCalls: seesCalls}
	s, d := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
		hooked := hookedCoherence{cachingCoherence{coherencetest.SingleMount{Store: d.Meta}}, r}
		d.FS = d.NewPlainFSOn(d.Meta, d.Blocks, hooked, vfs.Options{})
	})
	r.Server = s
	r.remote = fstest.Paths(d.NewPlainFS(vfs.Options{}))

	t.Cleanup(func() {
		if failed := s.RequestStats().Failed; failed != (mount.Stats{}).Failed {
			t.Errorf("the mount has counted the failures %v, want none", failed)
		}
	})
	return r
}

func (r *renameRig) must(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *renameRig) path(name string) string { return path.Join(r.Point(), name) }

// rename calls rename(2). os.Rename would look at the target first.
func (r *renameRig) rename(from, to string) error { return unix.Rename(r.path(from), r.path(to)) }

// create creates a name through the mount, so that the kernel caches it.
func (r *renameRig) create(kind meta.InodeType, name string) {
	r.t.Helper()
	switch kind {
	case meta.Dir:
		r.must(os.Mkdir(r.path(name), 0o755))
	case meta.Symlink:
		r.must(os.Symlink(".", r.path(name)))
	default:
		r.must(unix.Mknod(r.path(name), unix.S_IFREG|0o644, 0))
	}
}

func (r *renameRig) remoteIno(name string) meta.Ino {
	st, err := r.remote.Stat(name)
	if err != nil {
		r.t.Error(err)
	}
	return meta.Ino(st.Ino)
}

func (r *renameRig) localIno(name string) meta.Ino {
	r.t.Helper()
	var st unix.Stat_t
	r.must(unix.Lstat(r.path(name), &st))
	return meta.Ino(st.Ino)
}

// renameRemotely renames on the second mount, and reports that as the driver does.
func (r *renameRig) renameRemotely(from, to string) {
	nameOf := func(name string) meta.NameInDir {
		dir, base := path.Split(name)
		if dir == "" {
			return meta.NameInDir{Dir: meta.Root, Name: base}
		}
		return meta.NameInDir{Dir: r.remoteIno(path.Clean(dir)), Name: base}
	}
	event := meta.FileChangeEvent{Kind: meta.EventRename, Ino: r.remoteIno(from), From: nameOf(from), To: nameOf(to)}
	if err := r.remote.Rename(from, to); err != nil {
		r.t.Error(err)
	}
	r.NoteRenamed(event)
}

func forEachInodeType(t *testing.T, test func(*renameRig, meta.InodeType)) {
	for name, kind := range map[string]meta.InodeType{"file": meta.File, "dir": meta.Dir, "symlink": meta.Symlink} {
		t.Run(name, func(t *testing.T) { withRenameRigs(t, func(r *renameRig) { test(r, kind) }) })
	}
}

// Two mounts rename one file to the same name, and the other mount is first. Our kernel still knows the old name and
// finds the same file under the new one. Two names of one file are left alone, so without help it would report a
// successful rename. One thread loses all these races, one after the other.
func TestRenameAlreadyDoneByAnotherMountFails(t *testing.T) {
	forEachInodeType(t, func(r *renameRig, kind meta.InodeType) {
		r.create(meta.Dir, "other")
		r.create(kind, "replaced")
		r.create(kind, "other/replaced")

		for i, taken := range []string{"taken", "other/taken", "replaced", "other/replaced"} {
			job := fmt.Sprint("job", i)
			r.create(kind, job)
			r.renameRemotely(job, taken)

			if err := r.rename(job, taken); err != unix.ENOENT {
				r.t.Errorf("second rename to %s: got %v, want ENOENT", taken, err)
			}
			if got, want := r.localIno(taken), r.remoteIno(taken); got != want {
				r.t.Errorf("%s is inode %d, want %d", taken, got, want)
			}
		}
	})
}

// The local rename has found the directory before two remote renames, of which only the second is settled.
func TestRenameLosesUntilAllRemoteRenamesAreSettled(t *testing.T) {
	withRenameRigs(t, func(r *renameRig) {
		r.create(meta.Dir, "job")
		r.renameRemotely("job", "between")
		r.renameRemotely("between", "taken")
		r.NoteRenameSettled(r.remoteIno("taken"))

		if err := r.rename("job", "taken"); err != unix.ENOENT {
			r.t.Errorf("got %v, want ENOENT", err)
		}
	})
}

// A rename is repeated because its old name is new, and loses a race during that second attempt.
func TestRepeatedRenameCanLoseARace(t *testing.T) {
	forEachInodeType(t, func(r *renameRig, kind meta.InodeType) {
		r.create(kind, "held")
		holder, err := unix.Open(r.path("held"), unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		r.must(err)
		defer unix.Close(holder)
		r.renameRemotely("held", "free")
		hook := func(o coherence.CachedObject) {
			if o == coherence.Entry(meta.Root, "held") {
				r.onRead.Store(nil)
				r.renameRemotely("free", "held")
			}
		}
		r.onRead.Store(&hook)

		if err := r.rename("free", "held"); err != unix.ENOENT {
			r.t.Errorf("got %v, want ENOENT", err)
		}
	})
}

// A file that others have renamed can be renamed again at once, repeatedly. It keeps its inode number.
func TestRenameAfterRemoteRenameKeepsInode(t *testing.T) {
	forEachInodeType(t, func(r *renameRig, kind meta.InodeType) {
		r.create(kind, "0")
		ino := r.localIno("0")
		r.renameRemotely("0", "1")

		r.must(r.rename("1", "2"), r.rename("2", "3"), r.rename("3", "1"))

		if got := r.localIno("1"); got != ino {
			r.t.Errorf("got inode %d, want %d", got, ino)
		}
	})
}

// The second attempt of this rename looks up the refused name right after its source.
func TestRenameReplacesARemotelyRenamedTarget(t *testing.T) {
	forEachInodeType(t, func(r *renameRig, kind meta.InodeType) {
		r.create(kind, "source")
		r.create(kind, "old")
		r.renameRemotely("old", "target")

		r.must(r.rename("source", "target"))
	})
}

// A rename between two names of one file does nothing, even if others have just created one of the names.
func TestRenameBetweenLinksDoesNothing(t *testing.T) {
	withRenameRigs(t, func(r *renameRig) {
		r.create(meta.File, "a")
		r.must(r.remote.Link("a", "b"))
		r.renameRemotely("b", "c")

		r.must(r.rename("a", "c"))

		if a, c := r.localIno("a"), r.localIno("c"); a != c {
			r.t.Errorf("got the inodes %d and %d, want one", a, c)
		}
	})
}

// The kernel repeats a call only once, however many parts of its path others have renamed.
func TestCallsFindFullyRenamedPath(t *testing.T) {
	for name, call := range map[string]func(path string) error{
		"stat":   func(path string) error { return unix.Stat(path, new(unix.Stat_t)) },
		"open":   func(path string) error { return os.WriteFile(path, nil, 0o644) },
		"rename": func(path string) error { return unix.Rename(path, path+"2") },
		"mkdir":  func(path string) error { return unix.Mkdir(path+"2", 0o755) },
	} {
		t.Run(name, func(t *testing.T) {
			withRenameRigs(t, func(r *renameRig) {
				r.create(meta.Dir, "a")
				r.create(meta.Dir, "a/b")
				r.create(meta.Symlink, "a/b/link")
				r.create(meta.File, "a/b/f")
				r.renameRemotely("a/b/f", "a/b/g")
				r.renameRemotely("a/b/link", "a/b/here")
				r.renameRemotely("a/b", "a/c")
				r.renameRemotely("a", "d")

				r.must(call(r.path("d/c/here/g")))
			})
		})
	}
}

// mkdir passes an ESTALE on to the program, so it shows which look-ups get one.
func TestOnlyFirstLookupOfNewNameIsRefused(t *testing.T) {
	withRenameRigs(t, func(r *renameRig) {
		wantExists := func(name string) {
			r.t.Helper()
			if err := unix.Mkdir(r.path(name), 0o755); err != unix.EEXIST {
				r.t.Errorf("mkdir %s: got %v, want EEXIST", name, err)
			}
		}

		r.must(r.remote.Mkdir("a"))
		r.renameRemotely("a", "unknown")
		wantExists("unknown")
		wantExists("unknown")

		r.create(meta.Dir, "b")
		r.renameRemotely("b", "second")
		if err := unix.Mkdir(r.path("second"), 0o755); r.seesCalls && err != unix.EEXIST {
			r.t.Errorf("a call that the daemon can see: got %v, want EEXIST", err)
		}
		wantExists("second")

		r.create(meta.Dir, "c")
		r.must(r.remote.Rename("c", "unreported"))
		r.NoteRenamed(meta.FileChangeEvent{})
		wantExists("unreported")
	})
}

// After ESTALE the kernel drops a name that it has cached, and getcwd fails there.
func TestWorkingDirectorySurvivesLookupsOfItsNewName(t *testing.T) {
	for name, learnNewName := range map[string]func(r *renameRig){
		"look-up": func(r *renameRig) { r.localIno("new") },
		"listing": func(r *renameRig) {
			_, err := os.ReadDir(r.Point())
			r.must(err)
		},
		"own rename": func(r *renameRig) {
			r.renameRemotely("new", "newer")
			r.must(r.rename("newer", "new"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRenameRigs(t, func(r *renameRig) {
				r.create(meta.Dir, "old")
				r.create(meta.File, "old/file")
				r.must(unix.Unshare(unix.CLONE_FS), unix.Chdir(r.path("old")))
				defer unix.Chdir("/")
				r.renameRemotely("old", "new")
				learnNewName(r)

				r.create(meta.Dir, "another")
				cwdLink := fmt.Sprintf("/proc/self/task/%d/cwd", unix.Gettid())
				hook := func(coherence.CachedObject) { // the next look-up would restore a dropped name
					if got, err := os.Readlink(cwdLink); got != r.path("new") {
						r.t.Errorf("working directory: got %q, %v, want %q", got, err, r.path("new"))
					}
				}
				r.onRead.Store(&hook)
				defer r.onRead.Store(nil)

				// The kernel checks a cached name that is the target of a rename, here that of another thread.
				result := make(chan error)
				go func() { result <- r.rename("another", "new") }()
				if err := <-result; err != unix.ENOTEMPTY {
					r.t.Errorf("rename: got %v, want ENOTEMPTY", err)
				}

				if got, err := unix.Getwd(); got != r.path("new") {
					r.t.Errorf("getcwd: got %q, %v, want %q", got, err, r.path("new"))
				}
			})
		})
	}
}

// The first look-up of a new name checks a cached name if the directory has had that name before.
func TestInnerMountSurvivesRenameAwayAndBack(t *testing.T) {
	withRenameRigs(t, func(r *renameRig) {
		testenv.Need(r.t, testenv.Mounts)
		r.create(meta.Dir, "dir")
		r.create(meta.Dir, "dir/in")
		r.create(meta.Dir, "another")
		r.must(unix.Mount("tmpfs", r.path("dir/in"), "tmpfs", 0, ""))
		defer unix.Unmount(r.path("dir/in"), unix.MNT_DETACH)
		r.create(meta.Dir, "dir/in/mark")
		r.renameRemotely("dir", "away")
		r.renameRemotely("away", "dir")

		if err := r.rename("another", "dir"); err != unix.ENOTEMPTY {
			r.t.Errorf("rename: got %v, want ENOTEMPTY", err)
		}

		if _, err := os.Stat(r.path("dir/in/mark")); err != nil {
			r.t.Errorf("the inner mount is gone: %v", err)
		}
	})
}

// A look-up that overtakes the reply to an unlink gives the kernel the new link count, which it then lowers again.
func TestLinkSucceedsAfterALookupHasOvertakenAnUnlink(t *testing.T) {
	r := newRenameRig(t, true)
	r.create(meta.File, "job")
	r.must(os.Link(r.path("job"), r.path("lock")))
	r.create(meta.Dir, "other")
	lookUpJob := func() {
		// The kernel checks a cached name that is to be created, and other/job is not in the locked directory.
		if err := unix.Mkdir(r.path("other/job"), 0o755); err != unix.EEXIST {
			t.Errorf("mkdir: got %v, want EEXIST", err)
		}
	}
	r.must(r.rename("job", "other/job"))
	r.afterChange.Store(&lookUpJob)

	r.must(unix.Unlink(r.path("lock")))

	r.must(os.Link(r.path("other/job"), r.path("lock")))
	var st unix.Stat_t
	if err := unix.Stat(r.path("lock"), &st); err != nil || st.Nlink != 2 {
		t.Errorf("got %d links, %v, want 2", st.Nlink, err)
	}
}
