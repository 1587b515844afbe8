//go:build linux

package fuse

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/net/testenv"
)

// scriptUser is the identity under which a step of a script runs.
type scriptUser struct {
	uid, gid int
	groups   []int
}

var scriptUsers = map[string]scriptUser{
	"root":  {0, 0, nil},
	"alice": {1001, 1001, nil},
	"bob":   {1002, 1002, []int{500}},
	"carol": {1003, 1003, nil},
}

// runAs runs fn on a thread of its own with exactly the identity of u, and with umask.
func (u scriptUser) runAs(umask int, fn func() string) (result string) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			result = "unshare: " + err.Error()
			return
		}
		unix.Umask(umask)

		groups := make([]uint32, len(u.groups)+1)
		for i, g := range u.groups {
			groups[i] = uint32(g)
		}

		for _, call := range [][4]uintptr{
			{unix.SYS_SETGROUPS, uintptr(len(u.groups)), uintptr(unsafe.Pointer(&groups[0]))},
			{unix.SYS_SETRESGID, uintptr(u.gid), uintptr(u.gid), uintptr(u.gid)},
			{unix.SYS_SETRESUID, uintptr(u.uid), uintptr(u.uid), uintptr(u.uid)},
		} {
			if _, _, errno := unix.RawSyscall(call[0], call[1], call[2], call[3]); errno != 0 {
				result = "change the user: " + errno.Error()
				return
			}
		}
		result = fn()
	}()
	<-done
	return result
}

// script is a list of steps in the form "user verb path arguments". The expected result follows an arrow; the default
// is "ok".
//
//	create write append cut f      open and close, with these flags; write writes three bytes
//	open mode                      opens to read and write, and creates a missing file
//	mkdir fifo mode, link target   create them; tmpfile mode returns the resulting mode
//	chmod mode, chown u g, truncate n, unlink, rmdir, rename new
//	stat                           returns the mode, owner and group
//	may rwx                        access(2)
//	set name value [new|old]       setxattr(2); get, list, remove; lset and lget do not follow links
//	setcap x                       gives a program a capability
//	acl|default list               sets an ACL, or without a list returns it: u::rwx,u:5:r--,g::---,m::rwx,o::---
//
// root umask 22 sets the umask of later steps.
type script string

// run runs the script below dir and fails the test at a step with another result.
func (s script) run(t *testing.T, dir string) {
	t.Helper()
	s.runWithHook(t, dir, func(string) {})
}

// runWithHook is run, but calls beforeStep with the user of each step.
func (s script) runWithHook(t *testing.T, dir string, beforeStep func(user string)) {
	t.Helper()
	umask := 0o022
	for line := range strings.Lines(string(s)) {
		line, _, _ = strings.Cut(strings.TrimSpace(line), "#")
		step, want, ok := strings.Cut(line, "->")
		want = strings.TrimSpace(want)
		if !ok {
			want = "ok"
		}
		words := strings.Fields(step)
		if len(words) == 0 {
			continue
		}

		if words[1] == "umask" {
			umask = parseOctal(words[2])
			continue
		}
		u, known := scriptUsers[words[0]]
		if !known || len(words) < 3 {
			t.Fatalf("invalid step: %q", line)
		}

		beforeStep(words[0])
		if got := u.runAs(umask, func() string { return runStep(dir, words[1], words[2], words[3:]) }); got != want {
			t.Errorf("%s: %s", line, got)
		}
	}
}

func parseOctal(s string) int {
	n, err := strconv.ParseInt(s, 8, 32)
	if err != nil {
		panic(err)
	}
	return int(n)
}

func parseInt(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		panic(err)
	}
	return n
}

// formatResult returns the result of a step: the name of an errno, or text.
func formatResult(text string, err error) string {
	if errno, ok := err.(syscall.Errno); ok {
		return unix.ErrnoName(errno)
	}
	if err != nil {
		return err.Error()
	}
	if text == "" {
		return "ok"
	}
	return text
}

