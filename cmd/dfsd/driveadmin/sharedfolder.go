package driveadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/sharing"
	"dfs/net/fault"
)

var stageText = map[meta.SharingStage]string{
	meta.NotShared:     admin.FolderNone,
	meta.SharingBegins: admin.FolderAdding,
	meta.FullyShared:   admin.FolderShared,
	meta.SharingEnds:   admin.FolderRemoving,
}

// SharedFolders implements admin.SharedFolderHandler.
func (svc *FileAdminService) SharedFolders(ctx context.Context) (l admin.SharedFolders, err error) {
	svc.catchUp(ctx)
	user := access.Actor(ctx, svc.IDs, svc.Roster.Role())
	err = svc.WithInode(ctx, "/", func(v *meta.StateView, _ meta.Inode) error {
		all, err := svc.sharedFolders(v)
		l.Folders = slices.DeleteFunc(all, func(f admin.SharedFolder) bool { return !canReach(v, user, f.Path) })
		return err
	})
	return l, err
}

// canReach reports whether a user may enter all directories above a path.
func canReach(v *meta.StateView, user access.User, path admin.Path) bool {
	_, err := access.ResolvePath(user.View(v), string(path), func(meta.Inode) bool { return true })
	return !errors.Is(err, fault.Permission)
}

// sharedFolders returns the folders that are in the tree, sorted by their paths.
func (svc *FileAdminService) sharedFolders(v *meta.StateView) ([]admin.SharedFolder, error) {
	all, err := v.SharedFolders()
	list := []admin.SharedFolder{}
	for i := 0; i < len(all) && err == nil; i++ {
		var f admin.SharedFolder
		if f, err = svc.describeFolder(v, all[i]); f.Path != "" {
			list = append(list, f)
		}
	}
	slices.SortFunc(list, func(a, b admin.SharedFolder) int { return cmp.Compare(a.Path, b.Path) })
	return list, err
}

func (svc *FileAdminService) describeFolder(
	v *meta.StateView, f meta.SharedFolder,
) (admin.SharedFolder, error) {
	paths, err := v.Paths(f.Dir)
	if err != nil {
		return admin.SharedFolder{}, err
	}
	gid := svc.IDs.Groups.Here(f.GID)
	d := admin.SharedFolder{
		Path:  admin.Path(paths[0]),
		Ino:   uint64(f.Dir),
		GID:   gid,
		Group: fmt.Sprint(gid),
		State: stageText[f.Stage],
	}
	if g, err := user.LookupGroupId(d.Group); err == nil {
		d.Group = g.Name
	}
	return d, nil
}

// sharedFolderSetupRun is one call of Share.
type sharedFolderSetupRun struct {
	service *FileAdminService
	doc     admin.Sharing
	sharing.FolderPermsConversion
}

// Share implements admin.SharedFolderHandler.
func (svc *FileAdminService) Share(ctx context.Context, path string, req admin.ShareAsk) (admin.Sharing, error) {
	setup := sharedFolderSetupRun{
		service: svc,
		FolderPermsConversion: sharing.FolderPermsConversion{
			Newest: svc.Store.NewestFullView,
			Apply:  svc.applyUndelegated,
		},
	}
	if _, err := svc.Flushes.FlushAll(ctx); err != nil {
		return setup.doc, err
	}

	svc.catchUp(ctx)
	err := svc.WithInode(ctx, path, func(v *meta.StateView, dir meta.Inode) error {
		if err := setup.prepare(v, dir, path, req); err != nil {
			return err
		}
		survey, err := setup.Survey(ctx, v, admin.SharingPaths)
		setup.doc.Changed = survey.Changed
		setup.doc.Private = survey.Private.Count
		setup.doc.Linked = survey.Linked.Count
		setup.doc.PrivatePaths = pathsOf(survey.Private)
		setup.doc.LinkedPaths = pathsOf(survey.Linked)
		return err
	})
	if err != nil || req.DryRun || (setup.doc.Private > 0 && !req.Yes) {
		return setup.doc, err
	}

	finalStage, err := setup.Run(ctx)
	if err != nil {
		return setup.doc, fault.Advise(err, "the same command again")
	}
	setup.doc.Done = true
	setup.doc.State = stageText[finalStage]
	return setup.doc, nil
}

func pathsOf(s sharing.PathSample) []admin.Path {
	paths := []admin.Path{}
	for _, p := range s.Paths {
		paths = append(paths, admin.Path(p))
	}
	return paths
}

// prepare checks that the request is possible for dir, and notes its aim.
func (s *sharedFolderSetupRun) prepare(
	v *meta.StateView, dir meta.Inode, path string, req admin.ShareAsk,
) error {
	switch {
	case dir.Type != meta.Dir:
		return fault.New(path, fault.NotDir, "only a directory can be shared")
	case dir.Ino == meta.Root || dir.Ino.InSnapshot():
		return fault.Advise(fault.New("shared", fault.Refused, "the whole drive and snapshots cannot be shared"),
			"name a folder in the drive")
	}

	s.Top = meta.Inode{Ino: dir.Ino, Shared: dir.Ino, GID: s.service.IDs.Groups.Drive(req.GID)}
	if req.Remove {
		s.Top.Shared = 0
		s.Top.GID = dir.GID
	}

	folders, err := s.service.sharedFolders(v)
	if err == nil {
		s.doc.SharedFolder, err = s.service.describeFolder(v, meta.SharedFolder{Dir: dir.Ino, GID: s.Top.GID})
	}
	if err != nil {
		return err
	}
	isInside := func(a, b admin.Path) bool { return strings.HasPrefix(string(a), string(b)+"/") }
	for _, f := range folders {
		switch {
		case f.Ino == s.doc.Ino:
			s.doc.State = f.State
		case isInside(s.doc.Path, f.Path):
			return fault.Advise(fault.New("shared", fault.Refused, "%q is part of the shared folder %q", path, f.Path),
				"move it out of that folder first")
		case isInside(f.Path, s.doc.Path) && !req.Remove:
			return fault.Advise(fault.New("shared", fault.Refused, "%q contains the shared folder %q", path, f.Path),
				"dfsctl shared remove for that folder first")
		}
	}
	if req.Remove && s.doc.State == admin.FolderNone {
		return fault.Advise(fault.New("shared", fault.NotExist, "%q is not a shared folder", path),
			"dfsctl shared list")
	}

	s.doc.Unreachable = !canReach(v, access.User{Subject: s.Member()}, s.doc.Path)
	s.doc.OpenToOthers = dir.Mode&acl.MaySearch != 0
	return nil
}

// applyUndelegated proposes op once its inodes are delegated to no mount.
func (svc *FileAdminService) applyUndelegated(ctx context.Context, op meta.Op) error {
	for {
		if err := svc.Undelegate(ctx, meta.Touches(op).Inos...); err != nil {
			return err
		}
		if _, err := svc.Store.Apply(ctx, op); !errors.Is(err, fault.Delegated) {
			return err
		}
	}
}
