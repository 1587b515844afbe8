package meta

import (
	"cmp"
	"slices"

	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/net/wire"
)

// A file that was closed to a user must stay closed in snapshots after it is deleted. So while snapshots exist, an
// inode that loses its last name leaves a tombstone, since level.Cooperation. snapshot_rights_recorded.go reads
// tombstones, snapshot_tombstone_paths.go adds the heirs of their paths, and snapshot_tombstone_prune.go drops them.
//
// A tombstone refers only to inodes that had a name when the reference was made. So the references form no cycle,
// except through the outdated tombstone of an inode that was restored from the trash.

// tombstone is the record of an inode that has lost its last name.
type tombstone struct {
	typ InodeType
	// lastStates begins with the state of the inode itself. The others are those of merged successors, and of heirs.
	lastStates []lastState
	successors []Ino // the inodes that have replaced it, or have taken its name since
	// vacancy is the hash of its last name while no other inode has taken that name, and otherwise 0.
	vacancy DirCursor
	names   []DirCursor // the hashes of its names in snapshots, since level.Level28 (snapshot_tombstone_names.go)
}

// lastState is the permissions and the directory of an inode when it lost its last name.
type lastState struct {
	perms acl.FilePerms
	dir   Ino
}

func (s lastState) equal(other lastState) bool {
	return s.dir == other.dir && s.perms.Equal(other.perms)
}

// Limits of a tombstone, which keep it within one value. They are part of the format.
const (
	lastStatesMax = 12
	successorsMax = 16
)

// The third byte of a key under 'I' says what it holds; see state_keys.go.
const (
	tombstoneKind   = 't'
	referenceKind   = 'r'
	vacancyKind     = 'v'
	predecessorKind = 'p'
	namesakeKind    = 'n'
)

func tombstonePrefix() []byte     { return append(keyPrefix('I'), tombstoneKind) }
func tombstoneKey(ino Ino) []byte { return appendUint64(tombstonePrefix(), uint64(ino)) }

func referencePrefix(target Ino) []byte {
	return appendUint64(append(keyPrefix('I'), referenceKind), uint64(target))
}

func referenceKey(target, from Ino) []byte {
	return appendUint64(referencePrefix(target), uint64(from))
}

func vacancyKey(dir Ino, nameHash DirCursor) []byte {
	return appendUint64(appendUint64(append(keyPrefix('I'), vacancyKind), uint64(dir)), uint64(nameHash))
}

func (t *tombstone) fields(f *wire.FieldCodec) {
	wire.Byte(f, &t.typ)
	wire.List(f, &t.lastStates, lastStatesMax, func(s *lastState) { s.fields(f) })
	wire.List(f, &t.successors, successorsMax, func(ino *Ino) { wire.Uints(f, ino) })
	wire.Uints(f, &t.vacancy)
	if f.More(len(t.names) > 0) {
		wire.List(f, &t.names, tombstoneNamesMax, func(name *DirCursor) { wire.Uints(f, name) })
	}
}

func (s *lastState) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.dir)
	wire.Uint32s(f, &s.perms.UID, &s.perms.GID, &s.perms.Mode)
	wire.List(f, (*[]acl.Entry)(&s.perms.List), acl.BytesMax, func(e *acl.Entry) {
		tagAndPerm := uint32(e.Tag)<<3 | uint32(e.Perm)
		wire.Uint32s(f, &tagAndPerm, &e.ID)
		e.Tag = acl.Tag(tagAndPerm >> 3)
		e.Perm = uint16(tagAndPerm & 7)
	})
}

// getTombstone returns the tombstone of an inode, or nil.
func getTombstone(r stateReader, ino Ino) (*tombstone, error) {
	b, found, err := r.Get(tombstoneKey(ino))
	if err != nil || !found {
		return nil, err
	}
	t := &tombstone{}
	if err := wire.ReadFields(b, t.fields); err != nil {
		return nil, wrapCorrupt("tombstone", err)
	}
	return t, nil
}

// references returns the directories and the successors of t, which may be nil.
func (t *tombstone) references() (inos []Ino) {
	if t == nil {
		return nil
	}
	for _, s := range t.lastStates {
		inos = append(inos, s.dir)
	}
	return append(inos, t.successors...)
}

// withSuccessor returns a copy of t that has the given successor.
func (t tombstone) withSuccessor(ino Ino) tombstone {
	if !slices.Contains(t.successors, ino) {
		t.successors = append(slices.Clip(t.successors), ino)
	}
	return t
}

