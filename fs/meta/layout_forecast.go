package meta

import (
	"slices"

	"dfs/blockstore/placement"
)

// LayoutForecast gives the target layouts by which data is judged. It predicts which files will get more redundancy
// from PropagateLayout ops that are still pending, and which layouts the data in snapshots will follow.
type LayoutForecast struct {
	view       *StateView
	hasPending bool
	dirs       map[Ino]dirForecast

	membership *snapshotMembership // nil before its first use
	lastOld    Ino                 // the last shadow or file in a snapshot that was asked for
	lastTarget placement.Layout    // its target layout
}

// dirForecast says that the entries of a directory with one of oldRedundancies will follow layout.
type dirForecast struct {
	layout          placement.Layout
	oldRedundancies []placement.Redundancy
}

// LayoutForecast returns a forecast that is valid while v is open.
func (v *StateView) LayoutForecast() (*LayoutForecast, error) {
	pending, err := v.Relayouts(0, 1)
	return &LayoutForecast{view: v, hasPending: len(pending) > 0, dirs: map[Ino]dirForecast{}}, err
}

// Of returns the target layout of n. For a live inode that is the layout which it will inherit if that survives more
// failures, and otherwise its present one. Shadows and files in snapshots get the redundancy that their data follows.
func (f *LayoutForecast) Of(n *Inode) (placement.Layout, error) {
	if n.Type != File || (!n.Ino.IsShadow() && !n.Ino.InSnapshot()) {
		return f.ofLive(n)
	}
	if n.Ino != f.lastOld {
		followed, err := f.followedBy(n)
		if err != nil {
			return n.Layout, err
		}
		f.lastOld = n.Ino
		f.lastTarget = n.Layout.As(followed.Redundancy())
	}
	return f.lastTarget, nil
}

// followedBy returns the layout that the data of a shadow, or of a file in a snapshot, is going to have.
func (f *LayoutForecast) followedBy(n *Inode) (placement.Layout, error) {
	if f.membership == nil {
		snapshots, err := readSnapshots(f.view.r)
		if err != nil {
			return n.Layout, err
		}
		f.membership = newSnapshotMembership(f.view.r, snapshots)
	}

	if n.Ino.IsShadow() {
		file, snapshot, err := f.view.fileOfShadow(n.Ino)
		if err == nil {
			snapshot, err = f.membership.newestContaining(file, 0, snapshot)
		}
		if err != nil || snapshot == 0 {
			return n.Layout, err
		}
		return f.membership.shadowLayout(snapshot, file, n.Layout, f.ofLive)
	}

	// The snapshot may still read the map of a removed file, which keeps its layout.
	live, found, err := getInode(f.view.r, LiveIno(n.Ino))
	if err != nil || (found && live.Nlink == 0) {
		return live.Layout, err
	}
	for _, s := range f.membership.snapshots {
		if s.slot == n.Ino.slot() {
			return f.membership.shadowLayout(s.Number, LiveIno(n.Ino), n.Layout, f.ofLive)
		}
	}
	return n.Layout, nil
}

func (f *LayoutForecast) ofLive(n *Inode) (placement.Layout, error) {
	parent := n.FirstDir()
	if n.Type == Dir {
		parent = n.Parent
	}
	if !f.hasPending || n.Ino == Root || n.Ino.InSnapshot() || n.Nlink == 0 || parent == 0 {
		return n.Layout, nil
	}

	dir, err := f.ofDir(parent)
	inherits := slices.Contains(dir.oldRedundancies, n.Layout.Redundancy())
	if err != nil || !inherits || dir.layout.ToleratedFailures() <= n.Layout.ToleratedFailures() {
		return n.Layout, err
	}
	return n.Layout.As(dir.layout.Redundancy()), nil
}

func (f *LayoutForecast) ofDir(ino Ino) (dirForecast, error) {
	if known, ok := f.dirs[ino]; ok {
		return known, nil
	}

	dir, err := f.view.Stat(ino)
	if err != nil {
		return dirForecast{}, err
	}
	progress, _, err := readRelayoutProgress(f.view.r, ino)
	if err != nil {
		return dirForecast{}, err
	}
	layout, err := f.ofLive(&dir)
	if err != nil {
		return dirForecast{}, err
	}

	forecast := dirForecast{layout: layout, oldRedundancies: progress.oldRedundancies}
	if layout != dir.Layout {
		forecast.oldRedundancies = append(forecast.oldRedundancies, dir.Layout.Redundancy())
	}
	f.dirs[ino] = forecast
	return forecast, nil
}
