package meta

import (
	"cmp"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
)

// A snapshot is a number and a directory. Taking one copies nothing: from then on, ops save the old values of keys
// (history.go) and move the overwritten pieces of files to shadows (shadow.go). past.go reads a snapshot, and prune.go
// drops the history that no snapshot needs any more. DESIGN.md has the reasons.

// SnapshotsName is the name under which a directory shows its snapshots. Listings leave it out, and a real entry of
// that name hides it.
const SnapshotsName = ".snapshots"

// SnapshotsMax is the most snapshots of a drive.
const SnapshotsMax = 4096

// pathMax is the longest path that a snapshot records.
const pathMax = 8192

// Snapshot is a tree as it was at one moment.
type Snapshot struct {
	Number    uint64 // grows with each snapshot of the drive
	Dir       Ino    // the live directory, which may be gone
	Name      string
	Path      string // of Dir at that moment
	Time      Time
	Scheduled bool   // a schedule has taken it, and may drop it
	Owner     uint32 // the ordinary user who has taken it; 0: an administrator

	slot      inodeNumberSnapshotBits // in the numbers of its inodes
	shownSlot inodeNumberSnapshotBits // in the numbers that programs see; it stays when the snapshot is replaced

	allBacklinked bool            // all its names have backlinks
	excludedDirs  excludedDirList // see ExcludeFromSnapshots
}

// Root returns the top directory of s. Every View reads it, and all below it, like live inodes.
func (s Snapshot) Root() Ino { return s.slot.inoOf(s.Dir) }

// TakeSnapshot takes a snapshot of Dir. With Replace it takes the place of a snapshot of the same name, and shows the
// same inode numbers to programs. Result.Inode is the directory that lists Dir's snapshots. A Scheduled one leaves out
// the excluded directories below Dir.
//
// Errors: fault.NotExist, NotDir, ReadOnly (Dir is in a snapshot), Exist (the name), Invalid and NameTooLong (the
// name), TooBig (the drive has SnapshotsMax, or Owner has UserSnapshotsMax), Permission (Dir or the replaced snapshot
// is not Owner's).
type TakeSnapshot struct {
	Dir       Ino
	Name      string
	Path      string
	Time      Time
	Scheduled bool
	Replace   bool
	Owner     uint32 `json:",omitempty"` // since level.Homes
}

// DropSnapshot deletes a snapshot of Dir, which may be gone. Later PruneHistory ops free its space. Errors:
// fault.NotExist.
type DropSnapshot struct {
	Dir    Ino
	Name   string
	Number uint64 // spares a snapshot that has taken the name since; 0: any
}

func (TakeSnapshot) kind() *opDescriptor { return takeSnapshotOp }

var takeSnapshotOp = registerOp(opSpec[TakeSnapshot]{
	number:   70,
	name:     "take a snapshot",
	OpTraits: OpTraits{Bookkeeping, NeedsRoom, Proposed},
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *TakeSnapshot) {
		wire.Uints(f, &o.Dir)
		wire.String(f, &o.Name, pathMax)
		wire.String(f, &o.Path, pathMax)
		wire.Ints(f, &o.Time)
		wire.Bools(f, &o.Scheduled, &o.Replace)
		if f.More(o.Owner != 0) {
			wire.Uint32s(f, &o.Owner)
		}
	},
	apply: withoutResult((*opApplier).takeSnapshot),
})

func (DropSnapshot) kind() *opDescriptor { return dropSnapshotOp }

var dropSnapshotOp = registerOp(opSpec[DropSnapshot]{
	number:   71,
	name:     "delete a snapshot",
	OpTraits: upkeepTraits,
	sender:   admins,
	fields: func(f *wire.FieldCodec, o *DropSnapshot) {
		wire.Uints(f, &o.Dir)
		wire.String(f, &o.Name, pathMax)
		wire.Uints(f, &o.Number)
	},
	apply: withoutResult((*opApplier).dropSnapshot),
})