// writesTombstones reports whether the op must keep the tombstones up to date.
func (a *opApplier) writesTombstones() (bool, error) {
	info, err := a.history.loadSnapshotInfo()
	if err != nil || info.newestNumber == 0 {
		return false, err
	}
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return formatLevel >= level.Cooperation, err
}

// leaveTombstone records n, which has just lost its last name e in dir.
func (a *opApplier) leaveTombstone(n, dir *loadedInode, e TrashEntry) error {
	if writes, err := a.writesTombstones(); err != nil || !writes {
		return err
	}
	perms, err := accessOf(a.tx, &n.Inode)
	if err != nil {
		return err
	}
	nameHash := firstCursor(dir.hasFoldedKeys, e.Name)
	names, err := a.namesInSnapshots(n.Ino, nameHash)
	if err != nil {
		return err
	}
	t := tombstone{typ: n.Type, lastStates: []lastState{{perms, dir.Ino}}, names: names}

	// A file that was moved aside has a successor under its former name.
	if ino := n.saveTracking.successor; ino != 0 {
		successor, err := a.peekInode(ino)
		if err != nil {
			return err
		}
		if successor.Nlink > 0 {
			t = t.withSuccessor(ino)
		}
	}

	// Unless a save has removed the name, the next inode that takes it is a successor too.
	if e.Successor != 0 {
		t = t.withSuccessor(e.Successor)
	} else {
		t.vacancy = nameHash
		if err := a.tx.Set(vacancyKey(dir.Ino, t.vacancy), appendUint64(nil, uint64(n.Ino))); err != nil {
			return err
		}
	}

	old, err := getTombstone(a.tx, n.Ino) // the inode may have been restored from the trash
	if err != nil {
		return err
	}
	return a.replaceTombstone(n.Ino, old, &t)
}

// fillVacancy makes the inode of the new entry e a successor of the inode that was last deleted under that name, if
// both have the same type.
func (a *opApplier) fillVacancy(dir *loadedInode, e storedDentry) error {
	if writes, err := a.writesTombstones(); err != nil || !writes {
		return err
	}
	b, found, err := a.tx.Get(vacancyKey(dir.Ino, firstCursor(dir.hasFoldedKeys, e.name)))
	if err != nil || !found {
		return err
	}
	deleted := Ino(uint64At(b, 0))
	old, err := getTombstone(a.tx, deleted)
	if err != nil || old == nil {
		return err
	}

	t := *old
	t.vacancy = 0
	if e.typ == t.typ && e.ino != deleted {
		t = t.withSuccessor(e.ino)
	}
	return a.replaceTombstone(deleted, old, &t)
}

// replaceTombstone changes the tombstone of an inode from old to t, of which either may be nil. It updates the keys of
// the references, and ends a vacancy that t no longer has.
func (a *opApplier) replaceTombstone(ino Ino, old, t *tombstone) (err error) {
	before, after := old.references(), t.references()
	for _, target := range before {
		if !slices.Contains(after, target) {
			err = cmp.Or(err, a.tx.Delete(referenceKey(target, ino)))
		}
	}
	for _, target := range after {
		if !slices.Contains(before, target) {
			err = cmp.Or(err, a.tx.Set(referenceKey(target, ino), nil))
		}
	}
	if key := old.vacancyKey(); key != nil && !slices.Equal(key, t.vacancyKey()) {
		err = cmp.Or(err, a.endVacancy(key, ino))
	}
	err = cmp.Or(err, a.indexDirSuccessors(ino, old, t), a.indexNames(ino, old, t))

	a.history.bytesWritten += keyBytes * (2 + len(before) + len(after))
	if t == nil {
		return cmp.Or(err, a.tx.Delete(tombstoneKey(ino)))
	}
	value := wire.AppendFields(nil, t.fields)
	a.history.bytesWritten += len(value)
	return cmp.Or(err, a.tx.Set(tombstoneKey(ino), value))
}

// vacancyKey returns the key of the vacancy of t, or nil if t is nil or has none.
func (t *tombstone) vacancyKey() []byte {
	if t == nil || t.vacancy == 0 {
		return nil
	}
	return vacancyKey(t.lastStates[0].dir, t.vacancy)
}

// endVacancy deletes the key of a vacancy if it still leads to ino. Another inode may have taken the name while no
// snapshot existed, and have been deleted since.
func (a *opApplier) endVacancy(key []byte, ino Ino) error {
	b, _, err := a.tx.Get(key)
	if err != nil || Ino(uint64At(b, 0)) != ino {
		return err
	}
	return a.tx.Delete(key)
}
