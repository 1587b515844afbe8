//go:build linux

package fuse

import (
	"dfs/cluster/state"
	"dfs/fs/fstest"
	"dfs/fs/meta"
)

// hears passes applied changes on to the file system of a drive.
type hears struct{ d *fstest.Drive }

func (h hears) Applied(a state.AppliedEntry) { h.d.FS.Applied(meta.ChangeOf(a)) }
func (h hears) Reset(uint64)                 { h.d.FS.Reset() }
