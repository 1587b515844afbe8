//go:build !linux

package carry

import (
	"io/fs"
	"os"
)

func copyAttributes(to, _ *os.File, info fs.FileInfo) error {
	_ = to.Chmod(info.Mode().Perm()) // Windows refuses it for an open directory
	return nil
}

func checkCanEmpty(*os.File) error { return nil }

func syncDir(*os.Root) error { return nil }

func isOwnedByCaller(fs.FileInfo) bool { return true }
