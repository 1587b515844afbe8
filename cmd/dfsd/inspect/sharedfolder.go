package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

var _ admin.Sharer = (*Inspector)(nil)

var stageText = map[meta.SharingStage]string{
	meta.NotShared: admin.FolderNone, meta.SharingBegins: admin.FolderAdding,
	meta.FullyShared: admin.FolderShared, meta.SharingEnds: admin.FolderRemoving,
}

// SharedFolders implements admin.Sharer.
func (in *Inspector) SharedFolders(ctx context.Context) (l admin.SharedFolders, err error) {
	in.catchUp(ctx)
	who := actorOf(ctx, in.IDs, in.Roster.Role())
	err = in.At(ctx, "/", func(v *meta.Image, _ meta.Inode) error {
		all, err := in.sharedFolders(v)
		l.Folders = slices.DeleteFunc(all, func(f admin.SharedFolder) bool { return !reaches(v, who, f.Path) })
		return err
	})
	return l, err
}

// reaches reports whether a user may enter all directories above a path.
func reaches(v *meta.Image, who caller, path admin.Path) bool {
	_, err := walk(searching{v, who}, string(path), func(meta.Inode) bool { return true })
	return !errors.Is(err, fault.Permission)
}

// sharedFolders returns the folders that are in the tree, sorted by their paths.
func (in *Inspector) sharedFolders(v *meta.Image) ([]admin.SharedFolder, error) {
	all, err := v.SharedFolders()
	list := []admin.SharedFolder{}
	for i := 0; i < len(all) && err == nil; i++ {
		var f admin.SharedFolder
		if f, err = in.describeFolder(v, all[i]); f.Path != "" {
			list = append(list, f)
		}
	}
	slices.SortFunc(list, func(a, b admin.SharedFolder) int { return cmp.Compare(a.Path, b.Path) })
	return list, err
}

func (in *Inspector) describeFolder(v *meta.Image, f meta.SharedFolder) (admin.SharedFolder, error) {
	paths, err := v.Paths(f.Dir)
	if err != nil {
		return admin.SharedFolder{}, err
	}
	gid := in.IDs.Groups.Here(f.GID)
	d := admin.SharedFolder{Path: admin.Path(paths[0]), Ino: uint64(f.Dir), GID: gid, Group: fmt.Sprint(gid),
		State: stageText[f.Stage]}
	if g, err := user.LookupGroupId(d.Group); err == nil {
		d.Group = g.Name
	}
	return d, nil
}

// sharing is one call of Share.
type sharing struct {
	in     *Inspector
	doc    admin.Sharing
	top    meta.Inode        // with the mark and the group that all inodes shall get
	listed map[meta.Ino]bool // the private inodes that the survey has found
}

// Share implements admin.Sharer.
func (in *Inspector) Share(ctx context.Context, path string, ask admin.ShareAsk) (admin.Sharing, error) {
	if in.Machine.Level() < level.Programs {
		return admin.Sharing{}, fault.Advise(fault.New("shared", fault.Unsupported,
			"some peers run an older dfs, and all peers must be updated for shared folders"),
			"dfsctl status names them")
	}
	s := sharing{in: in, listed: map[meta.Ino]bool{},
		doc: admin.Sharing{PrivatePaths: []admin.Path{}, LinkedPaths: []admin.Path{}}}
	if _, err := in.Flushes.All(ctx); err != nil {
		return s.doc, err
	}
	in.catchUp(ctx)
	err := in.At(ctx, path, func(v *meta.Image, dir meta.Inode) error {
		if err := s.choose(v, dir, path, ask); err != nil {
			return err
		}
		return s.survey(ctx, v)
	})
	if err != nil || ask.DryRun || s.doc.Private > 0 && !ask.Yes {
		return s.doc, err
	}
	begin, end := meta.SharingBegins, meta.FullyShared
	if ask.Remove {
		begin, end = meta.SharingEnds, meta.NotShared
	}
	err = s.reach(ctx, begin)
	for found := true; found && err == nil; { // programs may create and move files during a pass
		found, err = s.pass(ctx)
	}
	if err == nil {
		err = s.reach(ctx, end)
	}
	if err != nil {
		return s.doc, fault.Advise(err, "the same command again")
	}
	s.doc.Done, s.doc.State = true, stageText[end]
	return s.doc, nil
}

// choose checks that the request is possible for dir, and notes its aim.
func (s *sharing) choose(v *meta.Image, dir meta.Inode, path string, ask admin.ShareAsk) error {
	switch {
	case dir.Type != meta.Dir:
		return fault.New(path, fault.NotDir, "only a directory can be shared")
	case dir.Ino == meta.Root || dir.Ino.InSnapshot():
		return fault.Advise(fault.New("shared", fault.Refused, "the whole drive and snapshots cannot be shared"),
			"name a folder in the drive")
	}
	s.top = meta.Inode{Ino: dir.Ino, Shared: dir.Ino, GID: s.in.IDs.Groups.Drive(ask.GID)}
	if ask.Remove {
		s.top.Shared, s.top.GID = 0, dir.GID
	}
	all, err := s.in.sharedFolders(v)
	if err == nil {
		s.doc.SharedFolder, err = s.in.describeFolder(v, meta.SharedFolder{Dir: dir.Ino, GID: s.top.GID})
	}
	if err != nil {
		return err
	}
	inside := func(a, b admin.Path) bool { return strings.HasPrefix(string(a), string(b)+"/") }
	for _, f := range all {
		switch {
		case f.Ino == s.doc.Ino:
			s.doc.State = f.State
		case inside(s.doc.Path, f.Path):
			return fault.Advise(fault.New("shared", fault.Refused, "%q is part of the shared folder %q", path, f.Path),
				"move it out of that folder first")
		case inside(f.Path, s.doc.Path) && !ask.Remove:
			return fault.Advise(fault.New("shared", fault.Refused, "%q contains the shared folder %q", path, f.Path),
				"dfsctl shared remove for that folder first")
		}
	}
	if ask.Remove && s.doc.State == admin.FolderNone {
		return fault.Advise(fault.New("shared", fault.NotExist, "%q is not a shared folder", path),
			"dfsctl shared list")
	}
	s.doc.Unreachable = !reaches(v, s.member(), s.doc.Path)
	s.doc.OpenToOthers = dir.Mode&acl.MaySearch != 0
	return nil
}

