package meta

import (
	"path"
	"slices"
)

// snapshotPath returns the path of an inode in a snapshot, or "" if it finds none. For a shadow it returns the path of
// its file in the newest snapshot that reads the shadow. The path begins with Snapshot.Path, even if the top directory
// has moved since.
func (v *StateView) snapshotPath(ino Ino) (string, error) {
	snapshots, err := v.Snapshots()
	if err != nil {
		return "", err
	}

	membership := newSnapshotMembership(v.r, snapshots)
	snapshotNumber := uint64(0)
	if i := slices.IndexFunc(snapshots, func(s Snapshot) bool { return s.slot == ino.slot() }); i >= 0 {
		ino = LiveIno(ino)
		snapshotNumber = snapshots[i].Number
	} else if ino.IsShadow() {
		ino, snapshotNumber, err = v.fileOfShadow(ino)
	}
	if err == nil {
		snapshotNumber, err = membership.newestContaining(ino, 0, snapshotNumber)
	}
	if err != nil || snapshotNumber == 0 {
		return "", err
	}
	s := snapshots[slices.IndexFunc(snapshots, func(s Snapshot) bool { return s.Number == snapshotNumber })]
	relativePath, found, err := membership.pathIn(s, ino)
	if !found {
		return "", err
	}
	return path.Join(s.Path, SnapshotsName, s.Name, relativePath), nil
}

// PathIn returns the path that an inode has in s, relative to the top of s. ino is its live number. found is false if s
// does not contain the inode.
func (v *StateView) PathIn(s Snapshot, ino Ino) (relativePath string, found bool, err error) {
	return v.SnapshotPaths().PathIn(s, ino)
}

// SnapshotPaths finds the paths of many inodes in the snapshots of one view. It remembers which directories lie in
// which snapshots, so a walk down a path examines each directory once.
type SnapshotPaths struct{ membership *snapshotMembership }

// SnapshotPaths returns a SnapshotPaths that is valid as long as v.
func (v *StateView) SnapshotPaths() *SnapshotPaths {
	return &SnapshotPaths{newSnapshotMembership(v.r, nil)}
}

// PathIn is StateView.PathIn.
func (p *SnapshotPaths) PathIn(s Snapshot, ino Ino) (relativePath string, found bool, err error) {
	if s.Omits(ino) {
		return "", false, nil
	}
	if len(p.membership.cache) > membershipCacheMax {
		clear(p.membership.cache)
	}
	return p.membership.pathIn(s, ino)
}

func (sm *snapshotMembership) pathIn(s Snapshot, ino Ino) (relativePath string, found bool, _ error) {
	for depth := 0; ino != s.Dir; depth++ {
		n, found, err := getInode(snapshotReader{sm.state, s.Number}, ino)
		if err != nil || !found {
			return "", false, err
		}
		name, _, err := sm.nameIn(s, &n)
		if err != nil || name.Dir == 0 || depth == depthMax {
			return "", false, err
		}
		relativePath = path.Join(name.Name, relativePath)
		ino = name.Dir
	}
	return relativePath, true, nil
}

// fileOfShadow returns the file whose old bytes a shadow holds, and the number of the snapshot for which it holds them.
// Both are 0 if the shadow is gone.
func (v *StateView) fileOfShadow(ino Ino) (file Ino, snapshot uint64, err error) {
	n, _, err := getInode(v.r, ino)
	if err != nil {
		return 0, 0, err
	}
	err = scan(v.r, shadowPrefix(n.Parent), nil, func(k, b []byte) (more bool, err error) {
		s, err := decodeShadow(k, b)
		if s.ino == ino {
			file = s.file
			snapshot = s.number
		}
		return file == 0, err
	})
	return file, snapshot, err
}
