package driveadmin

import (
	"context"
	"errors"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/descent"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// TreeSettings implements admin.TreeSettingsHandler. Layouts have no index, so it reads all names and each directory.
func (svc *FileAdminService) TreeSettings(
	ctx context.Context, path string, onlyTop bool,
) (doc admin.TreeSettings, err error) {
	if err := svc.Rewrites.PropagateLayouts(ctx); err != nil {
		return doc, err
	}

	err = svc.WithInode(ctx, path, func(v *meta.StateView, top meta.Inode) error {
		if top.Type != meta.Dir {
			return fault.New(path, fault.NotDir, "only directories have settings")
		}

		settingsByDir, err := indexedSettings(v, top.Ino)
		if err != nil {
			return err
		}

		walker := descent.Walker{List: v.Entries}
		ancestorLayouts := []placement.Layout{}
		_, err = walker.Run(meta.Dentry{Name: ".", Inode: top}, func(e meta.Dentry) (bool, error) {
			if e.Inode.Type != meta.Dir {
				return true, nil
			}
			dir, err := v.Stat(e.Inode.Ino)
			if err != nil {
				return false, err
			}

			settings := settingsByDir[dir.Ino]
			depth := walker.Depth()

			// A layout is listed only where it differs from that of the parent.
			if ancestorLayouts = append(ancestorLayouts[:depth], dir.Layout); depth == 0 ||
				ancestorLayouts[depth-1] != dir.Layout {
				settings.Layout = dir.Layout.String()
			}
			if dir.Shared == dir.Ino {
				settings.SharedBy = new(svc.IDs.Groups.Here(dir.GID))
			}

			if settings != (admin.DirSettings{}) {
				settings.Path = admin.Path(walker.Path(e.Name))
				doc.Directories = append(doc.Directories, settings)
			}
			return !onlyTop, fault.WrapKind("settings", fault.Canceled, ctx.Err())
		})
		return err
	})
	return doc, err
}

// indexedSettings returns the quotas, schedules, exclusions and rules of at least top and all below it.
func indexedSettings(v *meta.StateView, top meta.Ino) (map[meta.Ino]admin.DirSettings, error) {
	dirs, err := v.SettingsBelow(top)
	quotas, qerr := v.Quotas()
	schedules, serr := v.Schedules()
	excluded, xerr := v.Exclusions()
	if err = errors.Join(err, qerr, serr, xerr); err != nil {
		return nil, err
	}

	settings := map[meta.Ino]admin.DirSettings{}
	for _, ino := range append(dirs, top) {
		dir, err := v.Stat(ino)
		if err != nil {
			return nil, err
		}
		retention, from, err := v.TrashRule(dir)
		if err != nil {
			return nil, err
		}
		commit, err := backedUpCommit(v, dir, ino == top)
		if err != nil {
			return nil, err
		}

		s := admin.DirSettings{Commit: commit}
		if from == ino || (ino == top && from != 0) {
			s.Trash = trash.FormatRetention(retention)
		}
		settings[ino] = s
	}

	for _, q := range quotas {
		s := settings[q.Dir]
		s.Quota = admin.QuotaLimits{Bytes: quotaLimit(q.MaxBytes), Files: quotaLimit(q.MaxFiles)}
		settings[q.Dir] = s
	}

	for _, schedule := range schedules {
		s := settings[schedule.Dir]
		s.Schedule = schedule.Text()
		settings[schedule.Dir] = s
	}

	for _, dir := range excluded {
		s := settings[dir]
		s.Excluded = true
		settings[dir] = s
	}
	return settings, nil
}
