package transfer

import (
	"context"
	"path"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// RemoveFile implements admin.FileHandler.
func (s *FileService) RemoveFile(ctx context.Context, file string) error {
	actor := s.actorOf(ctx)
	return s.changeName(ctx, file, func(ctx context.Context, files requestScopedVFS, dir meta.Ino, name string) error {
		e, err := files.Lookup(ctx, dir, name, nil)
		switch {
		case err != nil:
			return err
		case e.Inode.Type == meta.Dir:
			return files.Rmdir(vfs.WithActor(ctx, actor), dir, name)
		}
		return files.Unlink(vfs.WithActor(ctx, actor), dir, name)
	})
}

// MakePrivateDir implements admin.FileHandler.
func (s *FileService) MakePrivateDir(ctx context.Context, file string) error {
	user := s.userOf(ctx)
	return s.changeName(ctx, file, func(ctx context.Context, files requestScopedVFS, dir meta.Ino, name string) error {
		_, err := files.Mkdir(ctx, user, dir, name, 0o700, nil)
		return err
	})
}

// changeName calls change with the directory and the last name of a path.
func (s *FileService) changeName(
	ctx context.Context, file string, change func(context.Context, requestScopedVFS, meta.Ino, string) error,
) error {
	parent, name := path.Split(path.Clean("/" + file))
	if name == "" {
		return fault.New("path", fault.Refused, "%q is the whole drive", file)
	}
	err := s.withRequestFS(ctx, func(ctx context.Context, files requestScopedVFS) error {
		dir, err := files.resolvePath(ctx, parent, nil)
		if err != nil {
			return err
		}
		return change(ctx, files, dir.Ino, name)
	})
	return withPath(file, err)
}

// withPath replaces the errors whose texts name inodes.
func withPath(file string, err error) error {
	switch kind := fault.KindOf(err); kind {
	case fault.Quota, fault.NoSpace, fault.ReadOnly, fault.NameTooLong, fault.NotExist, fault.NotEmpty, fault.Exist:
		return fault.New("path", kind, "%q", file)
	}
	return err
}