// member returns a user who has only the rights of the group.
func (s *sharing) member() caller {
	return caller{acl.Subject{UID: acl.NoID, In: func(gid uint32) bool { return gid == s.top.GID }}}
}

// eachUnconverted calls fn for the inodes that differ from the aim. A directory comes before its entries.
func (s *sharing) eachUnconverted(ctx context.Context, v *meta.Image, fn func(*descent, meta.Dentry) error) error {
	top, err := v.Stat(s.top.Ino)
	if err != nil {
		return err
	}
	d := descent{list: v.List}
	_, err = d.run(meta.Dentry{Name: ".", Inode: top}, func(e meta.Dentry) (bool, error) {
		if ctx.Err() != nil || e.Inode.Follows(&s.top) || s.top.Shared == 0 && e.Inode.Shared != s.top.Ino {
			return true, fault.Because("shared", fault.Canceled, ctx.Err())
		}
		return true, fn(&d, e)
	})
	return err
}

// survey counts the inodes that a conversion would change or skip.
func (s *sharing) survey(ctx context.Context, v *meta.Image) error {
	return s.eachUnconverted(ctx, v, func(d *descent, e meta.Dentry) error {
		list := func(count *int, paths *[]admin.Path) {
			if *count++; len(*paths) < admin.SharingPaths {
				*paths = append(*paths, admin.Path(d.path(e.Name)))
			}
		}
		if e.Inode.Ino != s.top.Ino && !e.Inode.CanFollow(&s.top) {
			if e.Inode.Type == meta.File {
				list(&s.doc.Linked, &s.doc.LinkedPaths)
			}
			return nil
		}
		s.doc.Changed++
		private, err := s.private(v, e.Inode)
		if private {
			s.listed[e.Inode.Ino] = true
			list(&s.doc.Private, &s.doc.PrivatePaths)
		}
		return err
	})
}

// private reports whether the group cannot read n yet. An empty directory hides nothing.
func (s *sharing) private(v *meta.Image, n meta.Inode) (bool, error) {
	if s.top.Shared == 0 || n.Type == meta.Dir && n.Size == 0 {
		return false, nil
	}
	want := uint32(acl.MayRead)
	if n.Type == meta.Dir {
		want = mayList
	}
	if n.GID == s.top.GID && n.Mode == n.SharedMode() && n.Mode>>6&want != want {
		return false, nil // it is closed to its owner too, and keeps its rights
	}
	may, err := s.member().may(v, n, want)
	return !may, err
}

// pass converts the inodes of one view, and reports whether it has found any. It fails at its end if it had to leave
// out a private one that the survey has not seen.
func (s *sharing) pass(ctx context.Context) (found bool, err error) {
	v, err := s.in.Store.NewestImage()
	if err != nil {
		return false, err
	}
	defer v.Close()
	var entries []meta.Name
	var unlisted error
	send := func() error {
		op := meta.FollowSharing{Entries: entries, Time: metaNow()}
		entries, found = nil, true
		return s.apply(ctx, op)
	}
	err = s.eachUnconverted(ctx, v, func(d *descent, e meta.Dentry) error {
		switch private, err := s.private(v, e.Inode); {
		case e.Inode.Ino == s.top.Ino || e.Inode.Shared == e.Inode.Ino:
			return fault.New("shared", fault.Conflict, "another command has changed the folder meanwhile")
		case err != nil || !e.Inode.CanFollow(&s.top):
			return err
		case private && !s.listed[e.Inode.Ino]:
			unlisted = fault.New("shared", fault.Conflict, "%q has appeared meanwhile, and is private", d.path(e.Name))
			return nil
		}
		entries = append(entries, meta.Name{Dir: d.levels[len(d.levels)-1].dir, Name: e.Name, Child: e.Inode.Ino})
		if len(entries) < meta.FollowMax {
			return nil
		}
		return send()
	})
	if err == nil && len(entries) > 0 {
		err = send()
	}
	return found, cmp.Or(err, unlisted)
}

// reach takes the folder to a stage.
func (s *sharing) reach(ctx context.Context, stage meta.SharingStage) error {
	folder := meta.SharedFolder{Dir: s.top.Ino, GID: s.top.GID, Stage: stage}
	return s.apply(ctx, meta.SetSharing{Folder: folder, Time: metaNow()})
}

// apply proposes op once its inodes are delegated to no mount.
func (s *sharing) apply(ctx context.Context, op meta.Op) error {
	for {
		if err := s.in.undelegate(ctx, meta.Touches(op).Inos...); err != nil {
			return err
		}
		if _, err := s.in.Store.Apply(ctx, op); !errors.Is(err, fault.Delegated) {
			return err
		}
	}
}
