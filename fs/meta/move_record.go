package meta

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// Since level.Cooperation, renames, links and restores from the trash leave move records. Together with the entries of
// the trash and the creation times of inodes, the records of a directory tell which inode had a name at any time from
// Inode.RecordedSince on. trash.Past answers that question. DESIGN.md gives the reasons.

// LogPosition orders the changes of names as the log has applied them.
type LogPosition struct {
	Index uint64 // of the log entry
	Op    uint32 // number of the proposal in that entry, shifted by batchOpBits, plus the number of the op in its batch
	Seq   uint32 // number of the record in its op
}

// An op of a Batch has batchOpMark in its number, followed by the number of its proposal and batchOpBits of its own.
const (
	batchOpMark = 1 << 31
	batchOpBits = 12
)

func positionOf(index uint64, op uint32) LogPosition {
	if op&batchOpMark == 0 {
		op <<= batchOpBits
	}
	return LogPosition{Index: index, Op: op &^ batchOpMark}
}

// Position returns the position of the op that has made the entry.
func (k TrashKey) Position() LogPosition { return positionOf(k.Index, k.Op) }

// Compare returns a negative number if p is earlier than other, and a positive one if it is later.
func (p LogPosition) Compare(other LogPosition) int {
	return cmp.Or(cmp.Compare(p.Index, other.Index), cmp.Compare(p.Op, other.Op), cmp.Compare(p.Seq, other.Seq))
}

// MoveRecord says how one op has changed the names of one directory. A record without names is a gap: from GapFrom
// until Time, the directory may have had names whose entries the trash has dropped.
type MoveRecord struct {
	Dir      Ino
	Position LogPosition
	Time     Time
	Keep     TrashRetention
	Names    []NameHandover
	GapFrom  Time

	DirUID, DirGID, DirMode uint32 // of the directory, at the time of the op
}

// NameHandover says that a name has passed from one inode to another. The number 0 stands for a vacant name.
type NameHandover struct {
	Name        string
	From, To    Ino
	FromType    InodeType
	FromCreated Time // see Inode.Created
}

// IsGap reports whether r stands for dropped entries of the trash.
func (r *MoveRecord) IsGap() bool { return len(r.Names) == 0 }

// Expires returns the time from which the record may be dropped.
func (r *MoveRecord) Expires() Time { return r.Time + Time(r.Keep.Duration()) }

func (r *MoveRecord) fields(f *wire.FieldCodec) {
	wire.Ints(f, &r.Time)
	wire.Uint32s(f, (*uint32)(&r.Keep))
	wire.List(f, &r.Names, 2, func(n *NameHandover) {
		wire.String(f, &n.Name, NameMax)
		wire.Uints(f, &n.From, &n.To)
		if n.From != 0 {
			wire.Byte(f, &n.FromType)
			wire.Ints(f, &n.FromCreated)
		}
	})
	if r.IsGap() {
		wire.Ints(f, &r.GapFrom)
	} else {
		wire.Uint32s(f, &r.DirUID, &r.DirGID, &r.DirMode)
	}
}

func movePrefix(dir Ino) []byte { return appendUint64(keyPrefix('m'), uint64(dir)) }

func moveKey(dir Ino, p LogPosition) []byte {
	key := binary.BigEndian.AppendUint32(appendUint64(movePrefix(dir), p.Index), p.Op)
	return binary.BigEndian.AppendUint16(key, uint16(p.Seq))
}

// scanMoves calls fn for the records whose keys have a prefix, until it returns false.
func scanMoves(r stateReader, prefix []byte, fn func(MoveRecord) (more bool, err error)) error {
	return scan(r, prefix, nil, func(k, b []byte) (bool, error) {
		record := MoveRecord{Dir: Ino(uint64At(k, 2)), Position: LogPosition{
			Index: uint64At(k, 10),
			Op:    binary.BigEndian.Uint32(k[18:]),
			Seq:   uint32(binary.BigEndian.Uint16(k[22:])),
		}}
		if err := wire.ReadFields(b, record.fields); err != nil {
			return false, wrapCorrupt("move record", err)
		}
		return fn(record)
	})
}

