//go:build !linux

package mount

import "dfs/net/mountinfo"

// Table returns nothing, because this package cannot read this system's mounts.
func Table() ([]mountinfo.Mount, error) { return nil, nil }
