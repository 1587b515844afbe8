package versions

import (
	"context"
	"crypto/rand"
	"errors"
	"path"
	"slices"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// A unit is built under hidden names, so that no program finds a part of it after a failure.

var errPartOfUnit = errors.New("a part of it could not be restored")

// hideUnits gives such names to the topmost steps of each unit.
func (p *Plan) hideUnits() {
	for _, unit := range p.units {
		for _, s := range unit {
			if path.Dir(s.Path) != path.Dir(unit[0].Path) {
				continue
			}
			s.hidden = cluster.RestorePrefix + rand.Text()
			if s.From.Type == meta.Dir {
				s.in.name = s.hidden
			}
		}
	}
}

// finishUnits gives the complete units their names, and removes the others. A unit stays if its rename fails, because
// that may still take effect.
func (r *Restorer) finishUnits(ctx context.Context, p *Plan) {
	ctx = context.WithoutCancel(ctx)
	undone := func(s *Step) bool { return s.made == 0 }
	for _, unit := range p.units {
		err := errPartOfUnit
		if slices.ContainsFunc(unit, undone) {
			r.discard(ctx, unit)
		} else if err = r.reveal(ctx, unit); err == nil {
			continue
		}
		p.Skips = append(p.Skips, skipFor(unit[0].Path, err))
		for _, s := range unit {
			s.made = 0
		}
	}
	p.Steps = slices.DeleteFunc(p.Steps, undone)
}

// reveal names a database after its journals.
func (r *Restorer) reveal(ctx context.Context, unit []*Step) error {
	ctx, cancel := context.WithTimeout(ctx, namingWithin)
	defer cancel()
	for _, s := range slices.Backward(unit) {
		if s.hidden == "" {
			continue
		}
		e := s.entry()
		_, err := r.apply(ctx, meta.Rename{OldDir: e.Dir, OldName: e.Name, NewDir: e.Dir, NewName: path.Base(s.Path),
			Ino: s.made, Flags: meta.RenameNoReplace, Time: r.Now()}, e.Dir)
		if err != nil {
			return err
		}
	}
	return nil
}

// discard removes the copies that were made for a unit. If that fails, they stay under their hidden names.
func (r *Restorer) discard(ctx context.Context, unit []*Step) {
	ctx, cancel := context.WithTimeout(ctx, namingWithin)
	defer cancel()
	for _, s := range slices.Backward(unit) {
		if s.made == 0 {
			continue
		}
		e := s.entry()
		var op meta.Op = meta.Unlink{Dir: e.Dir, Name: e.Name, Ino: s.made, Time: r.Now()}
		if s.From.Type == meta.Dir {
			op = meta.Rmdir{Dir: e.Dir, Name: e.Name, Ino: s.made, Time: r.Now()}
		}
		if _, err := r.apply(ctx, op, e.Dir); err != nil {
			return
		}
	}
}
