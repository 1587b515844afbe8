// Package fspath compares slash-separated paths, such as those within the drive. It does not access a file system.
package fspath

import (
	"path"
	"strings"
)

// IsWithin reports whether name is dir or lies below it. Both must be clean, except that dir may end with a slash. The
// root is "/" or "", and "." contains every relative path. The comparison is case-sensitive.
func IsWithin(name, dir string) bool {
	if dir == "." {
		return !path.IsAbs(name)
	}
	rest, found := strings.CutPrefix(name, strings.TrimSuffix(dir, "/"))
	return found && (rest == "" || rest[0] == '/')
}
