package vfs_test

import (
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
)

// TestContract runs the contract without background work.
func TestContract(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		return fstest.Paths(fstest.NewDrive(t, vfs.Options{}).FS)
	})
}

// TestContractWithBackgroundWork runs the contract with background work, and tiny files in their inodes.
func TestContractWithBackgroundWork(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		d := fstest.NewDrive(t, vfs.Options{Inline: func() bool { return true }})
		runInBackground(t, d.FS)
		return fstest.Paths(d.FS)
	})
}

// TestContractWithSmallBuffers runs the contract with buffers so small that writes flush all the time.
func TestContractWithSmallBuffers(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		d := fstest.NewDrive(t, vfs.Options{DirtyBytes: 16 << 10, FileBytes: 8 << 10})
		return fstest.Paths(d.FS)
	})
}

// TestContractWithAnswersBeforeRelease runs the contract on a store that can answer before a release.
func TestContractWithAnswersBeforeRelease(t *testing.T) {
	fstest.Run(t, func(t *testing.T) fstest.Tree {
		fs, _, _, _ := newGatedMounts(t, vfs.Options{DirtyBytes: 64 << 10, FileBytes: 32 << 10})
		runInBackground(t, fs)
		return fstest.Paths(fs)
	})
}
