package check

import (
	"context"
	"errors"
	"math"

	"dfs/fs/extent"
	"dfs/fs/meta"
)

// errNotDurable ends a scan.
var errNotDurable = errors.New("not durable")

// wholeDriveDurable is treeDurable for the root. It judges the same inodes by the same rules, but reads them in the
// order in which they are stored. The histogram would answer sooner, but it does not know the present layouts of the
// files.
func (d *durabilityCheck) wholeDriveDurable(ctx context.Context, root meta.Inode) (bool, error) {
	trash, err := d.view.Trash()
	if err != nil {
		return false, err
	}

	var file *meta.Inode   // nil if its extents do not matter
	var historyOnly bool   // only a snapshot or the trash has it
	historyDurable := true // all such files so far are durable
	record := func(ok bool, err error) error {
		if ok || err != nil {
			return err
		}
		if !historyOnly {
			return errNotDurable
		}
		// The far peers must still be asked for a state.
		historyDurable = false
		file = nil
		return nil
	}

	err = d.view.EachMap(func(i *meta.Inode) error {
		file = i
		historyOnly = i.Ino.IsShadow() || (i.InTrash() && i.Type == meta.File && trash.Blocks > 0)
		switch {
		case historyOnly && !historyDurable, !historyOnly && i.Nlink == 0:
			file = nil
			return nil
		case i.Ino.IsShadow():
			return record(d.isFlushed(ctx, i))
		case historyOnly:
			return record(d.inodeDurable(ctx, i, i))
		}
		d.recordChange(i)
		return record(d.inodeDurable(ctx, &root, i))
	}, func(e extent.Extent) error {
		if file == nil {
			return nil
		}
		return record(d.extentDurable(ctx, file, e))
	})

	if errors.Is(err, errNotDurable) {
		return false, nil
	} else if err != nil {
		return false, err
	}

	ok, err := d.inFarState(ctx)
	return ok && historyDurable, err
}

// inoListCursor tells whether a sorted list in the state has an inode. Such lists are mostly empty, so it remembers the
// gap that it has seen last.
type inoListCursor struct {
	listAfter func(after meta.Ino, limit int) ([]meta.Ino, error)
	from, to  meta.Ino // the first listed inode after from is to
}

func (l *inoListCursor) has(ino meta.Ino) (bool, error) {
	if ino <= l.from || ino > l.to {
		next, err := l.listAfter(ino-1, 1)
		if err != nil {
			return false, err
		}
		l.from, l.to = ino-1, append(next, math.MaxUint64)[0]
	}
	return ino == l.to, nil
}
