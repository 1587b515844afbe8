package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// aclOnlyUser is a user who has access only through ACLs.
const aclOnlyUser = 54321

// aclUserMayRead reports whether aclOnlyUser may open a file in a peer's mount. All users may search its directory.
func aclUserMayRead(t *testing.T, p *harness.Peer, name string) (allowed bool) {
	t.Helper()
	root, err := unix.Open(p.Path(), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(root)

	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine, and its user id too
		unix.Setfsgid(aclOnlyUser)
		unix.Setfsuid(aclOnlyUser)
		fd, err := unix.Openat(root, name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if allowed = err == nil; allowed {
			unix.Close(fd)
		}
	}()
	<-done
	return allowed
}

// aclFor returns an ACL that gives the owner all permissions, and aclOnlyUser perm.
func aclFor(perm uint16) []byte {
	return acl.ACL{{Tag: acl.UserObj, Perm: 7}, {Tag: acl.User, Perm: perm, ID: aclOnlyUser}, {Tag: acl.GroupObj},
		{Tag: acl.Mask, Perm: 7}, {Tag: acl.Other}}.Append(nil)
}

// An extended attribute or an ACL is set on one mount. All other mounts show and enforce it at once, in shared and in
// delegated directories.
func TestXattrsAndACLsAreFresh(t *testing.T) {
	harness.Parallel(t)
	testenv.Need(t, testenv.OtherUsers)
	const aclAttr = "system.posix_acl_access"
	c := startPartlyWatched(t, harness.Options{})
	rounds := 90
	if harness.Soak() {
		rounds = 3000
	}

	for _, p := range c.Peers() {
		if err := os.Mkdir(p.Path(p.Name()), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	buf := make([]byte, 1<<16)
	getAttr := func(p *harness.Peer, name, attr string) string {
		n, err := unix.Getxattr(p.Path(name), attr, buf)
		if err != nil {
			return err.Error()
		}
		return string(buf[:n])
	}

	for i := range rounds {
		writer, reader := c.Peer(i%3+1), c.Peer((i+1+i/3%2)%3+1)
		name := "shared"
		if i%2 == 0 {
			name = filepath.Join(writer.Name(), fmt.Sprint(i)) // in a directory that is delegated to this mount
		}
		if err := os.WriteFile(writer.Path(name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}

		value := fmt.Sprint("round ", i)
		if err := unix.Setxattr(writer.Path(name), "user.round", []byte(value), 0); err != nil {
			t.Fatal(err)
		}
		if got := getAttr(reader, name, "user.round"); got != value {
			t.Errorf("round %d: the attribute is %q on %s", i, got, reader.Name())
		}

		for _, perm := range []uint16{4, 0, 6} { // only the ACL changes, not the mode
			if err := unix.Setxattr(writer.Path(name), aclAttr, aclFor(perm), 0); err != nil {
				t.Fatal(err)
			}
			if allowed := aclUserMayRead(t, reader, name); allowed != (perm&4 != 0) {
				t.Errorf("round %d: the ACL gives %o, and %s lets read: %v", i, perm, reader.Name(), allowed)
			}
			if got := getAttr(reader, name, aclAttr); got != string(aclFor(perm)) {
				t.Errorf("round %d: %s has the ACL %x", i, reader.Name(), got)
			}
		}

		if err := unix.Removexattr(reader.Path(name), "user.round"); err != nil {
			t.Fatal(err)
		}
		if got := getAttr(writer, name, "user.round"); got != unix.ENODATA.Error() {
			t.Errorf("round %d: removed on %s, and %q on %s", i, reader.Name(), got, writer.Name())
		}

		if err := unix.Removexattr(reader.Path(name), aclAttr); err != nil {
			t.Fatal(err)
		}
		if aclUserMayRead(t, writer, name) {
			t.Errorf("round %d: without an ACL %s lets read", i, writer.Name())
		}
	}
}
