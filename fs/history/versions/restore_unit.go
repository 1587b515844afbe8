package versions

import (
	"context"
	"crypto/rand"
	"errors"
	"path"
	"slices"

	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A unit is built under hidden names, so that no program finds a part of it after a failure.

var errPartOfUnit = errors.New("a part of it could not be restored")

// hideUnits gives such names to the topmost steps of each unit.
func (p *RestorePlan) hideUnits() {
	for _, unit := range p.atomicGroups {
		for _, s := range unit {
			if path.Dir(s.Path) != path.Dir(unit[0].Path) {
				continue
			}
			s.tempName = cluster.RestorePrefix + rand.Text()
			if s.From.Type == meta.Dir {
				s.dir.name = s.tempName
			}
		}
	}
}

// finishUnits gives the complete units their names, and removes the others. It also removes a unit if one of its names
// is taken. After any other error the unit stays, because its rename may still take effect.
func (r *Restorer) finishUnits(ctx context.Context, p *RestorePlan) {
	ctx = context.WithoutCancel(ctx)
	notCreated := func(s *RestoreStep) bool { return s.createdIno == 0 }
	for _, unit := range p.atomicGroups {
		err := errPartOfUnit
		if slices.ContainsFunc(unit, notCreated) {
			r.discardUnit(ctx, unit)
		} else if err = r.revealUnit(ctx, unit); err == nil {
			continue
		} else if errors.Is(err, fault.Exist) {
			r.discardUnit(ctx, unit)
		}
		p.Skips = append(p.Skips, skipFor(unit[0].Path, err))
		for _, s := range unit {
			s.createdIno = 0
		}
	}
	p.Steps = slices.DeleteFunc(p.Steps, notCreated)
}

// revealUnit names a database after its journals.
func (r *Restorer) revealUnit(ctx context.Context, unit []*RestoreStep) error {
	ctx, cancel := context.WithTimeout(ctx, namingTimeout)
	defer cancel()
	topSteps := slices.DeleteFunc(slices.Clone(unit), func(s *RestoreStep) bool { return s.tempName == "" })
	for _, s := range topSteps { // a database that was created since the plan would replay the old journal
		if err := r.checkNameFree(ctx, s); err != nil {
			return err
		}
	}
	for _, s := range slices.Backward(topSteps) {
		e := s.entry()
		_, err := r.apply(ctx, meta.Rename{
			OldDir:  e.Dir,
			OldName: e.Name,
			NewDir:  e.Dir,
			NewName: path.Base(s.Path),
			Ino:     s.createdIno,
			Flags:   meta.RenameNoReplace,
			Time:    r.Now(),
		}, e.Dir)
		if err != nil {
			return err
		}
		s.tempName = ""
	}
	return nil
}

// checkNameFree returns fault.Exist if the path of a step is taken.
func (r *Restorer) checkNameFree(ctx context.Context, s *RestoreStep) error {
	dir := s.entry().Dir
	if err := r.Undelegate(ctx, dir); err != nil {
		return err
	}
	v, err := r.View()
	if err != nil {
		return err
	}
	defer v.Close()
	_, err = v.Lookup(dir, path.Base(s.Path))
	switch {
	case err == nil:
		return fault.New("restore", fault.Exist, "%q", s.Path)
	case errors.Is(err, fault.NotExist):
		return nil
	}
	return err
}

// discardUnit removes the copies that were made for a unit. It goes on after an error, because SQLite may have removed
// or replaced a journal that had its name already.
func (r *Restorer) discardUnit(ctx context.Context, unit []*RestoreStep) {
	ctx, cancel := context.WithTimeout(ctx, namingTimeout)
	defer cancel()
	for _, s := range slices.Backward(unit) {
		if s.createdIno == 0 {
			continue
		}
		e := s.entry()
		var op meta.Op = meta.Unlink{Dir: e.Dir, Name: e.Name, Ino: s.createdIno, Time: r.Now(), By: r.By}
		if s.From.Type == meta.Dir {
			op = meta.Rmdir{Dir: e.Dir, Name: e.Name, Ino: s.createdIno, Time: r.Now(), By: r.By}
		}
		if _, err := r.apply(ctx, op, e.Dir); err != nil && ctx.Err() != nil {
			return
		}
	}
}