// openAndWrite opens a file and writes data to it.
func openAndWrite(path string, flags int, mode uint32, data string) error {
	fd, err := unix.Open(path, flags, mode)
	if err != nil {
		return err
	}
	if data != "" {
		_, err = unix.Write(fd, []byte(data))
	}
	if closeErr := unix.Close(fd); err == nil {
		err = closeErr
	}
	return err
}

func runStep(dir, verb, name string, args []string) string {
	path := filepath.Join(dir, name)
	arg := func(i int) string { return slices.Concat(args, make([]string, i+1))[i] }
	switch verb {
	case "create":
		return formatResult("",
			openAndWrite(path, unix.O_CREAT|unix.O_EXCL|unix.O_WRONLY, uint32(parseOctal(arg(0))), ""))
	case "open":
		return formatResult("", openAndWrite(path, unix.O_CREAT|unix.O_RDWR, uint32(parseOctal(arg(0))), ""))
	case "tmpfile":
		fd, err := unix.Open(path, unix.O_TMPFILE|unix.O_WRONLY, uint32(parseOctal(arg(0))))
		if err != nil {
			return formatResult("", err)
		}
		defer unix.Close(fd)
		var st unix.Stat_t
		err = unix.Fstat(fd, &st)
		return formatResult(fmt.Sprintf("%o", st.Mode&0o7777), err)
	case "write":
		return formatResult("", openAndWrite(path, unix.O_WRONLY, 0, "abc"))
	case "append":
		return formatResult("", openAndWrite(path, unix.O_WRONLY|unix.O_APPEND, 0, "abc"))
	case "cut":
		return formatResult("", openAndWrite(path, unix.O_WRONLY|unix.O_TRUNC, 0, ""))
	case "read":
		return formatResult("", openAndWrite(path, unix.O_RDONLY, 0, ""))
	case "truncate":
		return formatResult("", unix.Truncate(path, int64(parseInt(arg(0)))))
	case "mkdir":
		return formatResult("", unix.Mkdir(path, uint32(parseOctal(arg(0)))))
	case "fifo":
		return formatResult("", unix.Mkfifo(path, uint32(parseOctal(arg(0)))))
	case "link":
		return formatResult("", unix.Symlink(arg(0), path))
	case "chmod":
		return formatResult("", unix.Chmod(path, uint32(parseOctal(arg(0)))))
	case "chown":
		return formatResult("", unix.Lchown(path, parseInt(arg(0)), parseInt(arg(1))))
	case "unlink":
		return formatResult("", unix.Unlink(path))
	case "rmdir":
		return formatResult("", unix.Rmdir(path))
	case "rename":
		return formatResult("", unix.Rename(path, filepath.Join(dir, arg(0))))
	case "stat":
		var st unix.Stat_t
		err := unix.Lstat(path, &st)
		return formatResult(fmt.Sprintf("%o %d %d", st.Mode&0o7777, st.Uid, st.Gid), err)
	case "may":
		mode := uint32(strings.Count(arg(0), "r")*unix.R_OK | strings.Count(arg(0), "w")*unix.W_OK |
			strings.Count(arg(0), "x")*unix.X_OK)
		return formatResult("", unix.Access(path, mode))
	}

	return runXattrStep(path, verb, arg)
}

