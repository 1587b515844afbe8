package peerdir

import (
	"errors"
	"os"
	"syscall"

	"dfs/blockstore/disks"
	"dfs/cluster/datadir"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault/oserr"
)

// DiskSettings returns the further disks of a configuration.
func DiskSettings(cfg peerconf.Config) (settings []disks.DiskSpec) {
	for _, d := range cfg.DiskList() {
		settings = append(settings, disks.DiskSpec{Path: d.Path, Limit: d.Bytes})
	}
	return settings
}

// CheckNewDisks refuses the settings of disks that the peer does not have yet, and cannot use.
func CheckNewDisks(cfg peerconf.Config) error {
	opts := datadir.DiskOptions(cfg.Data, cfg.Mount)
	if _, err := disks.ListOffline(cfg.Data); err == nil && peerconf.NearestExisting(cfg.Data) != cfg.Data {
		opts.Data = peerconf.NearestExisting(cfg.Data) // the data directory will be on its file system
	}
	return disks.Check(opts, DiskSettings(cfg))
}

// DiskIsDead reports whether the file system of a directory has failed.
func DiskIsDead(dir string) bool {
	f, err := os.CreateTemp(dir, "probe")
	if err == nil {
		err = errors.Join(f.Sync(), f.Close(), os.Remove(f.Name()))
	}
	return oserr.Is(err, syscall.EIO, syscall.EROFS, syscall.ENXIO)
}
