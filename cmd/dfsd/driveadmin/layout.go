package driveadmin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const layoutChangesMax = 64 // maximum of files whose layout changes at once

// ConvertLayout implements admin.ConversionHandler.
func (svc *FileAdminService) ConvertLayout(ctx context.Context, path string) (admin.Conversion, error) {
	top, err := svc.lookupDir(ctx, path)
	role := svc.Roster.Role()
	if err == nil && role == cluster.Admin {
		// Afterwards, a subdirectory that differs from its parent has a layout of its own.
		if err = svc.Rewrites.PropagateLayouts(ctx); err == nil {
			top, err = svc.lookupDir(ctx, path)
		}
	}
	if err != nil {
		return admin.Conversion{}, err
	}

	var changes errgroup.Group
	changes.SetLimit(layoutChangesMax)
	converter := newTreeConverter(top.Layout, func(ino meta.Ino, want placement.Layout) {
		changes.Go(func() error { return access.IgnoreNotExist(svc.changeLayout(ctx, ino, want)) })
	})
	unlistedDirs, err := walkNames(ctx, svc, top, convertedDir{path: path}, converter.visit)
	if err == nil {
		converter.finishHardLinks()
	}
	if err = errors.Join(err, changes.Wait()); err != nil {
		return admin.Conversion{}, err
	}

	if role != cluster.Admin {
		// The log would refuse the new stripes and packs, and the other peers would refuse to delete them.
		return admin.Conversion{}, fault.Advise(fault.New("convert", fault.Permission,
			"the files get the layout, but a peer with the role %s cannot convert them", role),
			"wait until the leader does it, an hour after their last write; or use an admin's machine")
	}

	conversion, err := conversionOf(svc.Rewrites.RequestConversion(path, converter.files))
	conversion.Unchanged = converter.tally.report(unlistedDirs)
	return conversion, err
}

// withRedundancyOf returns l with the copies, shards and zones of dir. A conversion changes only these settings.
func withRedundancyOf(dir, l placement.Layout) placement.Layout {
	l = l.As(dir.Redundancy())
	l.Zones = dir.Zones
	return l
}

// Conversion implements admin.ConversionHandler.
func (svc *FileAdminService) Conversion(_ context.Context, path string) (admin.Conversion, error) {
	return conversionOf(svc.Rewrites.ConversionStatus(path))
}

func conversionOf(r rewrite.ConvertStatus, err error) (admin.Conversion, error) {
	return admin.Conversion{
		Path:    r.Path,
		Running: r.Running,
		Files:   r.Files,
		Bytes:   r.Bytes,
		Stripes: r.Stripes,
		Packed:  r.Packed,
		Left:    r.Left,
		Note:    r.Note,
	}, err
}

// PlanLayout implements admin.ConversionHandler.
func (svc *FileAdminService) PlanLayout(ctx context.Context, path, text string) (admin.LayoutPlan, error) {
	top, err := svc.lookupDir(ctx, path)
	if err != nil {
		return admin.LayoutPlan{}, err
	}

	layout, commit, err := plannedLayout(top, text)
	if err != nil {
		return admin.LayoutPlan{}, err
	}

	checker := placement.RedundancyCheckerFor(svc.Roster.View())
	plan := layoutCost(layout, checker.MemberCount())
	if far := len(checker.FarMembers()); !staysOffFarPeers(checker, layout) {
		plan.Space += float64(far)
		plan.Failures += far
	}
	plan.Path = path
	plan.Layout = svc.describeLayout(layout)
	if commit == admin.CommitWriteBack {
		svc.describeWriteBack(&plan.Layout)
	}

	if plan.Replicas, err = svc.replicaSpace(ctx, top, layout); err != nil {
		return plan, err
	}

	var files []meta.Ino
	unlistedDirs, err := svc.walkFiles(ctx, top, func(file meta.Inode) { files = append(files, file.Ino) })
	if err != nil {
		return plan, err
	}
	if unlistedDirs > 0 {
		plan.Layout.Note = strings.TrimPrefix(fmt.Sprintf("%s; you may not list %d of the directories, so their "+
			"contents are left out", plan.Layout.Note, unlistedDirs), "; ")
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return plan, err
	}
	defer v.Close()
	for _, ino := range files {
		bytes, stored, err := fileUsage(ctx, v, ino)
		if err = access.IgnoreNotExist(err); err != nil {
			return plan, err
		}
		plan.Files++
		plan.Bytes += bytes
		plan.Now += stored
	}

	plan.Then = int64(plan.Space * float64(plan.Bytes))
	return plan, nil
}

// plannedLayout returns the layout that the settings in text would give dir, and the value of their setting "commit".
func plannedLayout(dir meta.Inode, text string) (_ placement.Layout, commit string, _ error) {
	commit, text = cutWriteBack(text)
	rule, text, err := trash.CutRule(dir.Ino, text)
	if err != nil || (rule != nil && text == "") {
		return dir.Layout, commit, err
	}
	layout, err := dir.Layout.With(text)
	return layout, commit, err
}

// fileUsage returns the number of a file's data bytes without holes, and the disk space of its replicas and its part of
// stripes.
func fileUsage(ctx context.Context, v *meta.StateView, ino meta.Ino) (bytes, stored int64, err error) {
	for off := int64(0); ; {
		extents, err := v.ExtentsFrom(ino, off, wherePage)
		if err != nil || len(extents) == 0 {
			return bytes, stored, err
		}
		for _, e := range extents {
			if e.Inline != "" { // no layout changes what it takes
				continue
			}
			n := e.Span.Bytes()
			bytes += n
			stored += n * int64(len(e.Location.Peers)) / int64(max(1, e.Location.Data))
		}
		off = extents[len(extents)-1].End()
		if ctx.Err() != nil {
			return 0, 0, fault.WrapKind("layout", fault.Canceled, ctx.Err())
		}
	}
}

// layoutCost returns the cost of layout for each byte in a cluster with this number of peers.
func layoutCost(layout placement.Layout, members int) admin.LayoutPlan {
	copies := max(1, min(placement.TargetCopies(layout, members), members))
	// too few peers for a stripe, so the data stays replicated
	if !layout.IsStriped() || int(layout.Data)+int(layout.Parity) > members {
		return admin.LayoutPlan{Space: float64(copies), Failures: copies - 1, Repair: 1}
	}
	k := float64(layout.Data)
	m := float64(layout.Parity)
	return admin.LayoutPlan{Space: (k + m) / k, Failures: int(layout.Parity), Repair: k}
}

// lookupDir returns the inode that a path names, which must be a directory.
func (svc *FileAdminService) lookupDir(ctx context.Context, path string) (top meta.Inode, err error) {
	err = svc.WithInode(ctx, path, func(_ *meta.StateView, i meta.Inode) error {
		top = i
		if i.Type != meta.Dir {
			return fault.New(path, fault.NotDir, "a layout is a directory's")
		}
		return nil
	})
	return top, err
}

// changeLayout changes the layout of a file or directory, but not its timestamps.
func (svc *FileAdminService) changeLayout(ctx context.Context, ino meta.Ino, layout placement.Layout) error {
	set := meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: layout}
	_, err := svc.setAttr(ctx, set)
	return err
}

func (svc *FileAdminService) setAttr(ctx context.Context, set meta.SetAttr) (meta.Result, error) {
	if svc.Delegations == nil {
		return svc.Store.Apply(ctx, set)
	}
	if err := svc.Delegations.GiveUp(ctx, set.Ino); err != nil { // with commit=close it is never delegated
		return meta.Result{}, err
	}
	return svc.Delegations.Apply(ctx, set)
}
