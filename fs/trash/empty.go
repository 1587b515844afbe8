package trash

import (
	"context"
	"slices"

	"dfs/fs/meta"
)

// Empty returns the entries at a path and below it that the user may drop, the oldest first: those whose file or
// directory belongs to the user. A removed directory stays as long as one of its entries does. left is the number of
// entries that the user sees and that stay. The path of a file also means its versions under earlier names.
func (b *Bin) Empty(ctx context.Context, path string) (drop []meta.Trashed, left int, err error) {
	files, err := b.filesAt(ctx, path)
	if err != nil {
		return nil, 0, err
	}
	needed := map[meta.Ino]bool{}
	err = b.all(ctx, path, files, func(it Item, visible bool) (err error) {
		ok := visible
		if ok {
			left++
			ok, err = b.owns(it)
		}
		if ok {
			drop = append(drop, it.Trashed)
			return nil
		}
		for dir := it.Dir; dir != 0 && !needed[dir]; dir = b.removed[dir].Dir {
			needed[dir] = true
		}
		return err
	})
	drop = slices.DeleteFunc(drop, func(e meta.Trashed) bool { return needed[e.Ino] })
	return drop, left - len(drop), err
}

// Propose applies an op, like meta.Store.Apply.
type Propose func(context.Context, meta.Op) (meta.Result, error)

// Repeat proposes a bounded op until it has no work left.
func (p Propose) Repeat(ctx context.Context, op meta.Op) error {
	for {
		if r, err := p(ctx, op); err != nil || !r.More {
			return err
		}
	}
}

// Drop drops entries of the trash.
func (p Propose) Drop(ctx context.Context, entries []meta.Trashed, cause meta.DropCause, now meta.Time) error {
	return p.dropLike(ctx, meta.DropTrash{Cause: cause, Time: now}, entries)
}

// dropLike is Drop with an op that lacks only the keys.
func (p Propose) dropLike(ctx context.Context, model meta.DropTrash, entries []meta.Trashed) error {
	for some := range slices.Chunk(entries, meta.ListMax/2) {
		op := model
		for _, e := range some {
			op.Keys = append(op.Keys, e.Key)
		}
		if err := p.Repeat(ctx, op); err != nil {
			return err
		}
	}
	return nil
}
