package drive

import (
	"cmp"

	"dfs/fs/mount/fuse"
)

var _ handoverCapableMount = (*fuse.Server)(nil)

// Protocol describes the agreement of this program with the kernel, which lasts as long as a mount.
func Protocol() string { return fuse.Protocol() }

// SpeaksProtocol reports whether this program can take a mount over from one with that Protocol. 0.4.0 names none.
func SpeaksProtocol(p string) bool { return cmp.Or(p, fuse.FirstProtocol) == Protocol() }
