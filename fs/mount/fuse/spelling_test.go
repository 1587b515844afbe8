//go:build linux

package fuse

import (
	"sync/atomic"
	"testing"

	"dfs/net/testenv"
)

func TestRealFilenameXattrResolvesCaseForSamba(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	var squashed atomic.Bool
	srv, _ := mountDrive(t, Options{AllowOther: true, Squash: squashed.Load})
	makeReachable(t, srv.Point())
	script(`
		root umask 0
		root mkdir d 711
		root create d/Été 644
		root create d/Old~ 644
		root get d glusterfs.get_real_filename:éTÉ          -> "Été\x00"
		root get d glusterfs.get_real_filename:OLD~         -> "Old~\x00"
		root get d glusterfs.get_real_filename:ete          -> ENODATA
		root get d glusterfs.get_real_filename:             -> ENODATA
		root get d glusterfs.get_real_filename:../d         -> ENODATA
		root get d glusterfs.get_real_filename:~$a.docx     -> ENODATA
		root get d glusterfs.get_real_filename:SLBU2M~H.PNG -> ENOTSUP
		root get d/Été glusterfs.get_real_filename:a        -> ENOTDIR
		root set d glusterfs.get_real_filename:a A          -> ENOTSUP
		alice get d glusterfs.get_real_filename:éTÉ         -> EACCES
	`).run(t, srv.Point())

	squashed.Store(true)
	script(`root get d glusterfs.get_real_filename:éTÉ -> EACCES`).run(t, srv.Point())
}
