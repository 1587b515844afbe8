package meta

import (
	"slices"
	"time"

	"dfs/net/fault"
)

// treeModel is a simple tree in memory, with the expected state of the machine.
type treeModel struct {
	files   map[Ino]*modelInode
	nextIno Ino
	trash   []modelTrashEntry // the oldest first

	marksSaves bool // the level has saveTracking
	thinsSaves bool // it keeps one of the rapid saves in each minute
	endsSave   bool // the op removes a file that an editor had moved aside
}

// modelTrashEntry is an entry of the model's trash.
type modelTrashEntry struct {
	NameInDir
	ino  Ino
	keep TrashRetention
	time Time
}

type modelInode struct {
	typ    InodeType
	names  map[string]Ino // of a directory
	data   []byte         // of a file
	links  int            // number of names
	parent Ino
	gen    uint64
	xattrs map[string]string

	createdAt        Time
	trashRetention   *TrashRetention // of a directory, for the trash; nil: that of its parent
	longestRetention TrashRetention  // of the names that were removed from a directory

	emptiedAt                      Time
	isReplacement, replacedOldFile bool
	vacatedNames                   []modelTrashEntry // of a directory: the names from which files were just moved
	lastOldUnlink                  modelTrashEntry   // of a directory: its last unlink of an old file
}

func newModel() *treeModel {
	return &treeModel{files: map[Ino]*modelInode{Root: {typ: Dir, names: map[string]Ino{}, parent: Root}}, nextIno: 2}
}

func (m *treeModel) dir(i Ino) (*modelInode, fault.Kind) {
	d := m.files[i]
	switch {
	case d == nil:
		return nil, fault.NotExist
	case d.typ != Dir:
		return nil, fault.NotDir
	case i != Root && d.links == 0:
		return nil, fault.NotExist
	}
	return d, 0
}

// isAtOrBelow reports whether i is dir or is below it.
func (m *treeModel) isAtOrBelow(i, dir Ino) bool {
	for i != dir {
		if i == Root {
			return false
		}
		i = m.files[i].parent
	}
	return true
}

// apply returns the kind of the failure, or 0.
func (m *treeModel) apply(op Op) fault.Kind {
	switch op := op.(type) {
	case Create:
		d, errKind := m.dir(op.Dir)
		if errKind != 0 {
			return errKind
		}
		if _, ok := d.names[op.Name]; ok {
			return fault.Exist
		}

		d.names[op.Name] = m.nextIno
		m.files[m.nextIno] = &modelInode{
			typ:       op.Type,
			names:     map[string]Ino{},
			links:     1,
			parent:    op.Dir,
			createdAt: op.Time,
		}
		m.trackReusedName(NameInDir{op.Dir, op.Name}, m.nextIno, op.Time)
		m.nextIno++
	case Link:
		f := m.files[op.Ino]
		if f == nil || (op.Ino != Root && f.links == 0) {
			return fault.NotExist
		}
		if f.typ == Dir {
			return fault.IsDir
		}

		d, errKind := m.dir(op.Dir)
		if errKind != 0 {
			return errKind
		}
		if _, ok := d.names[op.Name]; ok {
			return fault.Exist
		}

		d.names[op.Name] = op.Ino
		f.links++
		m.trackReusedName(NameInDir{op.Dir, op.Name}, op.Ino, op.Time)
	case Unlink:
		return m.remove(op.Dir, op.Name, false, op.Time)
	case Rmdir:
		return m.remove(op.Dir, op.Name, true, op.Time)
	case Rename:
		return m.rename(op)
	case SetAttr:
		f := m.files[op.Ino]
		switch {
		case f == nil:
			return fault.Stale
		case f.typ == Dir:
			return fault.IsDir
		}

		if op.Mask&KeepOld != 0 {
			m.overwrite(op.Ino, op.Time)
		}
		if int(op.Size) < len(f.data) {
			f.gen++
		}
		f.data = resize(f.data, int(op.Size))
		delete(f.xattrs, Capability)
	case SetXattr:
		f := m.files[op.Ino]
		if f == nil {
			return fault.Stale
		}
		if errKind := fault.KindOf(checkXattr(f.typ, op.Name)); errKind != 0 {
			return errKind
		}

		_, exists := f.xattrs[op.Name]
		switch {
		case exists && op.Flags == XattrCreate:
			return fault.Exist
		case !exists && op.Flags == XattrReplace:
			return fault.NotExist
		case f.xattrs == nil:
			f.xattrs = map[string]string{}
		}
		f.xattrs[op.Name] = string(op.Value)
	case RemoveXattr:
		f := m.files[op.Ino]
		if f == nil {
			return fault.Stale
		}
		if errKind := fault.KindOf(checkXattr(f.typ, op.Name)); errKind != 0 {
			return errKind
		}
		if _, exists := f.xattrs[op.Name]; !exists {
			return fault.NotExist
		}
		delete(f.xattrs, op.Name)
	case ReapOrphans:
		for _, i := range op.Inos {
			if f := m.files[i]; f != nil && m.isOrphan(i) {
				delete(m.files, i)
			}
		}
	case SetTrashRetention:
		d, errKind := m.dir(op.Dir)
		if errKind != 0 {
			return errKind
		}
		d.trashRetention = &op.Keep
		if op.Inherit {
			d.trashRetention = nil
		}
	}
	return 0
}

