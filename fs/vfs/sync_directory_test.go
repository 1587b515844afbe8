package vfs_test

import (
	"context"
	"errors"
	"testing"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// noDelegations reports that nothing is delegated.
type noDelegations struct{}

func (noDelegations) Delegated(meta.Ino) bool                          { return false }
func (noDelegations) HasWriteBack(meta.Ino) bool                       { return false }
func (noDelegations) InOldDir(meta.Ino) bool                           { return false }
func (noDelegations) InWriteBackTree(meta.Ino) bool                    { return false }
func (noDelegations) HasWriteBackByRule(meta.Ino) bool                 { return false }
func (noDelegations) IsCreationQueued(meta.Ino) bool                   { return false }
func (noDelegations) SlotPrecedesNames(meta.Ino) bool                  { return false }
func (noDelegations) BeginFsync() func()                               { return func() {} }
func (noDelegations) ReserveSlot(meta.Ino) uint64                      { return 0 }
func (noDelegations) FreeSlot(meta.Ino, uint64)                        {}
func (noDelegations) MarkEnding(meta.Ino)                              {}
func (noDelegations) WaitLogged(context.Context) error                 { return nil }
func (noDelegations) WaitLoggedFor(context.Context, ...meta.Ino) error { return nil }
func (noDelegations) HasQueuedOps(meta.Ino) bool                       { return false }
func (noDelegations) GiveUp(context.Context, meta.Ino) error           { return nil }

// If the log has refused a change in a directory, the next fsync of the directory reports it, once.
func TestFsyncOfADirectoryReportsRefusedChanges(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	fs := d.Remount(d.Meta, d.Blocks, coherencetest.SingleMount{Store: d.Meta},
		vfs.Options{Delegations: noDelegations{}})

	h, err := fs.Opendir(bg, meta.Root)
	must(t, err)

	must(t, fs.Fsyncdir(bg, h))
	fs.NoteRefused(meta.Root, fault.Exist)
	if err := fs.Fsyncdir(bg, h); !errors.Is(err, fault.Exist) {
		t.Errorf("fsync after a refusal: %v", err)
	}
	must(t, fs.Fsyncdir(bg, h))
}
