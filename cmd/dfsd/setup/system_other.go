//go:build !linux

package setup

import (
	"io/fs"
	"os"
)

// The command refuses other systems before it calls these.

func newFolderOwnerAndAccess(fs.FileInfo) folderOwnerAndAccess { return folderOwnerAndAccess{} }

func discardInput(*os.File) {}

func freeBytes(string) int64 { return 0 }
