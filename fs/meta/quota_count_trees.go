package meta

import "dfs/net/wire"

// CountQuotaTrees takes the next step of the walk that passes tree numbers from directories on to their entries. Dirs
// come from StateView.DirsAwaitingCount. One op does limited work, so repeat it until that list is empty.
type CountQuotaTrees struct{ Dirs []Ino }

func (CountQuotaTrees) kind() *opDescriptor { return countQuotaTreesOp }

var countQuotaTreesOp = registerOp(opSpec[CountQuotaTrees]{
	number:   81,
	name:     "count for quotas",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields:   func(f *wire.FieldCodec, o *CountQuotaTrees) { inosFields(f, &o.Dirs) },
	apply:    withoutResult((*opApplier).countQuotaTrees),
})

// Limits of the walk. They are part of the format.
const (
	treeWalkBytes = 128 << 10 // of the inodes that one op looks at
	treeNamesMax  = 64        // names of a file that chooseTreeForHardLinks looks at
)

// treeWalkKey returns the key that lists a directory for the walk. Its value is the cursor of the last entry that is
// done, or empty.
func treeWalkKey(dir Ino) []byte { return appendUint64(keyPrefix('y'), uint64(dir)) }

// DirsAwaitingCount returns, in order, up to limit directories after the given one that wait for CountQuotaTrees.
func (v *StateView) DirsAwaitingCount(after Ino, limit int) ([]Ino, error) {
	return v.scanInos(keyPrefix('y'), treeWalkKey(after+1), 2, limit)
}

func (a *opApplier) countQuotaTrees(op CountQuotaTrees) error {
	budget := treeWalkBytes
	for _, ino := range op.Dirs {
		b, listed, err := a.tx.Get(treeWalkKey(ino))
		if err == nil && listed {
			after := DirCursor(0)
			if len(b) > 0 {
				after = DirCursor(wire.NewReader(b).Uint())
			}
			err = a.propagateQuotaTree(ino, after, &budget)
		}
		if err != nil || budget <= 0 {
			return err
		}
	}
	return nil
}

// propagateQuotaTree passes a directory's tree number on to its entries after a cursor. It subtracts the bytes of their
// inodes from budget, and stores the cursor if that runs out.
func (a *opApplier) propagateQuotaTree(ino Ino, after DirCursor, budget *int) error {
	dir, err := a.loadInode(ino)
	if err != nil {
		return err
	}
	if dir == nil || dir.Nlink == 0 {
		return a.tx.Delete(treeWalkKey(ino))
	}

	var list []storedDentry
	more := false
	err = scan(a.tx, dirPrefix(ino), dentKey(ino, after+1), func(k, b []byte) (bool, error) {
		if more = len(list)*inodeBytesApprox >= *budget; more {
			return false, nil
		}
		e, err := decodeDent(DirCursor(uint64At(k, 10)), b)
		if e.ino != 0 {
			list = append(list, e)
		}
		return true, err
	})
	if err != nil {
		return err
	}

	for _, e := range list {
		if *budget <= 0 {
			more = true
			break
		}
		n, err := a.requireInode(e.ino)
		if err == nil {
			err = a.joinQuotaTree(n, dir)
		}
		if err != nil {
			return err
		}
		after = e.cursor
		*budget = *budget - n.storedBytes()
	}

	if more {
		return a.tx.Set(treeWalkKey(ino), wire.AppendUint(nil, uint64(after)))
	}

	if err := a.tx.Delete(treeWalkKey(ino)); err != nil {
		return err
	}

	// nestQuotaTree may have put off the nesting of this tree until now.
	if isTop, err := a.hasQuota(&dir.Inode); err != nil || !isTop {
		return err
	}
	return a.nestInParentTree(dir)
}
