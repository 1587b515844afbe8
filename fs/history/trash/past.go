package trash

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// Past tells which inode had a name at one earlier time. It joins the move records of a directory, its entries in the
// trash, and the creation times of inodes. Its answers are the same for all users; the caller checks their rights.
type Past struct {
	trash *UserView
	at    meta.Time

	later       []meta.StoredTrashEntry       // the entries from after that time, the oldest first
	laterByDir  map[meta.Ino][]int32          // the removals among them, as indexes
	laterByIno  map[meta.Ino][]int32          // all of them; overwritten contents count for their file
	lastRemoval map[meta.Ino]meta.LogPosition // in each directory, up to that time
	dirs        map[meta.Ino]*dirHistory
}

// Uncertainty says why it is unknown which inode had a name.
type Uncertainty uint8

const (
	Known         Uncertainty = iota
	Unrecorded                // the time lies before the record of the directory
	EntryDropped              // the name may have been one of those that the trash has dropped
	Contradictory             // the times of the changes disagree with their order in the log
)

// Occupant is the inode that had a name. If Ino is 0, the name was vacant, or Unknown says why there is no answer.
type Occupant struct {
	Unknown Uncertainty
	Ino     meta.Ino
	Type    meta.InodeType

	// Hidden says that the user could not list the directory when the inode lost the name.
	Hidden bool

	// The answer holds between two positions of the log. Each name of a path narrows them.
	after, before meta.LogPosition
}

var endOfLog = meta.LogPosition{Index: math.MaxUint64}

// OccupiedBy returns the answer for a name of which the caller knows that n had it.
func OccupiedBy(n meta.Inode) Occupant {
	return Occupant{Ino: meta.LiveIno(n.Ino), Type: n.Type, before: endOfLog}
}

// dirHistory has the changes of a directory's names.
type dirHistory struct {
	incomplete Uncertainty // Unrecorded, EntryDropped, or Known
	names      map[string]*nameHistory
	isUnborn   bool // the directory had no names, because it did not exist
}

// nameHistory has the changes of one name. Those up to the time of the Past are summed up.
type nameHistory struct {
	holder        meta.Ino         // after those changes
	lastChange    meta.LogPosition // of those changes
	contradictory bool             // one of them concerns an inode that was created later
	later         []nameChange
}

type nameChange struct {
	meta.NameHandover
	position meta.LogPosition
	hidden   bool // see Occupant
}

// PastAt returns the names of the drive at a time.
func (v *UserView) PastAt(ctx context.Context, at meta.Time) (*Past, error) {
	p := &Past{
		trash:       v,
		at:          at,
		laterByDir:  map[meta.Ino][]int32{},
		laterByIno:  map[meta.Ino][]int32{},
		lastRemoval: map[meta.Ino]meta.LogPosition{},
		dirs:        map[meta.Ino]*dirHistory{},
	}
	return p, v.forEachStored(ctx, oldestFirst, func(stored meta.StoredTrashEntry) (bool, error) {
		e, err := stored.Decode()
		if e.Time <= at {
			if e.IsRemoval() {
				p.lastRemoval[e.Dir] = e.Key.Position()
			}
			return true, err
		}

		index := int32(len(p.later))
		p.later = append(p.later, stored)
		if e.IsRemoval() {
			p.laterByDir[e.Dir] = append(p.laterByDir[e.Dir], index)
		} else if e.Origin.Kind == meta.Overwritten {
			e.Ino = e.Successor
		}
		p.laterByIno[e.Ino] = append(p.laterByIno[e.Ino], index)
		return true, err
	})
}

// Resolve returns the inode that had a path, which is clean and absolute. Locate tells where it is now.
func (p *Past) Resolve(ctx context.Context, path string) (o Occupant, err error) {
	o = OccupiedBy(meta.Inode{Ino: meta.Root, Type: meta.Dir})
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if o, err = p.Lookup(ctx, o, name); err != nil {
			break
		}
	}
	return o, err
}

