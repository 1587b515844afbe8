package meta

import (
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/wire"
)

// PropagateLayout passes a directory's new redundancy on to its entries. It changes the entries that have a redundancy
// which the directory had before. The others were set separately, and stay. Changed directories are then listed in
// Relayouts themselves. The op is bounded: repeat it while Dir is listed there. It changes no timestamps, and moves no
// data. Since level.Safety it also takes the next step for a directory or file that is listed in a MoveStage.
type PropagateLayout struct{ Dir Ino }

func (PropagateLayout) kind() *opDescriptor { return propagateLayoutOp }

var propagateLayoutOp = registerOp(opSpec[PropagateLayout]{
	number:   28,
	name:     "pass on a layout",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *PropagateLayout) { wire.Uints(f, &o.Dir) },
	apply:    (*opApplier).propagateLayout,
})

// relayoutProgress is stored for a directory while its entries have yet to follow its layout.
type relayoutProgress struct {
	after           DirCursor              // the entries up to here have followed
	oldRedundancies []placement.Redundancy // entries with one of these must follow
}

func relayoutKey(dir Ino) []byte { return appendUint64(keyPrefix('p'), uint64(dir)) }

func (progress relayoutProgress) encode() []byte {
	b := wire.AppendUint(nil, uint64(progress.after))
	for _, r := range progress.oldRedundancies {
		b = append(b, r.Copies, r.Data, r.Parity)
	}
	return b
}

// readRelayoutProgress returns the progress of dir. ok is false if its entries have nothing to follow.
func readRelayoutProgress(r stateReader, dir Ino) (progress relayoutProgress, ok bool, err error) {
	b, ok, err := r.Get(relayoutKey(dir))
	if err != nil || !ok {
		return progress, false, err
	}
	d := wire.NewReader(b)
	progress.after = DirCursor(d.Uint())
	for d.Err() == nil && d.Len() > 0 {
		progress.oldRedundancies = append(progress.oldRedundancies,
			placement.Redundancy{Copies: d.Byte(), Data: d.Byte(), Parity: d.Byte()})
	}
	return progress, true, wrapCorrupt("relayout", d.Err())
}

// scheduleRelayout lists a directory in Relayouts, so that its entries with the redundancy old follow its new one.
// Below level.Relayouts it does nothing, and the entries keep theirs.
func (a *opApplier) scheduleRelayout(dir Ino, old placement.Redundancy) error {
	if formatLevel, err := state.NewView(a.tx).Level(); err != nil || formatLevel < level.Relayouts {
		return err
	}

	progress, _, err := readRelayoutProgress(a.tx, dir)
	if err != nil {
		return err
	}

	// The walk starts again, because the entries that have followed already now have an old redundancy, too.
	progress.after = 0
	if !slices.Contains(progress.oldRedundancies, old) {
		progress.oldRedundancies = append(progress.oldRedundancies, old)
	}
	return a.tx.Set(relayoutKey(dir), progress.encode())
}

func (a *opApplier) propagateLayout(op PropagateLayout) (Result, error) {
	progress, ok, err := readRelayoutProgress(a.tx, op.Dir)
	if err != nil {
		return Result{}, err
	}
	dir, err := a.loadInode(op.Dir)
	switch {
	case err != nil:
		return Result{}, err
	case !ok:
		return a.relayoutFile(op.Dir, dir)
	case dir == nil:
		return a.endRelayout(op.Dir)
	}

	_, dirWasMoved, err := a.tx.Get(movedKey(MovedDirs, op.Dir))
	if err != nil {
		return Result{}, err
	}

	// Collect the next files and directories among the entries.
	var inos []Ino
	more := false
	err = scan(a.tx, dirPrefix(op.Dir), dentKey(op.Dir, progress.after+1), func(k, b []byte) (bool, error) {
		if more = len(inos) == DropMax; more {
			return false, nil
		}
		e, err := decodeDent(DirCursor(uint64At(k, 10)), b)
		progress.after = e.cursor
		if e.ino != 0 && (e.typ == File || e.typ == Dir) {
			inos = append(inos, e.ino)
		}
		return err == nil, err
	})

	// All entries share one budget for the records that the op changes.
	budget := DropMax
	for _, ino := range inos {
		var n *loadedInode
		if err == nil {
			n, err = a.loadInode(ino)
		}
		if n != nil {
			err = a.followDirLayout(n, dir, progress.oldRedundancies, dirWasMoved, &budget)
		}
	}

	if err == nil {
		err = a.tx.Set(relayoutKey(op.Dir), progress.encode())
	}
	if err != nil || more {
		return Result{More: more}, err
	}
	return a.endRelayout(op.Dir)
}