func resize(b []byte, n int) []byte {
	if n <= len(b) {
		return b[:n:n]
	}
	return append(b, make([]byte, n-len(b))...)
}

func (m *treeModel) remove(dir Ino, name string, rmdir bool, at Time) fault.Kind {
	d, errKind := m.dir(dir)
	if errKind != 0 {
		return errKind
	}
	ino, ok := d.names[name]
	if !ok {
		return fault.NotExist
	}
	f := m.files[ino]
	switch {
	case rmdir && f.typ != Dir:
		return fault.NotDir
	case rmdir && len(f.names) > 0:
		return fault.NotEmpty
	case !rmdir && f.typ == Dir:
		return fault.IsDir
	}

	if m.marksSaves && f.typ == File && at-f.createdAt >= Time(time.Minute) {
		d.lastOldUnlink = modelTrashEntry{NameInDir: NameInDir{dir, name}, time: at}
	}
	m.removeName(NameInDir{dir, name}, at, m.endsSave)
	return 0
}

// removeName removes a name, and puts it into the trash if a rule asks for that.
func (m *treeModel) removeName(e NameInDir, at Time, bySave bool) {
	d := m.files[e.Dir]
	ino := d.names[e.Name]
	f := m.files[ino]
	delete(d.names, e.Name)
	f.links--
	exempt := (bySave && f.replacedOldFile) || (!bySave && f.isReplacement)
	exempt = exempt ||
		(f.typ == File && (bySave || d.lastOldUnlink.NameInDir == e) && m.spansFullMinute(f.createdAt, at))
	m.addToTrash(e, ino, at, at-f.createdAt < Time(time.Minute) && !exempt)
}

// addToTrash adds an entry to the trash if a rule asks for that.
func (m *treeModel) addToTrash(e NameInDir, ino Ino, at Time, shortLived bool) {
	d, f := m.files[e.Dir], m.files[ino]
	rulingDir := d
	keep := TrashRetention(0)
	for rulingDir.trashRetention == nil && rulingDir != m.files[Root] {
		rulingDir = m.files[rulingDir.parent]
	}
	if rulingDir.trashRetention != nil {
		keep = *rulingDir.trashRetention
	}

	if shortLived {
		keep = min(keep, 600)
	}
	if keep = max(keep, f.longestRetention); keep > 0 {
		d.longestRetention = max(d.longestRetention, keep)
		m.trash = append(m.trash, modelTrashEntry{e, ino, keep, at})
	}
}

// restore gives the inode of the trash's entry i a name, if the directory is in the tree and the name is free.
func (m *treeModel) restore(i int, to NameInDir) (done bool) {
	d, errKind := m.dir(to.Dir)
	if errKind != 0 || d.names[to.Name] != 0 {
		return false
	}
	ino := m.trash[i].ino
	d.names[to.Name] = ino
	m.files[ino].parent = to.Dir
	m.files[ino].links++
	m.trash = slices.Delete(m.trash, i, i+1)
	return true
}

// inTrash reports whether only the trash keeps an inode.
func (m *treeModel) inTrash(i Ino) bool {
	return slices.ContainsFunc(m.trash, func(e modelTrashEntry) bool { return e.ino == i }) && m.files[i].links == 0
}

func (m *treeModel) isOrphan(i Ino) bool { return i != Root && m.files[i].links == 0 && !m.inTrash(i) }

func (m *treeModel) rename(op Rename) fault.Kind {
	oldDir, errKind := m.dir(op.OldDir)
	if errKind != 0 {
		return errKind
	}
	sourceIno, ok := oldDir.names[op.OldName]
	if !ok {
		return fault.NotExist
	}
	newDir, errKind := m.dir(op.NewDir)
	if errKind != 0 {
		return errKind
	}

	source := m.files[sourceIno]
	targetIno, targetExists := newDir.names[op.NewName]
	switch {
	case targetExists && op.Flags == RenameNoReplace:
		return fault.Exist
	case !targetExists && op.Flags == RenameExchange:
		return fault.NotExist
	case source.typ == Dir && m.isAtOrBelow(op.NewDir, sourceIno):
		return fault.Loop
	case op.Flags == RenameExchange && m.files[targetIno].typ == Dir && m.isAtOrBelow(op.OldDir, targetIno):
		return fault.Loop
	case targetExists && sourceIno == targetIno:
		return 0
	}

	source.parent = op.NewDir
	if op.Flags == RenameExchange {
		m.markRename(op, sourceIno, targetIno)
		m.files[targetIno].parent = op.OldDir
		oldDir.names[op.OldName] = targetIno
		newDir.names[op.NewName] = sourceIno
		return 0
	}

	if targetExists {
		target := m.files[targetIno]
		var errKind fault.Kind
		switch {
		case source.typ == Dir && target.typ != Dir:
			errKind = fault.NotDir
		case source.typ != Dir && target.typ == Dir:
			errKind = fault.IsDir
		case target.typ == Dir && len(target.names) > 0:
			errKind = fault.NotEmpty
		}
		if errKind != 0 {
			source.parent = op.OldDir
			return errKind
		}
	}

	m.markRename(op, sourceIno, targetIno)
	if targetExists {
		m.removeName(NameInDir{op.NewDir, op.NewName}, op.Time, source.typ == File)
	}
	delete(oldDir.names, op.OldName)
	newDir.names[op.NewName] = sourceIno
	if op.Flags == RenameWhiteout {
		return m.apply(op.whiteout())
	}
	return 0
}
