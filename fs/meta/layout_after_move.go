package meta

import (
	"math"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// Since level.Safety, a file or directory that gets a name in a safer directory takes that directory's redundancy (see
// placement.Layout.MovedTo). The op that gives the name changes only the inode, and lists it in a MoveStage.
// PropagateLayout ops do the rest in bounded steps. Since level.Cooperation, an inode whose replica count is raised in
// place is listed too.

// MoveStage names one of the stored lists of inodes that have work left after getting a safer layout.
type MoveStage byte

const (
	MovedDirs  MoveStage = iota // directories whose entries have yet to take the new layout
	MovedFiles                  // files whose records have yet to get the higher goal
	// MovedStripes lists files in stripes with too little parity. Convert them before their PropagateLayout, which
	// takes them off the list.
	MovedStripes
	RaisedDirs // directories that have not moved, and whose entries have yet to take a higher replica count
)

func movedPrefix(stage MoveStage) []byte     { return append(keyPrefix('r'), byte(stage)) }
func movedKey(stage MoveStage, i Ino) []byte { return appendUint64(movedPrefix(stage), uint64(i)) }

// An arrival key exempts one entry of a directory from following the directory's pending change to a weaker layout.
func arrivalPrefix(dir Ino) []byte { return appendUint64(keyPrefix('n'), uint64(dir)) }
func arrivalKey(dir, i Ino) []byte { return appendUint64(arrivalPrefix(dir), uint64(i)) }

// Moved returns, in order, up to limit inodes of a stage after the given one.
func (v *StateView) Moved(stage MoveStage, after Ino, limit int) ([]Ino, error) {
	return v.scanInos(movedPrefix(stage), movedKey(stage, after+1), 3, limit)
}

// HasPendingMoves reports whether any stage has inodes. Their data may need more copies than the histogram shows yet.
func (v *StateView) HasPendingMoves() (bool, error) {
	list, err := v.scanInos(keyPrefix('r'), nil, 3, 1)
	return len(list) > 0, err
}

// layoutsFollowMoves reports whether the format level permits a move to change a layout.
func (a *opApplier) layoutsFollowMoves() (bool, error) {
	formatLevel, err := state.NewView(a.tx).Level()
	return formatLevel >= level.Safety, err
}

// adaptMovedLayout raises the layout of n, which has got a name in the directory "to", if that directory is safer. from
// is the directory that n has left, or nil. A directory whose layout was set separately keeps it.
func (a *opApplier) adaptMovedLayout(n, from, to *loadedInode) error {
	ownRedundancy := n.Layout.Redundancy()
	if (n.Type != File && n.Type != Dir) ||
		(ownRedundancy == to.Layout.Redundancy() && n.Layout.Zones == to.Layout.Zones) {
		return nil
	}
	if ok, err := a.layoutsFollowMoves(); err != nil || !ok {
		return err
	}

	inherits := false
	if from != nil {
		progress, _, err := readRelayoutProgress(a.tx, from.Ino)
		if err != nil {
			return err
		}

		// The inode may still have an earlier layout of its directory, if the last change has not reached it yet.
		inherits = ownRedundancy == from.Layout.Redundancy() || slices.Contains(progress.oldRedundancies, ownRedundancy)
	}

	if err := a.adoptLayout(n, n.layoutAfterMove(to.Layout, inherits), nil); err != nil {
		return err
	}
	if from == to || n.Layout.ToleratedFailures() <= to.Layout.ToleratedFailures() {
		return nil
	}
	// n is safer than "to", whose entries may be about to follow it to a weaker layout. An arrival key exempts n from
	// that.
	if _, pending, err := a.tx.Get(relayoutKey(to.Ino)); err != nil || !pending {
		return err
	}
	return a.tx.Set(arrivalKey(to.Ino, n.Ino), nil)
}

// layoutAfterMove returns the layout that n gets if it, or a directory above it, is moved into a directory with the
// layout dir. inherits says that n had the layout of its old directory, and none of its own.
func (n *loadedInode) layoutAfterMove(dir placement.Layout, inherits bool) placement.Layout {
	if n.Type == Dir && !inherits {
		return n.Layout
	}
	return n.Layout.MovedTo(dir, inherits && !n.isHardLinked())
}

// isHardLinked reports whether n is a file with several names.
func (n *loadedInode) isHardLinked() bool { return n.Type == File && n.Nlink > 1 }

// adoptLayout gives n the layout next after a move, and lists n in the stage that brings its entries or records up to
// date. If budget is not nil, it updates up to *budget records of a file at once, and subtracts their number.
func (a *opApplier) adoptLayout(n *loadedInode, next placement.Layout, budget *int) error {
	old := n.Layout
	if next == old {
		return nil
	}

	n.Layout = next
	n.dirty = true
	a.change.NewLayout = true
	if n.Type == Dir && n.Size > 0 {
		if err := a.scheduleRelayout(n.Ino, old.Redundancy()); err != nil {
			return err
		}
	}
	if err := a.noteLagIfRaised(n, old.Redundancy(), true); err != nil {
		return err
	}
	return a.listInStage(n, MovedDirs, budget)
}

// listIfRaised lists n in a stage if its new layout may ask for more replicas than its data has. old is its previous
// redundancy. A striped layout is left to the conversion, because a further replica of all its data might not fit.
func (a *opApplier) listIfRaised(n *loadedInode, old placement.Redundancy, budget *int) error {
	if err := a.noteLagIfRaised(n, old, false); err != nil {
		return err
	}
	if n.Layout.IsStriped() || n.Layout.Redundancy() == old {
		return nil
	}

	earlier := []placement.Redundancy{old}
	if n.Type == Dir { // its entries may not have followed the previous change yet
		progress, _, err := readRelayoutProgress(a.tx, n.Ino)
		if err != nil {
			return err
		}
		earlier = progress.oldRedundancies
	}

	// Data that awaits its conversion to stripes may have any number of replicas.
	mayBeWeaker := func(r placement.Redundancy) bool {
		layout := n.Layout.As(r)
		return layout.IsStriped() || layout.ToleratedFailures() < n.Layout.ToleratedFailures()
	}
	if !slices.ContainsFunc(earlier, mayBeWeaker) {
		return nil
	}

	if formatLevel, err := state.NewView(a.tx).Level(); err != nil || formatLevel < level.Cooperation {
		return err
	}
	return a.listInStage(n, RaisedDirs, budget)
}

// listInStage lists a directory in dirStage, or a file in MovedFiles, unless it is empty. See adoptLayout for budget.
func (a *opApplier) listInStage(n *loadedInode, dirStage MoveStage, budget *int) error {
	switch {
	case !n.mayHaveExtents():
		return nil
	case n.Type == Dir:
		return a.tx.Set(movedKey(dirStage, n.Ino), nil)
	case budget != nil && *budget > 0:
		_, err := a.raiseRedundancyGoals(n, 0, budget)
		return err
	}
	return a.tx.Set(movedKey(MovedFiles, n.Ino), wire.AppendInt(nil, 0))
}

// relayoutFile takes the next step of a PropagateLayout for a moved file: it raises the goals of further records or,
// after the last ones, takes the file off MovedStripes. n is nil if the inode is gone.
func (a *opApplier) relayoutFile(ino Ino, n *loadedInode) (Result, error) {
	b, listed, err := a.tx.Get(movedKey(MovedFiles, ino))
	switch {
	case err != nil:
		return Result{}, err
	case !listed:
		return Result{}, a.tx.Delete(movedKey(MovedStripes, ino))
	}

	if err := a.tx.Delete(movedKey(MovedFiles, ino)); err != nil || n == nil {
		return Result{}, err
	}

	// raiseRedundancyGoals lists the file again if extents remain.
	budget := DropMax
	more, err := a.raiseRedundancyGoals(n, wire.NewReader(b).Int(), &budget)
	return Result{More: more}, err
}

// raiseRedundancyGoals gives the records of n after off the goal of its layout, unless theirs is safer. It reads up to
// *budget records, subtracts their number, and reports whether there are more. It lists n in the stages that remain.
func (a *opApplier) raiseRedundancyGoals(n *loadedInode, off int64, budget *int) (more bool, err error) {
	truncations, err := loadTruncations(a.tx, &n.Inode)
	if err != nil {
		return false, err
	}
	list, more, err := a.firstOverlapping(n, off, math.MaxInt64, *budget)
	if err != nil {
		return false, err
	}

	*budget -= len(list)
	goal := n.Layout.Goal()
	failures := n.Layout.ToleratedFailures()
	hasWeakStripe := false
	for _, rec := range list {
		switch {
		case truncations.isDoomed(rec) || rec.Inline != "":
		case rec.striped():
			hasWeakStripe = hasWeakStripe || int(rec.Location.Parity) < failures
		case rec.goal != goal && rec.toleratedFailures() <= failures:
			if err := a.setGoal(n, rec, goal); err != nil {
				return false, err
			}
		}
	}

	// A stripe cannot get more parity in place, so the file is listed for a conversion.
	if hasWeakStripe {
		err = a.tx.Set(movedKey(MovedStripes, n.Ino), nil)
	}
	if more && err == nil {
		err = a.tx.Set(movedKey(MovedFiles, n.Ino), wire.AppendInt(nil, list[len(list)-1].End()))
	}
	return more, err
}

// keepsOwnLayout reports whether the entry n keeps its layout although dir has got a weaker one. A file with several
// names does, because it may be in a safer directory too. So does an entry that has arrived or got its layout after the
// change, because the change was not meant for it.
func (a *opApplier) keepsOwnLayout(n, dir *loadedInode) (bool, error) {
	if dir.Layout.ToleratedFailures() >= n.Layout.ToleratedFailures() {
		return false, nil
	}
	if n.isHardLinked() {
		return a.layoutsFollowMoves()
	}
	_, arrived, err := a.tx.Get(arrivalKey(dir.Ino, n.Ino))
	return arrived, err
}

// endRelayout deletes the progress and the arrival keys of a directory whose entries have followed, or that is gone.
// Result.More says that arrival keys remain.
func (a *opApplier) endRelayout(dir Ino) (Result, error) {
	var keys [][]byte
	err := a.tx.Scan(arrivalPrefix(dir), nil, func(k, _ []byte) bool {
		keys = append(keys, slices.Clone(k))
		return len(keys) < DropMax
	})

	more := len(keys) == DropMax
	if !more {
		keys = append(keys, relayoutKey(dir), movedKey(MovedDirs, dir), movedKey(RaisedDirs, dir))
	}
	for _, k := range keys {
		if err == nil {
			err = a.tx.Delete(k)
		}
	}
	return Result{More: more}, err
}
