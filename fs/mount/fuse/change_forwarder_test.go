//go:build linux

package fuse

import (
	"dfs/cluster/state"
	"dfs/fs/fstest"
	"dfs/fs/meta"
)

// changeForwarder passes applied changes on to the file system of a drive.
type changeForwarder struct{ d *fstest.Drive }

func (h changeForwarder) Applied(a state.AppliedEntry) { h.d.FS.Applied(meta.ChangeOf(a)) }
func (h changeForwarder) Reset(uint64)                 { h.d.FS.Reset() }
