package transfer

import (
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// PutFile implements admin.FileHandler. The bytes go into a draft beside the file, which is renamed after its sync.
func (s *FileService) PutFile(ctx context.Context, req admin.FileAsk, from admin.FileStream) error {
	u := upload{req: req, user: s.userOf(ctx), actor: s.actorOf(ctx)}
	u.user.Umask = uint32(req.Umask.Perm())
	parent, name := path.Split(path.Clean("/" + string(req.Path)))
	if name == "" {
		return fault.New("path", fault.IsDir, "%q", req.Path)
	}

	err := s.withCheckedFS(ctx, req, func(ctx context.Context, files requestScopedVFS) error {
		defer context.AfterFunc(ctx, from.Interrupt)()
		s.sweepDrafts(ctx, files.FS)
		dir, err := files.resolvePath(ctx, parent, &u.user)
		if err != nil {
			return err
		}

		u.requestScopedVFS = files
		u.dir = dir.Ino
		u.name = name
		if _, err := u.existingFile(ctx); err != nil { // before the bytes travel
			return err
		}

		u.draftName, err = s.newDraft(dir.Ino)
		if err != nil {
			return err
		}
		defer s.endDraft(vfs.WithActor(files.fsCtx, u.actor), files.FS, dir.Ino, u.draftName)
		return u.store(ctx, from)
	})
	return withPath(string(req.Path), err)
}

// userOf returns the sender of a request, with the numbers of the drive.
func (s *FileService) userOf(ctx context.Context) vfs.Caller {
	c := admin.CallerOf(ctx)
	ids := s.drive.Config.IDs
	user := vfs.Caller{UID: ids.Users.Drive(c.UID)}
	if len(c.Groups) > 0 {
		user.GID = ids.Groups.Drive(c.Groups[0])
	}
	return user
}

// actorOf returns the sender of a request for the trash.
func (s *FileService) actorOf(ctx context.Context) meta.Actor {
	if !admin.IsCallerKnown(ctx) {
		return 0
	}
	return meta.ActorOf(s.userOf(ctx).UID)
}

// upload is one call of PutFile.
type upload struct {
	requestScopedVFS
	req             admin.FileAsk
	user            vfs.Caller
	actor           meta.Actor
	dir             meta.Ino
	name, draftName string // in dir
}

// existingFile returns the file that has the name now. Its number is 0 if there is none.
func (u *upload) existingFile(ctx context.Context) (meta.Inode, error) {
	dir, err := u.Getattr(ctx, u.dir) // recalls the directory
	if err != nil {
		return meta.Inode{}, err
	}
	e, err := u.Lookup(ctx, u.dir, u.name, nil)
	if err == nil {
		err = u.checkMayCreateName(ctx, dir.Inode, e.Inode)
	}
	if err != nil || e.Inode.Ino == 0 {
		return e.Inode, err
	}
	err = checkRegularFile(string(u.req.Path), e.Inode)
	if err == nil && !u.req.Replace {
		err = fault.New("path", fault.Exist, "%q", u.req.Path)
	}
	return e.Inode, err
}

func (u *upload) store(ctx context.Context, from io.Reader) error {
	// If a client could interrupt this call, the draft might appear after its removal.
	entry, err := u.Mknod(u.fsCtx, u.user, u.dir, u.draftName, meta.File, 0o600, 0, nil)
	if err != nil {
		return err
	}

	opened, err := u.Open(ctx, entry.Inode.Ino, vfs.OpenMode{Write: true})
	if err != nil {
		return err
	}
	defer u.Release(opened.Handle)
	if err := u.receive(ctx, opened.Handle, from); err != nil {
		return err
	}
	if !u.req.Mtime.IsZero() {
		attrs := meta.SetAttr{Mask: meta.SetMtime, Mtime: meta.Time(u.req.Mtime.UnixNano()), Time: now()}
		if _, err := u.Fsetattr(ctx, opened.Handle, attrs); err != nil {
			return err
		}
	}
	if err := u.Fsync(ctx, opened.Handle); err != nil {
		return err
	}

	err = u.publish(ctx, entry.Inode.Ino)
	if errors.Is(err, fault.Exist) { // another writer has just created the name
		err = u.publish(ctx, entry.Inode.Ino)
	}
	if err != nil {
		return err
	}

	// The new name is durable only after a sync of its directory.
	dir, err := u.Opendir(ctx, u.dir)
	if err != nil {
		return err
	}
	defer u.Release(dir)
	return u.Fsyncdir(ctx, dir)
}

func (u *upload) receive(ctx context.Context, h vfs.Handle, from io.Reader) error {
	if u.req.Size >= pieceBytes { // bytes that cannot fit would push files out of the trash in vain
		if err := u.Fallocate(ctx, h, vfs.Allocate, 0, u.req.Size, true, false); err != nil {
			return err
		}
	}
	_, err := io.CopyBuffer(&fileWriter{ctx: ctx, files: u.FS, handle: h}, from, make([]byte, pieceBytes))
	return err
}

// fileWriter writes a file from its beginning.
type fileWriter struct {
	ctx    context.Context
	files  *vfs.FS
	handle vfs.Handle
	off    int64
}

func (w *fileWriter) Write(p []byte) (done int, err error) {
	for done < len(p) && err == nil { // a quota may shorten a write
		var n int
		n, err = w.files.Write(w.ctx, w.handle, w.off, p[done:], false)
		done += n
		w.off += int64(n)
	}
	return done, err
}

// publish gives the draft its rights and its name.
func (u *upload) publish(ctx context.Context, draft meta.Ino) error {
	old, err := u.existingFile(ctx)
	if err != nil {
		return err
	}

	mode, err := u.newMode(ctx)
	if err != nil {
		return err
	}
	flags := uint32(meta.RenameNoReplace)
	if old.Ino != 0 {
		mode = old.Mode & 0o777
		flags = 0
		if err := u.inheritAttrs(ctx, draft, old); err != nil {
			return err
		}
	}

	if _, err := u.Setattr(ctx, draft, meta.SetAttr{Mask: meta.SetMode, Mode: mode, Time: now()}); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	renameCtx := vfs.WithActor(u.fsCtx, u.actor) // endDraft must know the outcome
	return u.RenameAs(renameCtx, u.user, u.dir, u.draftName, u.dir, u.name, flags)
}

// newMode returns the mode of the source, without the rights that the directory's default ACL withholds.
func (u *upload) newMode(ctx context.Context) (uint32, error) {
	mode := uint32(u.req.Mode.Perm())
	names, err := u.Listxattr(ctx, u.user, u.dir)
	if err != nil || !slices.Contains(names, meta.DefaultACL) {
		return mode, err
	}
	value, err := u.Getxattr(ctx, u.dir, meta.DefaultACL)
	if err != nil {
		return 0, err
	}
	defaultACL, err := acl.Parse(value)
	if err != nil {
		return 0, err
	}
	return mode & defaultACL.Mode(), nil
}

// inheritAttrs gives the draft the owner, the ACL and the users' attributes of old.
func (u *upload) inheritAttrs(ctx context.Context, draft meta.Ino, old meta.Inode) error {
	if _, err := u.Setattr(ctx, draft, u.ownerFields(old)); err != nil {
		return err
	}

	names, err := u.Listxattr(ctx, u.user, old.Ino)
	if err != nil {
		return err
	}
	if !slices.Contains(names, meta.AccessACL) { // the directory may have given the draft one
		if err := u.Removexattr(ctx, draft, meta.AccessACL); err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}

	for _, name := range names {
		if name != meta.AccessACL && !strings.HasPrefix(name, "user.") {
			continue
		}
		value, err := u.Getxattr(ctx, old.Ino, name)
		if err != nil {
			return err
		}
		if err := u.Setxattr(ctx, u.user, draft, meta.SetXattr{Name: name, Value: value}); err != nil {
			return err
		}
	}
	return nil
}

func now() meta.Time { return meta.Time(time.Now().UnixNano()) }
