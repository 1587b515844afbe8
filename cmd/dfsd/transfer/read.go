package transfer

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"time"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/bytetext"
	"dfs/net/fault"
)

const listPage = 1024 // entries that are read at once

// GetFile implements admin.FileHandler.
func (s *FileService) GetFile(
	ctx context.Context, req admin.FileAsk, to admin.FileStream, onEntry func(admin.FileEntry) error,
) error {
	name := string(req.Path)
	return s.withCheckedFS(ctx, req, func(ctx context.Context, files requestScopedVFS) error {
		defer context.AfterFunc(ctx, to.Interrupt)()
		inode, err := files.resolvePath(ctx, name, nil)
		if err != nil {
			return err
		}

		open, err := files.openToRead(ctx, name, inode)
		if err != nil {
			return err
		}
		defer files.Release(open.Handle)
		if err := onEntry(entryOf(path.Base(name), inode)); err != nil {
			return err
		}

		buffer := make([]byte, pieceBytes)
		for off := int64(0); off < inode.Size; off += pieceBytes {
			piece := buffer[:min(pieceBytes, inode.Size-off)]
			if err := files.readPiece(ctx, inode.Ino, open.Handle, off, piece); err != nil {
				return err
			}
			if _, err := to.Write(piece); err != nil {
				return err
			}
		}
		return nil
	})
}

func (v requestScopedVFS) openToRead(ctx context.Context, name string, inode meta.Inode) (vfs.OpenResult, error) {
	if err := checkRegularFile(name, inode); err != nil {
		return vfs.OpenResult{}, err
	}
	if err := v.checkRights(ctx, inode.Ino, mayRead); err != nil {
		return vfs.OpenResult{}, err
	}
	return v.Open(ctx, inode.Ino, vfs.OpenMode{Read: true, NoAtime: true})
}

var errChanged = fault.Advise(
	fault.New("file get", fault.Conflict, "the file was removed, replaced or shortened meanwhile"), "try again")

// readPiece fills p. The leader deletes a file without a name in steps, and the deleted parts would read as zeros. So
// the bytes count only if the file still has a name afterwards.
func (v requestScopedVFS) readPiece(ctx context.Context, ino meta.Ino, h vfs.Handle, off int64, p []byte) error {
	n, err := v.Read(ctx, h, off, p)
	var attr vfs.Attr
	if err == nil {
		attr, err = v.Getattr(ctx, ino)
	}
	if err != nil && !errors.Is(err, fault.Stale) {
		return err
	}
	if n < len(p) || attr.Inode.Nlink == 0 {
		return errChanged
	}
	return nil
}

// ListFiles implements admin.FileHandler.
func (s *FileService) ListFiles(ctx context.Context, name string) (entries []admin.FileEntry, err error) {
	err = s.withRequestFS(ctx, func(ctx context.Context, files requestScopedVFS) error {
		inode, err := files.resolvePath(ctx, name, nil)
		if err != nil {
			return err
		}
		if inode.Type != meta.Dir {
			entries = append(entries, entryOf(path.Base(name), inode))
			return nil
		}
		entries, err = files.listDir(ctx, inode.Ino)
		return err
	})
	return entries, err
}

func (v requestScopedVFS) listDir(ctx context.Context, dir meta.Ino) (entries []admin.FileEntry, err error) {
	h, err := v.Opendir(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer v.Release(h)

	for after := meta.DirCursor(0); ctx.Err() == nil; {
		page, err := v.Readdir(ctx, h, after, listPage, true, nil)
		if err != nil || len(page) == 0 {
			return entries, err
		}
		for _, listed := range page {
			after = listed.Cursor
			if !listed.Full { // another mount has newer attributes
				listed.Entry, err = v.Lookup(ctx, dir, listed.Name, nil)
				if err != nil {
					return nil, err
				}
			}
			if listed.Inode.Ino != 0 {
				entries = append(entries, entryOf(listed.Name, listed.Inode))
			}
		}
	}
	return nil, ctx.Err()
}

var typeBits = map[meta.InodeType]fs.FileMode{
	meta.Dir:      fs.ModeDir,
	meta.Symlink:  fs.ModeSymlink,
	meta.Fifo:     fs.ModeNamedPipe,
	meta.Socket:   fs.ModeSocket,
	meta.CharDev:  fs.ModeDevice | fs.ModeCharDevice,
	meta.BlockDev: fs.ModeDevice,
}

func entryOf(name string, inode meta.Inode) admin.FileEntry {
	return admin.FileEntry{
		Name:  bytetext.Text(name),
		Mode:  typeBits[inode.Type] | fs.FileMode(inode.Mode).Perm(),
		Size:  inode.Size,
		Mtime: time.Unix(0, int64(inode.Mtime)).UTC(),
	}
}