// followDirLayout gives the entry n the redundancy of dir, if its present one is in oldRedundancies. If dir was moved,
// the rules for moves apply first; see adoptLayout for budget.
func (a *opApplier) followDirLayout(
	n, dir *loadedInode, oldRedundancies []placement.Redundancy, moved bool, budget *int,
) error {
	dirRedundancy := dir.Layout.Redundancy()
	inherits := slices.Contains(oldRedundancies, n.Layout.Redundancy())
	if moved {
		if err := a.adoptLayout(n, n.layoutAfterMove(dir.Layout, inherits), budget); err != nil {
			return err
		}
		// A move never weakens a layout. So if n is still safer than dir, dir's layout was also set since, and n
		// follows that change below.
		inherits = inherits && n.Layout.ToleratedFailures() > dir.Layout.ToleratedFailures()
	}

	current := n.Layout.Redundancy()
	if current == dirRedundancy || !inherits {
		return nil
	}
	if keeps, err := a.keepsOwnLayout(n, dir); err != nil || keeps {
		return err
	}

	n.Layout = n.Layout.As(dirRedundancy)
	n.dirty = true
	if n.Type == Dir {
		if err := a.scheduleRelayout(n.Ino, current); err != nil {
			return err
		}
	}
	return a.listIfRaised(n, current, budget)
}

// protectChosenLayout makes sure that the directory n keeps the layout that it was just given. Without its arrival key,
// a weaker layout that is still spreading from a directory above could overwrite it.
func (a *opApplier) protectChosenLayout(n *loadedInode) error {
	if formatLevel, err := a.inodeFormat.levelIn(a.tx); err != nil || formatLevel < level.Homes {
		return err
	}

	parent, err := a.propagateToParent(n)
	if err != nil || parent == nil {
		return err
	}
	if _, pending, err := a.tx.Get(relayoutKey(parent.Ino)); err != nil || !pending {
		return err
	}

	if n.Layout.Redundancy() == parent.Layout.Redundancy() {
		return a.tx.Delete(arrivalKey(parent.Ino, n.Ino))
	}
	return a.tx.Set(arrivalKey(parent.Ino, n.Ino), nil)
}

// propagateToParent brings the layouts of the directories above n up to date at once, and returns n's parent, or nil.
// It loads these directories past a.inodes, so that their delegations do not refuse the op; they do not hinder a
// PropagateLayout either.
func (a *opApplier) propagateToParent(n *loadedInode) (*loadedInode, error) {
	var ancestors []*loadedInode
	for current := n; current.Ino != Root && current.Nlink > 0 && len(ancestors) < depthMax; {
		up, ok, err := getInode(a.tx, current.Parent)
		if err != nil || !ok {
			return nil, err
		}
		current = &loadedInode{Inode: up}
		ancestors = append(ancestors, current)
	}
	if len(ancestors) == 0 {
		return nil, nil
	}

	// The layouts pass from the root downwards, as they would in the walk.
	for i := len(ancestors) - 1; i > 0; i-- {
		dir := ancestors[i]
		entry := ancestors[i-1]
		progress, pending, err := readRelayoutProgress(a.tx, dir.Ino)
		if err != nil {
			return nil, err
		} else if !pending {
			continue
		}

		_, moved, err := a.tx.Get(movedKey(MovedDirs, dir.Ino))
		if err == nil {
			err = a.followDirLayout(entry, dir, progress.oldRedundancies, moved, nil)
		}
		if err == nil && entry.dirty {
			err = a.writeInode(&entry.Inode)
		}
		if err != nil {
			return nil, err
		}
	}
	return ancestors[0], nil
}

// Relayouts returns, in order, up to limit directories after the given one that wait for a PropagateLayout.
func (v *StateView) Relayouts(after Ino, limit int) ([]Ino, error) {
	return v.scanInos(keyPrefix('p'), relayoutKey(after+1), 2, limit)
}