// latestSnapshotInfo is the stored state that all ops need to know about snapshots.
type latestSnapshotInfo struct {
	lastNumber   uint64                  // number of the last snapshot that was taken; it may be gone
	lastIndex    uint64                  // log index at which that happened
	lastSlot     inodeNumberSnapshotBits // and its slot
	newestNumber uint64                  // number of the newest snapshot that exists; 0: there is none

	farStateCurrent bool // see FarSiteSnapshotStatus.Current
}

var snapshotInfoKey = []byte{tag, 'S'}

func snapshotKey(s inodeNumberSnapshotBits) []byte {
	return append(keyPrefix('S'), byte(s>>8), byte(s))
}

func readSnapshotInfo(r stateReader) (latestSnapshotInfo, error) {
	b, ok, err := r.Get(snapshotInfoKey)
	if err != nil || !ok {
		return latestSnapshotInfo{}, err
	}
	d := wire.NewReader(b)
	e := latestSnapshotInfo{
		lastNumber:   d.Uint(),
		lastIndex:    d.Uint(),
		lastSlot:     inodeNumberSnapshotBits(d.Uint()),
		newestNumber: d.Uint(),
	}
	e.farStateCurrent = d.Len() > 0 && d.Bool()
	return e, wrapCorrupt("snapshots", d.Done())
}

func (l latestSnapshotInfo) encode() []byte {
	b := appendUints(nil, l.lastNumber, l.lastIndex, uint64(l.lastSlot), l.newestNumber)
	if l.farStateCurrent {
		b = wire.AppendBool(b, true)
	}
	return b
}

func (s Snapshot) encode() []byte {
	b := wire.AppendInt(appendUints(nil, s.Number, uint64(s.Dir), uint64(s.shownSlot)), int64(s.Time))
	b = wire.AppendBool(wire.AppendBool(b, s.Scheduled), s.allBacklinked)
	b = wire.AppendString(wire.AppendString(b, s.Name), s.Path)
	if s.Owner != 0 || s.excludedDirs != "" {
		b = wire.AppendUint(b, uint64(s.Owner))
	}
	if s.excludedDirs != "" {
		b = wire.AppendString(b, string(s.excludedDirs))
	}
	return b
}

func decodeSnapshot(slot inodeNumberSnapshotBits, b []byte) (Snapshot, error) {
	d := wire.NewReader(b)
	s := Snapshot{
		slot:          slot,
		Number:        d.Uint(),
		Dir:           Ino(d.Uint()),
		shownSlot:     inodeNumberSnapshotBits(d.Uint()),
		Time:          Time(d.Int()),
		Scheduled:     d.Bool(),
		allBacklinked: d.Bool(),
		Name:          d.String(NameMax),
		Path:          d.String(pathMax),
	}
	if d.Len() > 0 {
		s.Owner = d.Uint32()
	}
	if d.Len() > 0 {
		s.excludedDirs = excludedDirList(d.String(ExclusionsMax * excludedDirBytes))
	}
	return s, wrapCorrupt("snapshot", d.Done())
}

// readSnapshots returns all snapshots, the oldest first.
func readSnapshots(r stateReader) (all []Snapshot, err error) {
	err = scan(r, keyPrefix('S'), snapshotKey(0), func(k, b []byte) (more bool, err error) {
		s, err := decodeSnapshot(inodeNumberSnapshotBits(k[2])<<8|inodeNumberSnapshotBits(k[3]), b)
		all = append(all, s)
		return true, err
	})
	slices.SortFunc(all, func(x, y Snapshot) int { return cmp.Compare(x.Number, y.Number) })
	return all, err
}

// Snapshots returns all snapshots of the drive but the far states, the oldest first.
func (v *StateView) Snapshots() ([]Snapshot, error) {
	all, err := readSnapshots(v.r)
	return slices.DeleteFunc(all, Snapshot.isFarState), err
}

