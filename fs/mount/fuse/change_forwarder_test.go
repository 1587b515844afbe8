//go:build linux

package fuse

import (
	"dfs/cluster/state"
	"dfs/fs/fstest"
	"dfs/fs/meta"
)

// changeForwarder passes applied changes on to the file system of a drive.
type changeForwarder struct{ drive *fstest.Drive }

func (f changeForwarder) Applied(a state.AppliedEntry) { f.drive.FS.Applied(meta.ChangeOf(a)) }
func (f changeForwarder) Reset(uint64)                 { f.drive.FS.Reset() }