// Lookup returns the inode that had a name in dir, which is the answer for the path of the directory.
func (p *Past) Lookup(ctx context.Context, dir Occupant, name string) (Occupant, error) {
	if dir.Type != meta.Dir {
		return Occupant{Unknown: dir.Unknown}, nil
	}
	history, err := p.historyOf(ctx, dir.Ino)
	if err != nil || history.incomplete == Unrecorded {
		return Occupant{Unknown: Unrecorded}, err
	}
	if history.isUnborn {
		return Occupant{}, nil
	}
	present, err := ignoreMissing(p.trash.view.Lookup(dir.Ino, name))
	if err != nil {
		return Occupant{}, err
	}

	var changes nameHistory
	if recorded := history.names[name]; recorded != nil {
		changes = *recorded
	}
	o := changes.occupantAt(p.at, present)
	o.after = slices.MaxFunc([]meta.LogPosition{o.after, dir.after}, meta.LogPosition.Compare)
	o.before = slices.MinFunc([]meta.LogPosition{o.before, dir.before}, meta.LogPosition.Compare)

	switch {
	case o.Unknown != Known || o.after.Compare(o.before) > 0 || p.lastRemoval[dir.Ino].Compare(o.before) > 0:
		return Occupant{Unknown: Contradictory}, nil
	case o.Ino == 0:
		o.Unknown = history.incomplete
	}
	return o, nil
}

// occupantAt finds the inode that the first change after the time has taken the name from. present has the name now.
//
// An inode that loses a name without having got it by a recorded change was created under it. That creation has no
// position in the log, but must lie between the two changes.
func (h nameHistory) occupantAt(at meta.Time, present meta.Inode) Occupant {
	now := meta.NameHandover{From: present.Ino, FromType: present.Type, FromCreated: present.Created()}
	o := Occupant{after: h.lastChange}
	contradictory := h.contradictory

	holder := h.holder
	for i, c := range append(slices.Clip(h.later), nameChange{NameHandover: now, position: endOfLog}) {
		isCreation := c.From != 0 && c.From != holder
		holder = c.To
		if i > 0 {
			contradictory = contradictory || (isCreation && c.FromCreated <= at)
			continue
		}

		o.before = c.position
		o.Hidden = c.hidden
		if !isCreation || c.FromCreated <= at {
			o.Ino = c.From
			o.Type = c.FromType
		}
	}

	// An older release has let a program set the birth time, if that is later than the last change.
	if contradictory || (o.Ino == 0 && present.Created() > max(present.Ctime, at)) {
		o.Unknown = Contradictory
	}
	return o
}

// ChangedNames returns the names that have changed in a directory since the time. Together with its present names, they
// include all that it had then, unless incomplete says why not.
func (p *Past) ChangedNames(ctx context.Context, dir meta.Ino) (names []string, incomplete Uncertainty, _ error) {
	history, err := p.historyOf(ctx, dir)
	if err != nil {
		return nil, Unrecorded, err
	}
	names = slices.DeleteFunc(slices.Sorted(maps.Keys(history.names)), func(name string) bool {
		return len(history.names[name].later) == 0 && !history.names[name].contradictory
	})
	return names, history.incomplete, nil
}

