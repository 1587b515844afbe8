//go:build linux

package fuse

import (
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// A squashed root is an ordinary user without a group: its capabilities have no effect, and user nobody owns its files.
func TestSquashedRootActsAsNobody(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	var squashed atomic.Bool
	srv, _ := mountDrive(t, Options{AllowOther: true, Squash: squashed.Load})
	makeReachable(t, srv.Point())

	script(`
		root umask 0
		root mkdir home 700
		root chown home 1001 1001
		root mkdir tmp 1777
		root chmod tmp 1777
		root mkdir open 777
		root mkdir admin 755
		root create admin/f 644
		root create admin/secret 600
		alice create home/f 666
		alice create tmp/hers 600
		alice create tmp/open 644
		alice set tmp/open user.a 1
	`).run(t, srv.Point())

	squashed.Store(true)
	script(`
		root umask 0
		alice read home/f                                  # now the kernel knows the name
		root read home/f                -> EACCES
		root stat home/f                -> EACCES
		root write tmp/hers             -> EACCES
		root read tmp/hers              -> EACCES
		root read tmp/open
		root write tmp/open             -> EACCES
		root cut tmp/open               -> EACCES
		root truncate tmp/open 0        -> EACCES
		root get tmp/open user.a        -> "1"
		root set tmp/open user.a 2      -> EACCES
		root get tmp/hers user.a        -> EACCES
		root set tmp/open trusted.a 1   -> EPERM
		root chmod tmp/open 777         -> EPERM
		root chown tmp/hers 0 0         -> EPERM
		root acl tmp/open u::rwx,g::rwx,o::rwx -> EPERM
		root unlink tmp/hers            -> EPERM
		root rename tmp/hers tmp/x      -> EPERM
		root create home/g 644          -> EACCES
		root create admin/g 644         -> EACCES
		root unlink admin/f             -> EACCES
		root read admin/f
		root read admin/secret          -> EACCES
		root create open/mine 4640
		root stat open/mine              -> 4640 65534 65534
		root mkdir open/dir 755
		root stat open/dir               -> 755 65534 65534
		root tmpfile tmp 600            -> 600
		root write open/mine
		root chmod open/mine 600
		root chown open/mine 1001 1001   -> EPERM
		root chown open/mine 65534 0     -> EPERM
		root set open/mine user.a 1
		root setcap open/mine            -> EPERM
		alice read open/mine             -> EACCES
		root rename open/mine open/dir/it
		root unlink open/dir/it
		alice write home/f
		alice unlink tmp/hers
	`).run(t, srv.Point())

	mknodResult := scriptUsers["root"].runAs(0, func() string {
		return formatResult("", unix.Mknod(srv.Point()+"/open/null", unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))))
	})
	if mknodResult != "EPERM" {
		t.Errorf("a device was made: %s", mknodResult)
	}
}
