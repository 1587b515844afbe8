//go:build !linux

package setup

import (
	"io/fs"
	"os"
)

// The command refuses other systems before it calls these.

func newFolderAccess(fs.FileInfo) folderAccess { return folderAccess{} }

func discardInput(*os.File) {}

func freeBytes(string) int64 { return 0 }
