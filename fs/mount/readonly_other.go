//go:build !linux

package mount

import "dfs/net/fault"

// SetFSReadOnly works on Linux only.
func SetFSReadOnly(point string, on bool) error {
	return fault.New("mark "+point, fault.Unsupported, "read-only %v", on)
}
