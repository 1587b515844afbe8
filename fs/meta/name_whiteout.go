package meta

import (
	"dfs/cluster/level"
	"dfs/cluster/state"
)

// A whiteout is a character device with the number 0. In the upper directory of Linux's overlay file system, it hides
// the file of the same name in a lower one. No driver has that number, so any user may create a whiteout.

// IsWhiteout reports whether a file of this type and device number is a whiteout.
func IsWhiteout(t InodeType, rdev uint32) bool { return t == CharDev && rdev == 0 }

// whiteout returns the Create for the whiteout that a rename with RenameWhiteout leaves behind.
func (op Rename) whiteout() Create {
	return Create{Dir: op.OldDir, Name: op.OldName, Type: CharDev, UID: op.UID, GID: op.GID, Time: op.Time}
}

// leaveWhiteout creates a whiteout under the name that a rename has just freed.
func (a *opApplier) leaveWhiteout(op Rename) error {
	moved := a.resultInode
	namesBefore := len(a.change.Names)
	if err := a.create(op.whiteout()); err != nil {
		return err
	}

	// The result stays that of the rename. The Change lists the name already, and must list exactly two for a rename.
	a.resultInode, a.change.Names = moved, a.change.Names[:namesBefore]
	return nil
}

// mayCreateType reports whether a user other than root may create this type of file.
func (a *opApplier) mayCreateType(op Create) (bool, error) {
	if !IsWhiteout(op.Type, op.Rdev) {
		return op.Type != CharDev && op.Type != BlockDev, nil
	}
	formatLevel, err := state.NewView(a.tx).Level()
	return formatLevel >= level.Safety, err
}
