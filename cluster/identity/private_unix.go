//go:build unix

package identity

import (
	"os"

	"dfs/net/fault"
)

// checkPrivate returns fault.Permission if other users than the owner may access path.
func checkPrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fault.WrapKind("identity", fault.Other, err)
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return fault.New("identity", fault.Permission, "%s is open to others (mode %04o): chmod go= %s", path, mode,
			path)
	}
	return nil
}
