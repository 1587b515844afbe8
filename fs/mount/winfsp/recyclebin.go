package winfsp

import (
	"strings"

	"dfs/net/fault"
)

// recycleBin is the directory in the root of a volume into which Explorer moves deleted files.
const recycleBin = "$RECYCLE.BIN"

var errRecycleBin = fault.New("create", fault.Permission, "the drive has its own trash, and no Recycle Bin")

// checkOutsideRecycleBin refuses a new name for the Recycle Bin, or anywhere in it. Files that are moved there lose the
// protection of their private directories, and miss the drive's trash.
func (pf *pathFS) checkOutsideRecycleBin(shownPath string) error {
	top, _, _ := strings.Cut(strings.TrimLeft(shownPath, "/"), "/")
	if pf.usesWindowsRules && strings.EqualFold(top, recycleBin) {
		return errRecycleBin
	}
	return nil
}
