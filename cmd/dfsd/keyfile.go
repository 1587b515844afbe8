package main

import (
	"log/slog"
	"slices"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

// checkKeyLocation returns an error if a key file can only be read while the drive that it unlocks is mounted, by this
// peer or by another one on this machine. isJoining says that a peer without an identity joins a cluster, which may be
// that of any mount.
func checkKeyLocation(cfg peerconf.Config, file string, isJoining bool) error {
	mounts, _ := peerconf.Drives() // without the list, the peer's own mount point is still known
	ownCluster, _, err := peerdir.Identity(cfg.Data).Cluster()
	if err != nil && !isJoining {
		mounts = nil // a new cluster
	}
	mounts = slices.DeleteFunc(mounts, func(m mounttab.Mount) bool {
		other, _, otherErr := peerdir.Identity(m.Data).Cluster()
		return err == nil && otherErr == nil && other != ownCluster
	})
	if cfg.Mount != "" {
		mounts = append(mounts, mounttab.Mount{Point: cfg.Mount})
	}
	if m, ok := mounttab.FirstOnPath(mounts, file); ok {
		return cli.Hint(fault.New("unlock", fault.Invalid,
			"the key file %s is on the drive at %s, which cannot be read before it is unlocked", file, m.Point),
			"copy the key file to another device, and name the copy with --unlock-file")
	}
	return nil
}

// checkKeyAtStart refuses to lock a new peer with a key file on its drive. A peer that is locked already only gets a
// warning, because it may still have a way to start.
func checkKeyAtStart(cfg peerconf.Config, isNewPeer, isJoining bool, log *slog.Logger) error {
	if cfg.UnlockFile == "" {
		return nil
	}
	err := checkKeyLocation(cfg, cfg.UnlockFile, isJoining)
	if locked, _ := peerdir.Identity(cfg.Data).Locked(); err == nil || (isNewPeer && !locked) {
		return err
	}
	log.Warn("copy the key file to another device, and name the copy with --unlock-file", "err", err)
	return nil
}
