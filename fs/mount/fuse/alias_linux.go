package fuse

import (
	"bytes"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// go-fuse answers requests about one name in the root by itself, with a file that does not exist. A real file of that
// name could not be reached. So the loop gives the root another node ID in such requests, and the handlers undo that.

const (
	phantomName = ".go-fuse-epoll-hack"
	rootAlias   = fakeBit // no fake inode has this number
)

// aliasRoot replaces the root's node ID if go-fuse might keep the request for itself.
func (r *requestBuffer) aliasRoot() {
	h := requestAs[fuse.InHeader](r)
	if h.NodeId != fuse.FUSE_ROOT_ID {
		return
	}
	switch h.Opcode {
	case opLookup, opSymlink, opMknod, opMkdir, opUnlink, opRmdir, opRename, opLink, opCreate, opRename2:
		if bytes.Contains(r.request, []byte(phantomName)) {
			h.NodeId = rootAlias
		}
	}
}

// unaliasRoot undoes aliasRoot.
func unaliasRoot(h *fuse.InHeader) {
	if h.NodeId == rootAlias {
		h.NodeId = fuse.FUSE_ROOT_ID
	}
}
