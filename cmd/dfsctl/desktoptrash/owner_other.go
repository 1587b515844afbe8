//go:build !unix

package desktoptrash

import "io/fs"

func isOwn(fs.FileInfo) bool { return false }
