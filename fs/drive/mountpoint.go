package drive

import (
	"dfs/cluster/datadir"
	"dfs/fs/mount"
	"dfs/fs/mount/fuse"
)

// CheckMountPoint refuses a mount point that cannot be used, before a cluster is created or a token is used. It accepts
// a dead mount of an earlier daemon, which mounting the drive removes.
func CheckMountPoint(c Config) error {
	if c.Mount == "" || c.Kernel != nil {
		return nil
	}
	if err := mount.CheckReady(); err != nil {
		return err
	}
	if _, err := mount.Account(c.MountUser); err != nil {
		return err
	}

	entry, err := mount.TopMountAt(c.Mount)
	if err != nil {
		return err
	}
	if entry != nil && entry.Type == "fuse."+fuse.Subtype && entry.Source == c.Data {
		return nil
	}
	return mount.CheckPointOver(c.Mount, datadir.HasMounted(c.Data, c.Mount))
}

// hiddenFileLister is a mount that may hide local files.
type hiddenFileLister interface {
	HiddenFiles() (problem string, names []string)
}

var _ hiddenFileLister = (*fuse.Server)(nil)

// HiddenFiles is mount.CoveredDir.HiddenFilesProblem for the files that programs wrote below the mount.
func (d *Mount) HiddenFiles() (problem string, names []string) {
	c, ok := d.front().(hiddenFileLister)
	if !ok {
		return "", nil
	}
	return c.HiddenFiles()
}
