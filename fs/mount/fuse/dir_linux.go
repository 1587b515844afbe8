package fuse

import (
	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// Offsets in a listing, as the kernel stores them: 0 is the start, 1 is after ".", 2 is after "..". Every larger value
// is a cursor; a cursor is never 1 or 2.
const (
	afterDot    = 1
	afterDotDot = 2
)

const (
	direntBytes = 24                    // an entry without its name
	entryBytes  = 128 + direntBytes + 8 // least size of an entry in a READDIRPLUS reply
	nameBytes   = direntBytes + 16      // approximate size of an entry in a READDIR reply
)

// listReplyMax limits a reply, so that its inodes are still in the caches when a program asks for more about them.
const listReplyMax = 128 << 10

func (r *rawFS) ReleaseDir(in *fuse.ReleaseIn) {
	r.dirUsers.openHandles.Delete(in.Fh)
	r.release(in.Fh)
}

// FsyncDir returns when the changes of names are in the synced log.
func (r *rawFS) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	return ctx.status(r.fs.Fsyncdir(ctx, vfs.Handle(in.Fh)))
}

func (r *rawFS) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	return r.listCached(ctx, in, nameBytes, false, out.AddDirEntry, func(e fuse.DirEntry, _ *vfs.ListedEntry) bool {
		return out.AddDirEntry(e)
	})
}

func (r *rawFS) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	ctx := r.newRequestCtx(&in.InHeader)
	defer ctx.end()
	addDot := func(e fuse.DirEntry) bool { return out.AddDirLookupEntry(e) != nil }
	return r.listCached(ctx, in, entryBytes, true, addDot, func(e fuse.DirEntry, l *vfs.ListedEntry) bool {
		entryOut := out.AddDirLookupEntry(e)
		if entryOut == nil {
			return false
		}
		// A listing must not count as a look-up of a name that waits for an event. It would also shorten a long name.
		pending, _ := r.events.IsNamePending(meta.NameInDir{Dir: ctx.node, Name: l.Name})
		if l.Full && (pending || r.mayWaitForPages(l.Inode.Ino) || r.longNameTTL(l.Inode.Ino) > 0) {
			r.refs.Drop(l.Inode.Ino)
		} else if l.Full { // otherwise the entry has inode 0, and the kernel looks the name up later
			r.renames.noteNameGiven(meta.NameInDir{Dir: ctx.node, Name: l.Name})
			r.fillEntry(ctx.requestStamp, entryOut, &l.Entry)
		}
		return true
	})
}

// listCached is fillListing for a handle that may use the kernel's cache.
func (r *rawFS) listCached(
	ctx *requestCtx, in *fuse.ReadIn, entrySize int, plus bool, addDot func(fuse.DirEntry) bool,
	add func(fuse.DirEntry, *vfs.ListedEntry) bool,
) fuse.Status {
	listing := r.listingOf(in)
	if listing == nil {
		return r.fillListing(ctx, in, entrySize, plus, addDot, add)
	}

	noteIfSent := func(e fuse.DirEntry, fits bool) bool {
		if fits {
			listing.noteSent(e)
			if e.Mode != typeBits[meta.Dir] {
				listing.noteSentFile(r.longNameExpiry(meta.Ino(e.Ino)))
			}
		}
		return fits
	}

	status := r.fillListing(ctx, in, entrySize, plus,
		func(e fuse.DirEntry) bool { return noteIfSent(e, addDot(e)) },
		func(e fuse.DirEntry, x *vfs.ListedEntry) bool { return noteIfSent(e, add(e, x)) })

	// A reply without entries is the end of the listing.
	if status.Ok() && listing.nextOffset == in.Offset {
		return ctx.status(r.endListing(listing, meta.Ino(in.NodeId)))
	}
	return status
}

// fillListing adds entries from in.Offset on until one does not fit. entrySize is the approximate size of an entry.
func (r *rawFS) fillListing(
	ctx *requestCtx, in *fuse.ReadIn, entrySize int, plus bool, dot func(fuse.DirEntry) bool,
	add func(fuse.DirEntry, *vfs.ListedEntry) bool,
) fuse.Status {
	dir := meta.Ino(in.NodeId)
	cursor := in.Offset
	addDot := func(name string, ino meta.Ino, off uint64) bool {
		return dot(fuse.DirEntry{Name: name, Ino: r.fs.ShownIno(ctx, ino), Mode: typeBits[meta.Dir], Off: off})
	}

	if cursor < afterDot && !addDot(".", dir, afterDot) {
		return fuse.OK
	}
	if cursor < afterDotDot {
		parent, err := r.fs.Parent(ctx, dir)
		if err != nil {
			return ctx.status(err)
		}
		if !addDot("..", parent, afterDotDot) {
			return fuse.OK
		}
		cursor = 0
	}

	if cursor <= afterDotDot {
		cursor = 0
	}

	bytesLeft := min(int(in.Size), listReplyMax)
	for bytesLeft > 0 {
		want := bytesLeft/entrySize + 1
		entries, err := r.fs.Readdir(ctx, vfs.Handle(in.Fh), meta.DirCursor(cursor), want, plus, &r.refs)
		if err != nil {
			return ctx.status(err)
		}

		for i := range entries {
			l := &entries[i]
			e := fuse.DirEntry{
				Name: l.Name,
				Ino:  l.Inode.ShownIno(),
				Mode: typeBits[l.Inode.Type],
				Off:  uint64(l.Cursor),
			}
			if !add(e, l) {
				r.dropEntryRefs(entries[i:])
				return fuse.OK
			}
			cursor = uint64(l.Cursor)
			bytesLeft -= entrySize
		}
		if len(entries) < want {
			return fuse.OK
		}
	}
	return fuse.OK
}

// dropEntryRefs drops the references of entries that do not fit into the reply.
func (r *rawFS) dropEntryRefs(entries []vfs.ListedEntry) {
	for i := range entries {
		if entries[i].Full {
			r.refs.Drop(entries[i].Inode.Ino)
		}
	}
}