func (a *opApplier) takeSnapshot(op TakeSnapshot) error {
	if err := checkName(op.Name); err != nil {
		return err
	}

	dir, err := a.requireSnapshotRoot(op.Dir)
	if err != nil {
		return err
	}

	snapshots, err := readSnapshots(a.tx)
	if err != nil {
		return err
	}
	if err := op.checkOwner(dir, snapshots); err != nil {
		return err
	}

	s, err := a.beginSnapshotHistory(Snapshot{
		Dir:       op.Dir,
		Name:      op.Name,
		Path:      op.Path,
		Time:      op.Time,
		Scheduled: op.Scheduled,
		Owner:     op.Owner,
	}, snapshots)
	if err == nil && op.Scheduled {
		s.excludedDirs, err = excludedDirsBelow(a.tx, op.Dir)
	}
	if err != nil {
		return err
	}

	snapshotDir, err := a.loadSnapshotDir(dir, op.Time)
	if err != nil {
		return err
	}

	switch i := findSnapshot(snapshots, op.Dir, op.Name); {
	case i >= 0 && !op.Replace:
		return fault.New("snapshot", fault.Exist, "%q", op.Name)
	case i >= 0:
		s.shownSlot = snapshots[i].shownSlot
		if err := a.removeFromSnapshotDir(snapshotDir, snapshots[i], op.Time); err != nil {
			return err
		}
	case len(snapshots) >= SnapshotsMax:
		return fault.New("snapshot", fault.TooBig, "the drive has %d snapshots", len(snapshots))
	}
	return a.addToSnapshotDir(snapshotDir, s, op.Time)
}

// beginSnapshotHistory gives a new snapshot its number and its slot. Later ops save history for it.
func (a *opApplier) beginSnapshotHistory(s Snapshot, snapshots []Snapshot) (Snapshot, error) {
	info, err := readSnapshotInfo(a.tx)
	if err != nil {
		return s, err
	}
	s.Number = info.lastNumber + 1
	s.slot = info.lastSlot.nextFree(snapshots)
	s.shownSlot = s.slot
	s.allBacklinked, err = allBacklinked(a.tx)
	info.lastNumber = s.Number
	info.lastIndex = a.proposal.Index
	info.lastSlot = s.slot
	info.newestNumber = s.Number
	return s, cmp.Or(err, a.tx.Set(snapshotInfoKey, info.encode()))
}

// addToSnapshotDir stores the record and the name of s.
func (a *opApplier) addToSnapshotDir(snapshotDir *loadedInode, s Snapshot, now Time) error {
	name, err := a.vacantEntry(snapshotDir, s.Name)
	if err != nil {
		return err
	}

	name.ino = s.Root()
	name.typ = Dir
	a.resultInode = snapshotDir
	a.countInSnapshotDir(snapshotDir, name, 1, now)
	return cmp.Or(a.tx.Set(dentKey(snapshotDir.Ino, name.cursor), name.encode()),
		a.tx.Set(snapshotKey(s.slot), s.encode()))
}

// requireSnapshotRoot returns a directory of which a snapshot may be taken. It is not loaded as a node, because the op
// does not change it, and must not end its delegation.
func (a *opApplier) requireSnapshotRoot(ino Ino) (Inode, error) {
	c, err := readCounters(a.tx)
	if err != nil {
		return Inode{}, err
	}
	dir, found, err := getInode(a.tx, ino)
	switch {
	case err != nil:
	case ino.slot() != liveSlot:
		err = errInSnapshot(ino)
	case !found || dir.Nlink == 0:
		err = fault.New("snapshot", fault.NotExist, "inode %d", ino)
	case dir.Type != Dir:
		err = fault.New("snapshot", fault.NotDir, "inode %d", ino)
	case c.nextIno.slot() != liveSlot:
		err = fault.New("snapshot", fault.TooBig, "the drive has used more than 2^%d inode numbers", slotShift)
	}
	return dir, err
}

func findSnapshot(all []Snapshot, dir Ino, name string) int {
	return slices.IndexFunc(all, func(s Snapshot) bool { return s.Dir == dir && s.Name == name && !s.isFarState() })
}

