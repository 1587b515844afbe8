package versions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

const setIDBits = 0o6000

// hasRights reports whether the user has all rights of want.
func (h *FileHistory) hasRights(n meta.Inode, want uint32) (bool, error) {
	return h.View.May(h.Who, n, want)
}

// requireRights is hasRights with fault.Permission as the answer.
func (h *FileHistory) requireRights(n meta.Inode, want uint32, path string) error {
	ok, err := h.hasRights(n, want)
	if err == nil && !ok {
		return deniedError(path)
	}
	return err
}

func deniedError(path string) error {
	return fault.Advise(fault.New("versions", fault.Permission, "%q", path), "ask its owner, or an admin")
}

func (h *FileHistory) owns(uid uint32) bool { return h.Who.UID == 0 || h.Who.UID == uid }

// mayRead reports whether the user may read a version of p.
func (h *FileHistory) mayRead(ctx context.Context, p pathHistory, v Version) (bool, error) {
	if p.isRecorded() && p.then.Type == meta.File && p.then.now.Ino != 0 && p.then.Ino != p.current.Ino {
		if ok, err := h.hasRights(p.then.Inode, acl.MayRead); !ok { // the file where it is now
			return false, err
		}
	}
	if v.Entry == nil {
		return h.hasRights(v.Inode, acl.MayRead)
	}
	ok, err := h.trashView.MayRead(ctx, *v.Entry)
	if !ok || p.current.Ino == 0 {
		return ok, err
	}
	return h.hasRights(p.current.Inode, acl.MayRead) // the trash does not know the documents of all backups
}

// chooseReadable is chooseVersion. For an entry of the trash that is closed to the user, it returns the same contents
// in a snapshot, if the user may read them there.
func (h *FileHistory) chooseReadable(ctx context.Context, p pathHistory, at meta.Time) (Version, error) {
	if p.isRecorded() {
		return h.recordedVersion(ctx, p)
	}

	v, err := h.chooseVersion(p, at)
	if err != nil || v.Entry == nil || v.Type != meta.File {
		return v, err
	}
	if ok, err := h.mayRead(ctx, p, v); err != nil || ok {
		return v, err
	}
	for _, snapshotCopy := range p.snapshots {
		if snapshotCopy.Type != meta.File || saveIDOf(snapshotCopy) != saveIDOf(v) {
			continue
		}
		if ok, err := h.mayRead(ctx, p, snapshotCopy); err != nil || ok {
			return snapshotCopy, err
		}
	}
	return v, nil
}

// inodeAttributes are the attributes that a restore gives to a new inode.
type inodeAttributes struct {
	acl.FilePerms
	layout placement.Layout
	flags  meta.WindowsFlags
	xattrs []meta.SetXattr // without the access ACL
}

// attributesOf leaves out the extended attributes that only root may set, unless they are those of the present file.
func (h *FileHistory) attributesOf(n meta.Inode, present bool) (a inodeAttributes, err error) {
	a = inodeAttributes{layout: n.Layout, flags: n.Flags}
	a.FilePerms, err = h.View.Access(n)
	if err != nil {
		return a, err
	}
	names, err := h.View.Xattrs(n.Ino)
	for _, name := range names {
		ordinary := strings.HasPrefix(name, "user.") || name == meta.DefaultACL
		if name == meta.AccessACL || name == meta.Capability || (!ordinary && !present) {
			continue
		}
		value, err := h.View.Xattr(n.Ino, name)
		if err != nil {
			return a, err
		}
		a.xattrs = append(a.xattrs, meta.SetXattr{Name: name, Value: slices.Clone(value)})
	}
	return a, err
}

// replacementAttrs returns the attributes of the file that replaces a present one. It keeps its owner also if that is
// another user, provided that this user could both write to it and rename it.
func (h *FileHistory) replacementAttrs(present, v Version, dir meta.Inode) (a inodeAttributes, err error) {
	if !h.owns(present.UID) {
		ok, err := h.hasRights(present.Inode, acl.MayRead|acl.MayWrite)
		if !ok || (dir.Mode&acl.Sticky != 0 && !h.owns(dir.UID)) {
			return a, cmp.Or[error](err, Owner)
		}
	}
	a, err = h.attributesOf(present.Inode, true)
	if h.Who.UID != 0 || v.UID != present.UID || v.GID != present.GID || v.Mode&setIDBits != present.Mode&setIDBits {
		a.Mode &^= setIDBits // as after a write
	}
	return a, err
}

// newInodeAttrs returns the attributes of a new file or directory below dir that is modelled on an earlier one. An
// ordinary user's copy at another path belongs to that user.
func (h *FileHistory) newInodeAttrs(model, dir meta.Inode, isCopy bool) (inodeAttributes, error) {
	a, err := h.attributesOf(model, false)
	if isCopy || model.Type != meta.Dir {
		a.layout = dir.Layout
	}
	if model.Type != meta.Dir {
		a.Mode &^= setIDBits
	}

	switch {
	case h.owns(model.UID):
	case isCopy:
		a.UID = h.Who.UID
	case dir.Shared == 0 || dir.Shared != model.Shared:
		return a, Owner
	}
	switch {
	case dir.Shared != 0:
		model.Mode = a.Mode
		a.GID = dir.GID
		a.Mode = model.SharedMode()
	case isCopy && h.Who.UID != 0 && !h.Who.In(a.GID):
		a.GID = h.GID
	}
	return a, err
}

// ancestorsOf returns a directory and those above it, also across the top of a snapshot.
func (h *FileHistory) ancestorsOf(dir meta.Ino, snapshot *SnapshotAtPath) (ancestors []meta.Inode, _ error) {
	for dir != 0 {
		n, err := h.View.Stat(dir)
		if errors.Is(err, fault.NotExist) { // the directory of the snapshot is gone
			break
		}
		if err != nil {
			return nil, err
		}
		ancestors = append(ancestors, n)
		switch {
		case meta.LiveIno(dir) == meta.Root:
			return ancestors, nil
		case snapshot != nil && dir == snapshot.Root():
			above, err := h.ancestorsOf(snapshot.Dir, nil)
			return append(ancestors, above[min(1, len(above)):]...), err
		}
		dir = n.Parent
	}
	return ancestors, nil
}
