package trash

import (
	"context"
	"slices"

	"dfs/fs/meta"
)

// EmptyPlan is a plan to empty a part of the trash.
type EmptyPlan struct {
	Drop []meta.TrashEntry // the oldest first
	Held []PathEntry       // the user's held versions, which stay
	Left int               // further entries that the user sees and that stay
}

// PlanEmpty plans to drop the entries at a path and below it whose file or directory belongs to the user. A removed
// directory stays as long as one of its entries does. The path of a file also means its versions under earlier names.
// Only such a path drops a held version.
func (v *UserView) PlanEmpty(ctx context.Context, path string) (plan EmptyPlan, err error) {
	files, err := v.filesAt(ctx, path)
	if err != nil {
		return plan, err
	}
	held, err := readHeldVersions(v.view)
	if err != nil {
		return plan, err
	}

	visibleCount := 0
	neededDirs := map[meta.Ino]bool{}
	isVersion := func(e meta.TrashEntry) bool { return slices.ContainsFunc(files, e.VersionOf) }
	selected := selection{path: path, files: files, focus: Focus{path, isVersion}, order: oldestFirst}
	err = v.forEachAll(ctx, selected, func(entry PathEntry, visible bool) (_ bool, err error) {
		owned := false
		if visible {
			visibleCount++
			owned, err = v.owns(entry)
		}
		_, isHeld := held[entry.Key]
		named := entry.Path == path || slices.ContainsFunc(files, entry.VersionOf)
		if owned && (named || !isHeld) {
			plan.Drop = append(plan.Drop, entry.TrashEntry)
			return true, nil
		}
		if owned {
			plan.Held = append(plan.Held, entry)
		}

		// An entry that stays needs all removed directories above it.
		for dir := entry.Dir; dir != 0 && !neededDirs[dir]; dir = v.removedDirs[dir].Dir {
			neededDirs[dir] = true
		}
		return true, err
	})

	plan.Drop = slices.DeleteFunc(plan.Drop, func(e meta.TrashEntry) bool { return neededDirs[e.Ino] })
	plan.Left = visibleCount - len(plan.Drop) - len(plan.Held)
	return plan, err
}

// ProposeFunc applies an op, like meta.Store.Apply.
type ProposeFunc func(context.Context, meta.Op) (meta.Result, error)

// Repeat proposes a bounded op until it has no work left.
func (p ProposeFunc) Repeat(ctx context.Context, op meta.Op) error {
	for {
		if r, err := p(ctx, op); err != nil || !r.More {
			return err
		}
	}
}

// Drop drops entries of the trash.
func (p ProposeFunc) Drop(
	ctx context.Context, entries []meta.TrashEntry, cause meta.TrashDropCause, now meta.Time,
) error {
	return p.dropWithTemplate(ctx, meta.DropTrash{Cause: cause, Time: now}, entries)
}

// dropWithTemplate is Drop with an op that lacks only the keys.
func (p ProposeFunc) dropWithTemplate(ctx context.Context, template meta.DropTrash, entries []meta.TrashEntry) error {
	for batch := range slices.Chunk(entries, meta.ListMax/2) {
		op := template
		for _, e := range batch {
			op.Keys = append(op.Keys, e.Key)
		}
		if err := p.Repeat(ctx, op); err != nil {
			return err
		}
	}
	return nil
}
