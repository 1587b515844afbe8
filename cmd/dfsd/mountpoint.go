package main

import (
	"log/slog"
	"os"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/fs/mount"
	"dfs/net/fault"
)

// A dead mount gives errors, but the directory beneath it would accept writes. So dfsd never removes a bind mount, and
// does not remove its own mount because of a failure.

// prepareMountPoint creates the mount point if it is missing. A dead mount there stays until the drive replaces it. The
// caller has the lock, so no daemon serves the mounts of this data directory. If they are held, they will work again.
func prepareMountPoint(cfg peerconf.Config, mountsHeld bool, log *slog.Logger) error {
	mounts, err := mounttab.Mounts()
	if err != nil {
		return err
	}

	for _, m := range mounts {
		if m.Data == cfg.Data && m.Point != cfg.Mount && !mountsHeld {
			log.Warn("a bind mount of an earlier daemon gives errors", "mount", m.Point, "next",
				mounttab.RebindHint(m.Point))
		}
	}

	if cfg.Mount == "" || peerdir.CountOwnMounts(cfg.Data, cfg.Mount) > 0 || mounttab.IsDead(cfg.Mount) {
		return nil
	}
	for _, m := range mounts {
		if m.Point == cfg.Mount && m.Data != cfg.Data {
			return cli.Hint(fault.New("mount", fault.Busy, "%s is the mount of the peer in %s", m.Point, m.Data),
				"choose another --mount")
		}
	}

	if _, err := os.Lstat(cfg.Mount); err == nil {
		return nil // the peer reports errors when it checks the mount point again
	}
	if err := mount.MakePoint(cfg.Mount); err != nil {
		return cli.Hint(fault.New("mount point", fault.Permission, "%s cannot be made: %v", cfg.Mount, err),
			"choose another --mount")
	}
	return nil
}
