package fuse

import (
	"errors"
	"strings"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// spellingXattr, followed by a name, is the attribute by which Samba's module glusterfs_fuse asks a directory for its
// spelling of that name. The kernel lets only those ask who may list the directory.
const spellingXattr = "glusterfs.get_real_filename:"

// answerSpelling answers that question. ENODATA tells Samba that the name is absent, and EOPNOTSUPP makes it list the
// directory instead.
func (r *rawFS) answerSpelling(ctx *requestCtx, dir meta.Ino, name string, dest []byte) (uint32, fuse.Status) {
	spelled, err := r.fs.LookupSpelling(ctx, dir, name)
	switch {
	case errors.Is(err, fault.NotExist) && mayBeMangled(name):
		return 0, fuse.ENOTSUP
	case err != nil:
		return 0, ctx.countFailure(xattrStatus(err))
	}
	return fillXattrReply(dest, []byte(spelled+"\x00")) // Samba ignores the length, and reads up to the NUL
}

// mayBeMangled reports whether a name looks like those that Samba invents for the names that Windows forbids. Only
// Samba can tell which file such a name means.
func mayBeMangled(name string) bool {
	return len(name) <= len("SLBU2M~H.PNG") && strings.LastIndexByte(name, '~') > 0
}
