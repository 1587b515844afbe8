//go:build !linux && !windows

package localrpc

import (
	"path/filepath"

	"dfs/net/fault"
)

// pathMax is the length of the longest path of a socket on macOS and the BSDs.
const pathMax = 103

// shortSocketPath refuses long paths, because these systems have no short name for an open directory.
func shortSocketPath(dir, name string) (short string, done func(), err error) {
	if short = filepath.Join(dir, name); len(short) > pathMax {
		err := fault.New("control socket", fault.NameTooLong, "%s has more than %d bytes", short, pathMax)
		return "", nil, fault.Advise(err, "choose a shorter --data")
	}
	return short, func() {}, nil
}
