//go:build linux

package fuse

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// TestXattrFaultKindsMapToErrnos checks the failures with another error number for extended attributes.
func TestXattrFaultKindsMapToErrnos(t *testing.T) {
	for k := fault.Other; k <= fault.Damaged; k++ {
		want := toStatus(fault.New("x", k, ""))
		switch k {
		case fault.NotExist:
			want = fuse.Status(unix.ENODATA)
		case fault.TooBig:
			want = fuse.Status(unix.E2BIG)
		case fault.NameTooLong:
			want = fuse.Status(unix.ERANGE)
		}
		if got := xattrStatus(fault.New("x", k, "")); got != want {
			t.Errorf("%v is %v, want %v", k, got, want)
		}
	}
	if xattrStatus(nil) != fuse.Status(0) {
		t.Error("no error")
	}
}

// TestXattrSizeLimitsAreEnforced checks the limits of names and values, and the errors for buffers that are too small.
func TestXattrSizeLimitsAreEnforced(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	path := filepath.Join(s.Point(), "f")
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}

	expectErr := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}

	maxValue := bytes.Repeat([]byte("x"), meta.XattrValueMax)
	expectErr("a value of 64 KiB", unix.Setxattr(path, "user.big", maxValue, 0), nil)
	expectErr("a larger value", unix.Setxattr(path, "user.bigger", append(maxValue, 1), 0), unix.E2BIG)
	expectErr("a name of 255 bytes", unix.Setxattr(path, "user."+strings.Repeat("n", 250), nil, 0), nil)
	expectErr("a longer name", unix.Setxattr(path, "user."+strings.Repeat("n", 251), nil, 0), unix.ERANGE)
	expectErr("no name", unix.Setxattr(path, "", nil, 0), unix.ERANGE)

	buf := make([]byte, meta.XattrValueMax)
	if n, err := unix.Getxattr(path, "user.big", buf); n != len(maxValue) || !bytes.Equal(buf, maxValue) {
		t.Errorf("read back: %d, %v", n, err)
	}
	if n, err := unix.Getxattr(path, "user.big", nil); n != len(maxValue) || err != nil {
		t.Errorf("size of the value: %d, %v", n, err)
	}
	_, err := unix.Getxattr(path, "user.big", buf[:100])
	expectErr("a buffer too small", err, unix.ERANGE)

	if n, err := unix.Listxattr(path, nil); n != 256+9 || err != nil {
		t.Errorf("size of the list: %d, %v", n, err)
	}
	_, err = unix.Listxattr(path, buf[:10])
	expectErr("a list too small", err, unix.ERANGE)
	if n, err := unix.Getxattr(path, "user."+strings.Repeat("n", 250), nil); n != 0 || err != nil {
		t.Errorf("an empty value: %d, %v", n, err)
	}

	fullErr := error(nil)
	for i := 0; fullErr == nil; i++ {
		fullErr = unix.Setxattr(path, fmt.Sprintf("user.%d", i), maxValue, 0)
	}
	expectErr("more attributes than fit", fullErr, unix.ENOSPC)
}

// A directory's layout is an attribute. It is read and set in the syntax of dfsctl, and not listed.
func TestLayoutXattrReadsAndSetsDirectoryLayout(t *testing.T) {
	s, d := mountDrive(t, Options{})
	dir := filepath.Join(s.Point(), "d")
	if err := errors.Join(os.Mkdir(dir, 0o777), os.Chmod(dir, 0o777), os.WriteFile(dir+"/f", nil, 0o644)); err != nil {
		t.Fatal(err)
	}

	readLayout := func() string {
		buf := make([]byte, 200)
		n, err := unix.Getxattr(dir, "user.dfs.layout", buf)
		if err != nil {
			t.Fatal(err)
		}
		return string(buf[:n])
	}

	if got := readLayout(); got != "copies=auto,policy=balanced,unit=4M" {
		t.Errorf("by default: %q", got)
	}
	if err := unix.Setxattr(dir, "user.dfs.layout", []byte("copies=3,unit=64K\n"), 0); err != nil {
		t.Fatal(err)
	}
	if got := readLayout(); got != "copies=3,policy=balanced,unit=64K" {
		t.Errorf("after it was set: %q", got)
	}

	st, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	attr, err := d.FS.Getattr(context.Background(), meta.Ino(st.Sys().(*syscall.Stat_t).Ino))
	if err != nil || attr.Inode.Layout.Copies != 3 {
		t.Errorf("%+v, %v", attr.Inode.Layout, err)
	}
	if n, err := unix.Listxattr(dir, nil); n != 0 || err != nil {
		t.Errorf("the layout is listed: %d, %v", n, err)
	}

	if err := unix.Setxattr(dir, "user.dfs.layout", []byte("ec=4+2"), 0); err != nil {
		t.Fatal(err)
	}
	if got := readLayout(); got != "ec=4+2,policy=balanced,unit=64K" {
		t.Errorf("after erasure coding was set: %q", got)
	}

	for name, c := range map[string]struct {
		err  error
		want error
	}{
		"nonsense":        {unix.Setxattr(dir, "user.dfs.layout", []byte("copies=many"), 0), unix.EINVAL},
		"of a file":       {unix.Setxattr(dir+"/f", "user.dfs.layout", []byte("copies=2"), 0), unix.ENOTDIR},
		"a reserved name": {unix.Setxattr(dir, "user.dfs.other", []byte("1"), 0), unix.EPERM},
		"removing it":     {unix.Removexattr(dir, "user.dfs.layout"), unix.EPERM},
	} {
		if !errors.Is(c.err, c.want) {
			t.Errorf("%s: %v, want %v", name, c.err, c.want)
		}
	}

	testenv.Need(t, testenv.OtherUsers)
	makeReachable(t, s.Point())
	script("alice set d user.dfs.layout copies=1 -> EPERM").run(t, s.Point())
}

