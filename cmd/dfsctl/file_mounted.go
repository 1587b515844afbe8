package main

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"

	"dfs/cluster/admin"
	"dfs/net/bytetext"
	"dfs/net/drafts"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// mountPointFileAccess reaches the files of a drive through the mount point that it names.
type mountPointFileAccess string

var _ driveFileAccessor = mountPointFileAccess("")

// withRoot calls fn with the mount and a name below it. No symbolic link can lead fn to the local disk.
func (m mountPointFileAccess) withRoot(name string, fn func(root *os.Root, relPath string) error) error {
	root, err := os.OpenRoot(string(m) + "/")
	if err != nil {
		return fileError(string(m), err)
	}
	defer root.Close()
	return fileError(name, fn(root, path.Join(".", name)))
}

func (m mountPointFileAccess) isDir(_ context.Context, name string) bool {
	info, err := os.Stat(string(m) + name)
	return err == nil && info.IsDir()
}

func (m mountPointFileAccess) PutFile(ctx context.Context, req admin.FileAsk, src io.Reader) error {
	return m.withRoot(string(req.Path), func(root *os.Root, relPath string) error {
		err := root.MkdirAll(path.Dir(relPath), 0o777)
		if errors.Is(err, fs.ErrExist) {
			return fault.New("path", fault.NotDir, "%q", path.Dir(string(req.Path)))
		}
		if err != nil {
			return err
		}
		opts := drafts.AtomicWriteOptions{Mode: req.Mode, Size: req.Size, Replace: req.Replace, Mtime: req.Mtime}
		_, err = drafts.Store(ctx, root, relPath, src, opts)
		return err
	})
}

func (m mountPointFileAccess) GetFile(
	_ context.Context, name string, use func(admin.FileEntry, io.Reader) error,
) error {
	return m.withRoot(name, func(root *os.Root, relPath string) error {
		f, err := root.OpenFile(relPath, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a pipe
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		switch {
		case err != nil:
			return err
		case info.IsDir():
			return fault.New("path", fault.IsDir, "%q", name)
		case !info.Mode().IsRegular():
			return drafts.ErrNotRegular
		}
		return use(fileEntryOf(info), f)
	})
}

func (m mountPointFileAccess) ListFiles(_ context.Context, name string) (entries []admin.FileEntry, err error) {
	err = m.withRoot(name, func(root *os.Root, relPath string) error {
		info, err := root.Stat(relPath)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			entries = append(entries, fileEntryOf(info))
			return nil
		}

		dir, err := root.Open(relPath + "/.") // fails without the right to search, which every entry needs
		if err != nil {
			return err
		}
		defer dir.Close()

		for {
			infos, err := dir.Readdir(0)
			for _, info := range infos {
				entries = append(entries, fileEntryOf(info))
			}
			if !oserr.IsEntryDenied(err) {
				return err
			}
		}
	})
	return entries, err
}

func (m mountPointFileAccess) RemoveFile(_ context.Context, name string) error {
	return m.withRoot(name, (*os.Root).Remove)
}

func (m mountPointFileAccess) MakePrivateDir(_ context.Context, name string) error {
	return m.withRoot(name, func(root *os.Root, below string) error { return root.Mkdir(below, 0o700) })
}

func fileEntryOf(info fs.FileInfo) admin.FileEntry {
	return admin.FileEntry{
		Name:  bytetext.Text(info.Name()),
		Mode:  info.Mode(),
		Size:  info.Size(),
		Mtime: info.ModTime().UTC(),
	}
}
