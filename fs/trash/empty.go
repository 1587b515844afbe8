package trash

import (
	"context"
	"slices"

	"dfs/fs/meta"
)

// Emptying is a plan to empty a part of the trash.
type Emptying struct {
	Drop []meta.Trashed // the oldest first
	Held []Item         // the user's held texts, which stay
	Left int            // further entries that the user sees and that stay
}

// Empty plans to drop the entries at a path and below it whose file or directory belongs to the user. A removed
// directory stays as long as one of its entries does. The path of a file also means its versions under earlier names.
// Only such a path drops a held text.
func (b *Bin) Empty(ctx context.Context, path string) (plan Emptying, err error) {
	files, err := b.filesAt(ctx, path)
	if err != nil {
		return plan, err
	}
	held, err := heldTexts(b.v)
	if err != nil {
		return plan, err
	}

	seen := 0
	needed := map[meta.Ino]bool{}
	err = b.all(ctx, path, files, func(it Item, visible bool) (err error) {
		owned := false
		if visible {
			seen++
			owned, err = b.owns(it)
		}
		_, isHeld := held[it.Key]
		named := it.Path == path || slices.ContainsFunc(files, it.VersionOf)
		if owned && (named || !isHeld) {
			plan.Drop = append(plan.Drop, it.Trashed)
			return nil
		}
		if owned {
			plan.Held = append(plan.Held, it)
		}
		for dir := it.Dir; dir != 0 && !needed[dir]; dir = b.removed[dir].Dir {
			needed[dir] = true
		}
		return err
	})

	plan.Drop = slices.DeleteFunc(plan.Drop, func(e meta.Trashed) bool { return needed[e.Ino] })
	plan.Left = seen - len(plan.Drop) - len(plan.Held)
	return plan, err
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