// The kernel caches an ACL until a notify about the inode's attributes.
func TestInvalInodeDropsCachedACL(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	s, remoteFS := mountCached(t, Options{AllowOther: true})
	makeReachable(t, s.Point())
	ino := writeFile(t, remoteFS, "f", "x")

	setRemoteACL := func(text string) {
		t.Helper()
		op := meta.SetXattr{Name: meta.AccessACL, Value: parseACL(text).Append(nil)}
		if err := remoteFS.Setxattr(context.Background(), vfs.Caller{}, ino, op); err != nil {
			t.Fatal(err)
		}
	}

	setRemoteACL("u::rw-,u:1002:rw-,g::---,m::rw-,o::---")
	script(`
		bob may f rw
		carol may f r -> EACCES
	`).run(t, s.Point())

	setRemoteACL("u::rw-,u:1003:rw-,g::---,m::rw-,o::---") // the same mode: only the ACL differs
	script("bob may f rw").run(t, s.Point())               // the kernel caches it

	if err := s.InvalInode(ino, -1, 0); err != nil {
		t.Fatal(err)
	}
	script(`
		bob may f r -> EACCES
		carol may f rw
		root acl f  -> u::rw-,u:1003:rw-,g::---,m::rw-,o::---
	`).run(t, s.Point())
}

// requestCounter counts requests by name. It reads the log of a mount that logs every request.
type requestCounter struct {
	mu     sync.Mutex
	counts map[string]int
}

var requestLogPattern = regexp.MustCompile(`rx \d+: ([A-Z_]+) `)

func (c *requestCounter) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range requestLogPattern.FindAllSubmatch(p, -1) {
		c.counts[string(m[1])]++
	}
	return len(p), nil
}

func (c *requestCounter) takeCounts() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.counts
	c.counts = map[string]int{}
	return counts
}

// Extended attributes and ACLs cost no requests where there are none, except one for capabilities before the first
// write to a file.
func TestAbsentXattrsCauseNoRepeatedRequests(t *testing.T) {
	counter := &requestCounter{counts: map[string]int{}}
	s, _ := mountCached(t, Options{
		Debug: true,
		Log:   slog.New(slog.NewTextHandler(counter, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})

	path := filepath.Join(s.Point(), "f")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	counter.takeCounts()
	for range 100 {
		if _, err := f.WriteAt([]byte("x"), 0); err != nil {
			t.Fatal(err)
		}
	}
	if counts := counter.takeCounts(); counts["GETXATTR"] > 1 || counts["WRITE"] != 100 {
		t.Errorf("writing: %v", counts)
	}

	for range 100 {
		if err := errors.Join(unix.Access(path, unix.R_OK), f.Chmod(0o600), f.Chmod(0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if counts := counter.takeCounts(); counts["GETXATTR"]+counts["LISTXATTR"]+counts["SETXATTR"] > 0 {
		t.Errorf("requests of access and chmod: %v", counts)
	}

	readMissingACL := func() {
		if _, err := unix.Getxattr(path, "system.posix_acl_access", nil); err != unix.ENODATA {
			t.Fatal(err)
		}
	}

	os.Stat(path)
	readMissingACL()
	counter.takeCounts()
	for range 100 {
		readMissingACL()
	}
	if counts := counter.takeCounts(); counts["GETXATTR"] > 0 {
		t.Errorf("requests of repeated ACL reads: %v", counts)
	}
}

// cp -a and rsync -aHAX copy all attributes. A program that is not installed is skipped.
func TestCopyKeepsAttributes(t *testing.T) {
	testenv.Need(t, testenv.Mounts)
	s, _ := mountDrive(t, Options{})
	from := filepath.Join(s.Point(), "from")
	if err := os.Mkdir(from, 0o755); err != nil {
		t.Fatal(err)
	}

	script(`
		root create from/f 640
		root write from/f
		root acl from/f u::rw-,u:1002:rw-,g::---,m::rw-,o::---
		root set from/f user.a hello
		root set from/f trusted.b 1
		root setcap from/f x
		root mkdir from/d 750
		root default from/d u::rwx,u:1002:rwx,g::r-x,m::rwx,o::---
		root set from/d user.c 2
	`).run(t, s.Point())

	for _, command := range [][]string{{"cp", "-a"}, {"rsync", "-aHAX"}} {
		t.Run(command[0], func(t *testing.T) {
			if _, err := exec.LookPath(command[0]); err != nil {
				t.Skipf("%s is not installed", command[0])
			}
			to := command[0]
			args := append(slices.Clone(command[1:]), from+"/.", filepath.Join(s.Point(), to))
			if out, err := exec.Command(command[0], args...).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}

			script(strings.ReplaceAll(`
				root acl to/f     -> u::rw-,u:1002:rw-,g::---,m::rw-,o::---
				root stat to/f    -> 660 0 0
				root get to/f user.a -> "hello"
				root list to/f    -> security.capability system.posix_acl_access trusted.b user.a .
				root default to/d -> u::rwx,u:1002:rwx,g::r-x,m::rwx,o::---
				root list to/d    -> system.posix_acl_default user.c .
			`, "to/", to+"/")).run(t, s.Point())
		})
	}
}
