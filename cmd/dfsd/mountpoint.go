package main

import (
	"log/slog"
	"os"

	"github.com/spf13/pflag"

	"dfs/cluster/datadir"
	"dfs/cmd/internal/cli"
	"dfs/fs/mount"
	"dfs/net/fault"
)

// A dead mount gives errors, but the directory beneath it would accept writes. So dfsd never removes a bind mount, and
// does not remove its own mount because of a failure.

// usualPoint returns where a start without flags mounts the drive of the peer in data; "": nowhere, or unknown.
func usualPoint(data string) string {
	cfg, _, err := cli.Resolve(data, pflag.NewFlagSet("", pflag.ContinueOnError), os.LookupEnv)
	if err != nil {
		return ""
	}
	return cfg.Mount
}

// ownMounts counts the mounts that daemons of data have made at point. Before Linux 6.5 each crash adds one.
func ownMounts(data, point string) (n int) {
	mounts, _ := cli.Mounts()
	for _, m := range mounts {
		if m.Data == data && m.Point == point && m.Root == "" {
			n++
		}
	}
	return n
}

// detachOwn removes the mounts that daemons of data have left at point.
func detachOwn(data, point string, log *slog.Logger) {
	for range ownMounts(data, point) {
		if err := cli.Detach(point); err != nil {
			log.Warn("a dead mount may be left; the next start replaces it", "mount", point, "err", err)
		}
	}
}

// endMount unmounts the drive, in case the daemon has not. failed says that the peer has ended by itself while programs
// may count on the drive. The mount then stays, unless the peer was removed from its cluster.
func (s *supervisor) endMount(failed bool) {
	if !failed || datadir.Farewell(s.cfg.Data) != "" {
		detachOwn(s.cfg.Data, s.cfg.Mount, s.log)
	} else if ownMounts(s.cfg.Data, s.cfg.Mount) > 0 {
		s.log.Warn("the mount stays and gives errors, so that programs do not write to the local disk; "+
			"the next start replaces it, and fusermount3 -uz removes it", "mount", s.cfg.Mount)
	}
}

// prepareMountPoint creates the mount point if it is missing. A dead mount there stays until the drive replaces it. The
// caller has the lock, so no daemon serves the mounts of this data directory. If they are held, they will work again.
func prepareMountPoint(cfg cli.Config, held bool, log *slog.Logger) error {
	mounts, err := cli.Mounts()
	if err != nil {
		return err
	}
	for _, m := range mounts {
		if m.Data == cfg.Data && m.Point != cfg.Mount && !held {
			log.Warn("a bind mount of an earlier daemon gives errors", "mount", m.Point, "next", cli.Rebind(m.Point))
		}
	}
	if cfg.Mount == "" || ownMounts(cfg.Data, cfg.Mount) > 0 || cli.Dead(cfg.Mount) {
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
	if err := mount.Make(cfg.Mount); err != nil {
		return cli.Hint(fault.New("mount point", fault.Permission, "%s cannot be made: %v", cfg.Mount, err),
			"choose another --mount")
	}
	return nil
}
