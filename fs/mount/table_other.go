//go:build !linux

package mount

import "dfs/cluster/mountinfo"

// Table returns nothing, because this package cannot read this system's mounts.
func Table() ([]mountinfo.Mount, error) { return nil, nil }

// Watch is for systems whose mounts can be read.
type Watch struct{}

// Changed returns false.
func (*Watch) Changed() bool { return false }

// Close does nothing.
func (*Watch) Close() {}
