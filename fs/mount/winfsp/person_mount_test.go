//go:build linux && cgo && fuse3

package winfsp

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/mount/fuse"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// mountLinuxDrive mounts a new drive as a Linux peer does.
func mountLinuxDrive(t *testing.T) (string, *fstest.Drive) {
	point := t.TempDir()
	d := fstest.NewDrive(t, vfs.Options{})
	s, err := fuse.Mount(context.Background(), point, d.FS, fuse.Options{AllowOther: true})
	if err != nil {
		t.Fatal(err)
	}

	runResults := make(chan error, 2)
	go func() { runResults <- d.FS.Run(t.Context()) }()
	go func() { runResults <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		for range 2 {
			if err := <-runResults; err != nil {
				t.Error(err)
			}
		}
	})
	return point, d
}

// runInThread runs action in a thread that works in dir, as Ann or as root. The thread ends with it.
func runInThread(dir string, asAnn bool, action func()) error {
	prepareThread := func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return err
		}
		unix.Umask(0o022)
		if err := unix.Chdir(dir); err != nil || !asAnn {
			return err
		}

		groups := annIdentity.Groups
		_, _, errno := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(&groups[0])), 0)
		for _, call := range []uintptr{unix.SYS_SETRESGID, unix.SYS_SETRESUID} {
			if errno == 0 {
				_, _, errno = unix.RawSyscall(call, ann, ann, ann)
			}
		}
		if errno != 0 {
			return errno
		}
		return nil
	}

	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the main thread never ends
			defer runtime.UnlockOSThread()
			result <- runInThread(dir, asAnn, action)
			return
		}
		err := prepareThread()
		if err == nil {
			action()
			err = unix.Chdir("/")
		}
		result <- err
	}()
	return <-result
}

// tryAllCalls makes each kind of call in a directory of collectPermissionResults.
func tryAllCalls(dir string, recordResult func(call string, result any)) {
	open := func(path string, flags int) error {
		fd, err := unix.Open(path, flags, 0o666)
		if err != nil {
			return err
		}
		return unix.Close(fd)
	}

	var st unix.Stat_t
	recordResult("stat", unix.Stat(dir+"/file", &st))
	recordResult("stat a missing name", unix.Stat(dir+"/none", &st))
	recordResult("list", open(dir, unix.O_DIRECTORY))
	for _, flags := range []int{unix.O_RDONLY, unix.O_WRONLY, unix.O_RDWR, unix.O_TRUNC} {
		recordResult(fmt.Sprintf("open %#o", flags), open(dir+"/file", flags))
	}
	recordResult("truncate", unix.Truncate(dir+"/file", 1))
	recordResult("touch", unix.Utimes(dir+"/file", nil))
	recordResult("create", open(dir+"/new", unix.O_CREAT|unix.O_WRONLY))
	recordResult("mkdir", unix.Mkdir(dir+"/newdir", 0o777))
	recordResult("symlink", unix.Symlink("file", dir+"/link"))
	recordResult("mkfifo", unix.Mkfifo(dir+"/fifo", 0o666))
	recordResult("mknod", unix.Mknod(dir+"/device", unix.S_IFCHR|0o666, 0x103))
	recordResult("rename", unix.Rename(dir+"/a", dir+"/renamed"))
	recordResult("replace", unix.Rename("own/"+dir, dir+"/b"))
	recordResult("unlink", unix.Unlink(dir+"/c"))
	recordResult("move a directory", unix.Rename(dir+"/sub", "own/sub"+dir))
	recordResult("rmdir", unix.Rmdir(dir+"/empty"))
}

// collectPermissionResults fills a drive with directories and files of many rights. It returns the result of each
// call on its mount, and the rights of all files afterwards.
func collectPermissionResults(t *testing.T, point string, d *fstest.Drive, asAnn bool) (results []string) {
	rights := []acl.FilePerms{
		ownedBy(bob, bob, 0o777), ownedBy(bob, bob, 0o1777), ownedBy(ann, ann, 0o1700), ownedBy(ann, family, 0o577),
		ownedBy(bob, bob, 0o700), ownedBy(0, 0, 0o755), ownedBy(bob, bob, 0o733), ownedBy(bob, bob, 0o766),
		ownedBy(bob, family, 0o2770), ownedBy(bob, family, 0o707), ownedBy(bob, guests, 0o771),
		withNamedACLEntry(ownedBy(bob, bob, 0o770), acl.User, ann, 7),
		withNamedACLEntry(ownedBy(bob, bob, 0o750), acl.User, ann, 7),
		withNamedACLEntry(ownedBy(bob, bob, 0o777), acl.User, ann, 0),
		withNamedACLEntry(ownedBy(bob, bob, 0o705), acl.User, ann, 7),
		withNamedACLEntry(ownedBy(bob, bob, 0o770), acl.Group, family, 7),
		withNamedACLEntry(ownedBy(bob, family, 0o770), acl.Group, guests, 7),
	}

	var pairs [][2]acl.FilePerms // a directory, and its entries
	for _, r := range rights {
		pairs = append(pairs, [2]acl.FilePerms{r, rights[0]}, [2]acl.FilePerms{rights[0], r},
			[2]acl.FilePerms{rights[1], r})
	}

	f := pathFixture{newPathFS(context.Background(), d.FS, false), t}
	f.createRemotely("/own", meta.Dir, ownedBy(ann, ann, 0o700))
	for i, pair := range pairs {
		dir := fmt.Sprint("/", i)
		f.createRemotely(dir, meta.Dir, pair[0])
		f.createRemotely("/own"+dir, meta.File, ownedBy(ann, ann, 0o600))
		for _, name := range []string{"/file", "/a", "/b", "/c"} {
			f.createRemotely(dir+name, meta.File, pair[1])
		}
		f.createRemotely(dir+"/sub", meta.Dir, pair[1])
		f.createRemotely(dir+"/empty", meta.Dir, pair[1])
		if list := pair[0].List; list != nil {
			f.setACL(dir, meta.DefaultACL, list)
		}

		recordResult := func(call string, result any) {
			results = append(results, fmt.Sprintf("%s %o in %o: %s: %v", dir, pair[1].Mode, pair[0].Mode, call, result))
		}
		f.must("become the user", runInThread(point, asAnn, func() { tryAllCalls(dir[1:], recordResult) }))

		finalRights := map[string]acl.FilePerms{}
		for _, name := range f.listNames(dir) {
			finalRights[name] = f.rights(dir + "/" + name)
		}
		recordResult("afterwards", finalRights)
	}
	return results
}

// Root uses the adapter, so the kernel refuses nothing there.
func TestLibfusePersonPermissionsMatchLinux(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	s, d := mountDrive(t, Options{Windows: true, Person: annIdentity})
	got := collectPermissionResults(t, s.Point(), d, false)

	point, d := mountLinuxDrive(t)
	for i, want := range collectPermissionResults(t, point, d, true) {
		if got[i] != want {
			t.Errorf("the answers differ:\nadapter %s\nLinux   %s", got[i], want)
		}
	}
	t.Logf("compared %d answers", len(got))
}
