package meta

import (
	"slices"

	"dfs/blockstore/placement"
)

// LayoutForecast predicts which files will get more redundancy from PropagateLayout ops that are still pending.
type LayoutForecast struct {
	view       *StateView
	hasPending bool
	dirs       map[Ino]dirForecast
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

// Of returns the layout that n will inherit if that survives more failures, and otherwise its present one.
func (f *LayoutForecast) Of(n *Inode) (placement.Layout, error) {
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
	layout, err := f.Of(&dir)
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