func runXattrStep(path, verb string, arg func(int) string) string {
	value := make([]byte, 1<<17)
	flags := map[string]int{"": 0, "new": unix.XATTR_CREATE, "old": unix.XATTR_REPLACE}
	switch verb {
	case "setcap": // to bind low ports
		return formatResult("",
			unix.Setxattr(path, "security.capability", append([]byte{0, 0, 0, 2, 0, 4}, make([]byte, 14)...), 0))
	case "set":
		return formatResult("", unix.Setxattr(path, arg(0), []byte(arg(1)), flags[arg(2)]))
	case "lset":
		return formatResult("", unix.Lsetxattr(path, arg(0), []byte(arg(1)), flags[arg(2)]))
	case "get":
		n, err := unix.Getxattr(path, arg(0), value)
		return formatResult(strconv.Quote(string(value[:max(n, 0)])), err)
	case "lget":
		n, err := unix.Lgetxattr(path, arg(0), value)
		return formatResult(strconv.Quote(string(value[:max(n, 0)])), err)
	case "list":
		n, err := unix.Listxattr(path, value)
		names := strings.FieldsFunc(string(value[:max(n, 0)]), func(r rune) bool { return r == 0 })
		slices.Sort(names)
		return formatResult(strings.Join(append(names, "."), " "), err)
	case "remove":
		return formatResult("", unix.Removexattr(path, arg(0)))
	case "acl", "default":
		name := map[string]string{"acl": "system.posix_acl_access", "default": "system.posix_acl_default"}[verb]
		if arg(0) == "none" {
			return formatResult("", unix.Removexattr(path, name))
		}
		if arg(0) != "" {
			return formatResult("", unix.Setxattr(path, name, parseACL(arg(0)).Append(nil), 0))
		}

		n, err := unix.Getxattr(path, name, value)
		if err != nil {
			return formatResult("", err)
		}
		list, err := acl.Parse(value[:n])
		return formatResult(formatACL(list), err)
	}

	return "no such step"
}

var aclTags = map[string][2]acl.Tag{
	"u": {acl.UserObj, acl.User},
	"g": {acl.GroupObj, acl.Group},
	"m": {acl.Mask, acl.Mask},
	"o": {acl.Other, acl.Other},
}

// parseACL reads a list such as u::rwx,u:5:r--,g::---,m::rwx,o::---.
func parseACL(text string) (a acl.ACL) {
	for part := range strings.SplitSeq(text, ",") {
		fields := strings.Split(part, ":")
		e := acl.Entry{Tag: aclTags[fields[0]][0], ID: acl.NoID}
		if fields[1] != "" {
			e.Tag = aclTags[fields[0]][1]
			e.ID = uint32(parseInt(fields[1]))
		}
		for i, c := range fields[2] {
			if c != '-' {
				e.Perm |= 4 >> i
			}
		}
		a = append(a, e)
	}
	return a
}

func formatACL(a acl.ACL) string {
	var parts []string
	for _, e := range a {
		for letter, tags := range aclTags {
			if e.Tag != tags[0] && e.Tag != tags[1] {
				continue
			}
			id := ""
			perm := []byte("rwx")
			if e.ID != acl.NoID {
				id = fmt.Sprint(e.ID)
			}
			for i := range perm {
				if e.Perm&(4>>i) == 0 {
					perm[i] = '-'
				}
			}
			parts = append(parts, letter+":"+id+":"+string(perm))
		}
	}
	return strings.Join(parts, ",")
}

// runOnMountAndHost runs a script on a mount. To check the script itself, it also runs it on the file system of the
// temporary directory, if that supports extended attributes and ACLs.
func (s script) runOnMountAndHost(t *testing.T) {
	t.Helper()
	testenv.Need(t, testenv.OtherUsers, testenv.Mounts) // runAs needs unshare, which Docker allows only with mounts
	t.Run("mount", func(t *testing.T) {
		srv, _ := mountDrive(t, Options{AllowOther: true})
		makeReachable(t, srv.Point())
		s.run(t, srv.Point())
	})

	// The same holds for users on a machine whose root has no rights. Here root keeps them, to prepare the files.
	t.Run("squash", func(t *testing.T) {
		var squash atomic.Bool
		srv, _ := mountDrive(t, Options{AllowOther: true, Squash: squash.Load})
		makeReachable(t, srv.Point())
		s.runWithHook(t, srv.Point(), func(user string) { squash.Store(user != "root") })
	})

	t.Run("judge", func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "judge")
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		makeReachable(t, dir)
		if err := unix.Setxattr(dir, "system.posix_acl_access",
			parseACL("u::rwx,g::r-x,o::r-x").Append(nil), 0); err != nil {
			t.Skipf("%s has no ACLs: %v", dir, err)
		}
		s.run(t, dir)
	})
}

// makeReachable lets every user through to path, which lies in a temporary directory of this test.
func makeReachable(t *testing.T, path string) {
	t.Helper()
	for dir := filepath.Dir(path); len(dir) > len(os.TempDir()); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
}