// historyOf reads the records of a directory, once.
func (p *Past) historyOf(ctx context.Context, ino meta.Ino) (*dirHistory, error) {
	if history := p.dirs[ino]; history != nil {
		return history, nil
	}
	dir, err := ignoreMissing(p.trash.view.Stat(ino))
	if err != nil {
		return nil, err
	}
	if ino == meta.Root && p.at < dir.Created() { // the drive did not exist
		return &dirHistory{isUnborn: true}, nil
	}
	if dir.IsOrphan() || p.at < dir.RecordedSince() {
		p.dirs[ino] = &dirHistory{incomplete: Unrecorded}
		return p.dirs[ino], nil
	}
	access, err := p.trash.view.Access(dir)
	if err != nil {
		return nil, err
	}

	history := &dirHistory{names: map[string]*nameHistory{}}
	add := func(r meta.MoveRecord) (bool, error) {
		then := meta.TrashEntry{DirUID: r.DirUID, DirGID: r.DirGID, DirMode: r.DirMode}
		listable := p.trash.allowed(accessAtRemoval(then, &ancestorDir{access: access}), acl.MayRead|acl.MaySearch)
		history.add(r, p.at, !listable)
		return true, contextError(ctx)
	}
	if err := p.trash.view.EachMoveIn(ino, add); err != nil {
		return nil, err
	}
	for _, index := range p.laterByDir[ino] {
		removal, err := p.removalRecord(p.later[index])
		if err == nil {
			_, err = add(removal)
		}
		if err != nil {
			return nil, err
		}
	}

	for _, name := range history.names {
		slices.SortFunc(name.later, func(a, b nameChange) int { return a.position.Compare(b.position) })
	}
	p.dirs[ino] = history
	return history, nil
}

// removalRecord returns the move record for which an entry stands.
func (p *Past) removalRecord(stored meta.StoredTrashEntry) (meta.MoveRecord, error) {
	e, err := stored.Decode()
	if err != nil {
		return meta.MoveRecord{}, err
	}
	n, err := p.trash.view.Stat(e.Ino)
	return meta.MoveRecord{
		Position: e.Key.Position(),
		Time:     e.Time,
		Names:    []meta.NameHandover{{Name: e.Name, From: e.Ino, FromType: e.Type, FromCreated: n.Created()}},
		DirUID:   e.DirUID,
		DirGID:   e.DirGID,
		DirMode:  e.DirMode,
	}, err
}

// add takes in a record. Those up to the given time must come in the order of the log.
func (d *dirHistory) add(r meta.MoveRecord, at meta.Time, hidden bool) {
	if r.IsGap() && r.GapFrom <= at && at < r.Time {
		d.incomplete = EntryDropped
	}

	for _, handover := range r.Names {
		h := d.names[handover.Name]
		if h == nil {
			h = &nameHistory{}
			d.names[handover.Name] = h
		}
		if r.Time > at {
			h.later = append(h.later, nameChange{handover, r.Position, hidden})
			continue
		}
		h.contradictory = h.contradictory || (handover.From != 0 && handover.FromCreated > at)
		h.holder = handover.To
		h.lastChange = r.Position
	}
}

// Whereabouts says what has become of an inode since the time of a Past.
type Whereabouts struct {
	Inode       meta.Inode       // zero if neither the tree nor the trash has it
	Names       []meta.NameInDir // in the tree
	Entries     []PathEntry      // the names that it has lost to the trash, the oldest first
	Overwritten []PathEntry      // its earlier contents, likewise
}

// Locate returns where an inode is now.
func (p *Past) Locate(ino meta.Ino) (w Whereabouts, _ error) {
	n, err := ignoreMissing(p.trash.view.Stat(ino))
	if err == nil && !n.IsOrphan() {
		w.Inode = n
		w.Names, _, err = p.trash.view.Names(ino)
	}
	if err != nil {
		return w, err
	}

	for _, index := range p.laterByIno[ino] {
		e, err := p.later[index].Decode()
		if err != nil {
			return w, err
		}
		entry, err := p.trash.newEntry(e)
		if err != nil {
			return w, err
		}
		if e.Ino == ino {
			w.Entries = append(w.Entries, entry)
		} else {
			w.Overwritten = append(w.Overwritten, entry)
		}
	}
	return w, nil
}

// MayEnter reports whether the user may search a directory of the tree or of the trash, and all those above it.
func (v *UserView) MayEnter(dir meta.Ino) (bool, error) {
	d, err := v.lookupDir(dir)
	return err == nil && d.reachable && v.allowed(d.access, acl.MaySearch), err
}
