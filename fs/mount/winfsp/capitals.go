package winfsp

import (
	"cmp"
	"strings"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// normalizePath returns the spelling under which the Windows kernel is to know a path.
//
// WinFsp puts our notifications into capitals, and Windows compares them with the names of watched directories byte by
// byte. So directories are in capitals here. Files keep their spelling. So does the last name if open is false, because
// WinFsp then asks for the entry of a listing.
func (pf *pathFS) normalizePath(path string, open bool) (string, error) {
	p, err := pf.walk("/")
	if err != nil {
		return "", err
	}
	names := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	out := ""
	for i, name := range names {
		parent := p
		if p, err = pf.resolveChild(parent, name); err != nil {
			return "", err
		}
		if p.node.Ino == 0 {
			return "", fault.New("walk", fault.NotExist, "%s", path)
		}

		name = pf.shownName(p.name)
		if upperName := strings.Map(upper, name); upperName != name && p.node.Type == meta.Dir &&
			(open || i < len(names)-1) {
			// Windows builds further paths from this one, so it must not lead to another spelling's directory.
			if twin, err := pf.resolveChild(parent, upperName); err == nil && twin.node.Ino == p.node.Ino {
				name = upperName
			}
		}
		out += "/" + name
	}
	return cmp.Or(out, "/"), pf.checkPathLength(out)
}

// pathBytes is the size of WinFsp's buffers for a path in UTF-8, with its final zero.
const pathBytes = 1024

// checkPathLength refuses a path for WinFsp that cgofuse would cut off. Without an answer of Getpath, WinFsp uses
// capitals.
func (pf *pathFS) checkPathLength(path string) error {
	if pf.usesWindowsRules && len(path) >= pathBytes {
		return fault.New("path", fault.NameTooLong, "%d bytes are too many for WinFsp", len(path))
	}
	return nil
}
