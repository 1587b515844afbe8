package meta

import (
	"errors"
	"maps"
	"slices"
)

// SettingsBelow returns, in order, the directories below top that have a setting of their own, and all directories
// between them and top. A setting is a shared folder, a quota, a snapshot, a schedule of snapshots or an exclusion from
// it, or a rule for the trash or for write-back. It reads the lists of these settings, and does not walk the tree.
func (v *StateView) SettingsBelow(top Ino) ([]Ino, error) {
	var dirs []Ino
	snapshots, err := v.Snapshots()
	for _, s := range snapshots {
		dirs = append(dirs, s.Dir)
	}

	folders, ferr := v.SharedFolders()
	err = errors.Join(err, ferr)
	for _, f := range folders {
		dirs = append(dirs, f.Dir)
	}

	// These keys name the directories with quotas, schedules, rules for the trash, exclusions and write-back rules.
	for _, kind := range []byte{'Q', 'N', 'R', 'X', '+'} {
		err = errors.Join(err, v.r.Scan(keyPrefix(kind), nil, func(k, _ []byte) bool {
			dirs = append(dirs, Ino(uint64At(k, 2)))
			return true
		}))
	}

	// Walk up from each directory, and keep the chain if it reaches top.
	slices.Sort(dirs)
	below := map[Ino]bool{}
	for _, dir := range slices.Compact(dirs) {
		var chain []Ino
		for err == nil && dir != top && dir > Root && len(chain) < depthMax {
			var n Inode
			if n, _, err = getInode(v.r, dir); n.Nlink == 0 {
				break
			}
			chain = append(chain, dir)
			dir = n.Parent
		}
		for i := 0; dir == top && i < len(chain); i++ {
			below[chain[i]] = true
		}
	}
	return slices.Sorted(maps.Keys(below)), err
}
