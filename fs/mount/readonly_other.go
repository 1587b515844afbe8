//go:build !linux

package mount

import "dfs/net/fault"

// SetReadOnly works on Linux only.
func SetReadOnly(point string, on bool) error {
	return fault.New("mark "+point, fault.Unsupported, "read-only %v", on)
}