// loadSnapshotDir returns the directory that lists the snapshots of dir, and creates it if there is none. It is stored
// like any directory, but has no entry in dir.
func (a *opApplier) loadSnapshotDir(dir Inode, now Time) (*loadedInode, error) {
	a.change.Session = 0 // no request of a kernel has caused the op, so the proposer's kernel must be told, too
	in, found, err := getInode(a.tx, snapshotDirSlot.inoOf(dir.Ino))
	if err != nil {
		return nil, err
	}
	if !found {
		in = Inode{
			Ino:           snapshotDirSlot.inoOf(dir.Ino),
			Type:          Dir,
			Mode:          0o555,
			UID:           dir.UID,
			GID:           dir.GID,
			Nlink:         2,
			Parent:        dir.Ino,
			hasFoldedKeys: true,
			Atime:         now,
			Mtime:         now,
			Ctime:         now,
			Btime:         now,
		}
		a.change.Names = append(a.change.Names, NameChange{Dir: dir.Ino, Name: SnapshotsName, Child: in.Ino})
	}

	n := &loadedInode{Inode: in}
	a.inodes = append(a.inodes, n)
	a.foreignInodes++
	return n, nil
}

// removeFromSnapshotDir deletes the record and the name of s.
func (a *opApplier) removeFromSnapshotDir(snapshotDir *loadedInode, s Snapshot, now Time) error {
	name, found, err := findDent(a.tx, &snapshotDir.Inode, s.Name)
	if err == nil && !found {
		err = wrapCorrupt("snapshot", fault.New("snapshot", fault.NotExist, "the name %q", s.Name))
	}
	if err != nil {
		return err
	}
	a.countInSnapshotDir(snapshotDir, name, -1, now)
	return cmp.Or(a.deleteEntryKey(snapshotDir, name), a.tx.Delete(snapshotKey(s.slot)))
}

// countInSnapshotDir updates the attributes of a snapshot directory for an entry more (n is 1) or less (-1).
func (a *opApplier) countInSnapshotDir(snapshotDir *loadedInode, e storedDentry, n int64, now Time) {
	snapshotDir.Size += n
	snapshotDir.Nlink = uint32(2 + snapshotDir.Size)
	a.touchDir(snapshotDir, now)
	a.change.Names = append(a.change.Names, NameChange{Dir: snapshotDir.Ino, Name: e.name, Child: e.ino})
}

func (a *opApplier) dropSnapshot(op DropSnapshot) error {
	snapshots, err := readSnapshots(a.tx)
	if err != nil {
		return err
	}
	i := findSnapshot(snapshots, op.Dir, op.Name)
	if i < 0 || (op.Number != 0 && op.Number != snapshots[i].Number) {
		return fault.New("snapshot", fault.NotExist, "%q", op.Name)
	}

	now := Time(a.proposal.Time)
	snapshotDir, err := a.loadSnapshotDir(Inode{Ino: op.Dir}, now)
	if err != nil {
		return err
	}
	if err := a.removeFromSnapshotDir(snapshotDir, snapshots[i], now); err != nil {
		return err
	}

	// The directory of snapshots exists only while it lists one.
	snapshotDir.deleted = snapshotDir.Size == 0
	if snapshotDir.deleted {
		a.change.Names = append(a.change.Names, NameChange{Dir: op.Dir, Name: SnapshotsName, Child: snapshotDir.Ino})
	}
	return a.endSnapshotHistory(snapshots[i], snapshots)
}

// endSnapshotHistory stops the saving of history for a dropped snapshot.
func (a *opApplier) endSnapshotHistory(dropped Snapshot, snapshots []Snapshot) error {
	info, err := readSnapshotInfo(a.tx)
	if err != nil {
		return err
	}

	// The list is in ascending order, so the last remaining snapshot is the newest.
	info.newestNumber = 0
	for _, s := range snapshots {
		if s.Number != dropped.Number {
			info.newestNumber = s.Number
		}
	}
	return a.tx.Set(snapshotInfoKey, info.encode())
}