// EachMoveIn calls fn for the move records of a directory in the order of the log, until it returns false.
func (v *StateView) EachMoveIn(dir Ino, fn func(MoveRecord) (more bool, err error)) error {
	return scanMoves(v.r, movePrefix(dir), fn)
}

// EachMove is EachMoveIn for one directory after the other.
func (v *StateView) EachMove(fn func(MoveRecord) (more bool, err error)) error {
	return scanMoves(v.r, keyPrefix('m'), fn)
}

// Created returns when n was created. Unlike Btime, no program has been able to change that since level.Cooperation.
func (n *Inode) Created() Time { return cmp.Or(n.created, n.Btime) }

// RecordedSince returns the time from which the move records and the trash have all changes of a directory's names.
// Until an op of level.Cooperation has changed the directory, that is the time of its last change.
func (n *Inode) RecordedSince() Time { return cmp.Or(n.recordedSince, n.Ctime, 1) }

// forgetUntil notes that a change of the directory's names at the given time is not recorded, or no longer.
func (n *Inode) forgetUntil(at Time) { n.recordedSince = max(n.RecordedSince(), at) }

func (a *opApplier) recordsMoves() bool {
	formatLevel, _ := a.inodeFormat.levelIn(a.tx) // an error of the store stops the replica anyway
	return formatLevel >= level.Cooperation
}

// keepCreationTime makes n.Created outlast a change of n.Btime to birth.
func (a *opApplier) keepCreationTime(n *loadedInode, birth Time) {
	if a.recordsMoves() {
		n.created = n.Created()
	}
	if n.created == birth {
		n.created = 0
	}
}

// handover returns the passing of a name from one inode to another. Either may be nil.
func handover(name string, from, to *loadedInode) NameHandover {
	h := NameHandover{Name: name}
	if from != nil {
		h.From = from.Ino
		h.FromType = from.Type
		h.FromCreated = from.Created()
	}
	if to != nil {
		h.To = to.Ino
	}
	return h
}

// longerRetention returns the longer trash time of two directories.
func (a *opApplier) longerRetention(first, second *Inode) (TrashRetention, error) {
	keep, err := a.retentionIn(first, false)
	if err != nil || first.Ino == second.Ino {
		return keep, err
	}
	other, err := a.retentionIn(second, false)
	return max(keep, other), err
}

// recordRename records the changes of the old and of the new name.
func (a *opApplier) recordRename(oldDir, newDir *loadedInode, oldName, newName NameHandover, at Time) error {
	if !a.recordsMoves() {
		return nil
	}
	keep, err := a.longerRetention(&oldDir.Inode, &newDir.Inode)
	if err != nil {
		return err
	}

	if oldDir == newDir {
		return a.recordNames(oldDir, keep, at, oldName, newName)
	}
	if err := a.recordNames(oldDir, keep, at, oldName); err != nil {
		return err
	}
	return a.recordNames(newDir, keep, at, newName)
}

// recordLink records that n has got a further name in dir, or its first one.
func (a *opApplier) recordLink(n, dir *loadedInode, name string, at Time) error {
	if !a.recordsMoves() {
		return nil
	}
	keep, err := a.retentionIn(&dir.Inode, false)
	if err != nil {
		return err
	}
	return a.recordNames(dir, keep, at, handover(name, nil, n))
}

