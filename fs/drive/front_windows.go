package drive

import (
	"context"
	"hash/crc32"
	"log/slog"
	"slices"

	"dfs/cluster/roster"
	"dfs/fs/mount"
	"dfs/fs/mount/winfsp"
	"dfs/net/cluster"
)

var _ changeNotifier = (*winfsp.Server)(nil)

// mountFront does nothing: cgofuse cannot mount before there is a file system.
func mountFront(context.Context, Config, *roster.Roster, *slog.Logger) (OSMountFrontend, error) {
	return nil, nil
}

// connectFront makes the drive appear.
func (d *Mount) connectFront(ctx context.Context) (OSMountFrontend, error) {
	var users []string
	for _, name := range []string{d.Config.MountUser, ""} { // tasks and backups run as this process's user
		sid, err := mount.Account(name)
		if err != nil {
			return nil, err
		}
		users = append(users, sid)
	}

	person, err := mount.ParsePerson(d.Config.MountAs)
	if mount.IsPersonName(d.Config.MountAs) {
		person, err = d.FindPerson(ctx, d.Config.MountAs)
	}
	if err != nil {
		return nil, err
	}

	s, err := winfsp.Mount(ctx, d.Config.Mount, d.FS, winfsp.Options{
		Source:     d.Config.Data,
		Label:      d.ID.Name,
		Serial:     crc32.ChecksumIEEE(d.ID.Cluster[:]),
		Users:      slices.Compact(users),
		AllowOther: d.Config.AllowOther,
		Person:     person,
		Log:        d.Log,
		Squash:     func() bool { return d.Roster.Role() != cluster.Admin },
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}
