package mount

import "dfs/net/mountinfo"

// Table returns the mounts that this process sees, lower ones first.
func Table() ([]mountinfo.Mount, error) { return mountinfo.Read(mountinfo.Self) }