// recordRestore records that the inode n of the entry e has got a name in dir. The entry is gone then, so its removal
// gets a record too.
func (a *opApplier) recordRestore(e TrashEntry, n, dir *loadedInode, name string, at Time) error {
	if !a.recordsMoves() {
		return nil
	}
	oldDir, err := a.peekInode(e.Dir)
	if err != nil {
		return err
	}
	keep, err := a.longerRetention(&oldDir, &dir.Inode)
	if err != nil {
		return err
	}

	if e.IsRemoval() {
		err := a.storeMove(MoveRecord{
			Dir:      e.Dir,
			Position: e.Key.Position(),
			Time:     e.Time,
			Keep:     keep,
			Names:    []NameHandover{handover(e.Name, n, nil)},
			DirUID:   e.DirUID,
			DirGID:   e.DirGID,
			DirMode:  e.DirMode,
		})
		if err != nil {
			return err
		}
	}
	return a.recordNames(dir, keep, at, handover(name, nil, n))
}

// IsRemoval reports whether only e tells that its inode has lost a name. The target of a rename is in a move record,
// and an overwritten file keeps its name.
func (e *TrashEntry) IsRemoval() bool { return e.Origin.Kind != Superseded && !e.isOverwritten() }

// recordNames stores a record of the present op.
func (a *opApplier) recordNames(dir *loadedInode, keep TrashRetention, at Time, names ...NameHandover) error {
	position := positionOf(a.proposal.Index, a.proposal.Op)
	position.Seq = a.movesRecorded
	a.movesRecorded++
	return a.storeMove(MoveRecord{
		Dir:      dir.Ino,
		Position: position,
		Time:     at,
		Keep:     keep,
		Names:    names,
		DirUID:   dir.UID,
		DirGID:   dir.GID,
		DirMode:  dir.Mode,
	})
}

// storeMove writes a record. If the trash is off, the directory only notes that its record is incomplete.
func (a *opApplier) storeMove(r MoveRecord) error {
	if r.Keep == 0 {
		return a.updateHiddenFields(r.Dir, func(dir *Inode) { dir.forgetUntil(r.Time) })
	}

	t, err := a.trashState()
	if err != nil {
		return err
	}
	t.Moves++
	return a.tx.Set(moveKey(r.Dir, r.Position), wire.AppendFields(make([]byte, 0, 96), r.fields))
}

// gapsByDir collects the gaps that one DropTrash leaves.
type gapsByDir map[Ino][]MoveRecord

// add notes that the entry e of n is dropped. Gaps that overlap are joined, so most removals of a tree leave one in
// each directory.
func (g gapsByDir) add(e TrashEntry, n *Inode) {
	// A database has a new journal for each transaction, whose gaps would push out the directory's other records.
	isJournal := e.Origin.Kind == SideFile && isBrief(n.Created(), e.Time)
	isEmptyLock := e.Origin.Temporary() && n.DataGen == 0
	if !e.IsRemoval() || isJournal || isEmptyLock {
		return
	}

	gap := MoveRecord{Dir: e.Dir, Position: e.Key.Position(), GapFrom: n.Created(), Time: e.Time}
	if gap.GapFrom > gap.Time { // the clocks differ
		gap.GapFrom, gap.Time = gap.Time, gap.GapFrom
	}

	gaps := g[e.Dir]
	if last := len(gaps) - 1; last >= 0 && gap.GapFrom <= gaps[last].Time && gaps[last].GapFrom <= gap.Time {
		gap.GapFrom = min(gap.GapFrom, gaps[last].GapFrom)
		gap.Time = max(gap.Time, gaps[last].Time)
		gaps = gaps[:last]
	}
	g[e.Dir] = append(gaps, gap)
}

// write stores the gaps, except in directories that are about to be deleted.
func (g gapsByDir) write(a *opApplier) error {
	if !a.recordsMoves() {
		return nil
	}
	for _, ino := range slices.Sorted(maps.Keys(g)) {
		dir, err := a.peekInode(ino)
		if err != nil {
			return err
		}
		if dir.IsOrphan() {
			continue
		}
		keep, err := a.retentionIn(&dir, false)
		if err != nil {
			return err
		}

		for _, gap := range g[ino] {
			gap.Keep = keep
			if err := a.storeMove(gap); err != nil {
				return err
			}
		}
	}
	return nil
}
