//go:build !unix

package desktoptrash

import "io/fs"

func isOwnedByUser(fs.FileInfo) bool { return false }
