package meta

import (
	"cmp"
	"slices"

	"dfs/net/wire"
)

// A snapshot shows a directory tree as it was at one moment. Taking one copies nothing: it only stores a Snapshot with
// a new number. From then on, ops save the old values of the keys that they change (snapshot_history.go), and move the
// overwritten pieces of files to hidden files, called shadows (snapshot_shadows.go). snapshot_reader.go reads a
// snapshot, and snapshot_prune_history.go drops the history that no snapshot needs any more. DESIGN.md has the reasons.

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
	Dir       Ino    // its top directory in the live drive, which may be gone
	Name      string
	Path      string // of Dir at that moment
	Time      Time
	Scheduled bool   // a schedule has taken it, and may drop it
	Owner     uint32 // the ordinary user who has taken it; 0: an administrator

	slot      inoSlot // part of the numbers of its inodes
	shownSlot inoSlot // part of the numbers that programs see; it stays when the snapshot is replaced

	allBacklinked bool            // every name of the drive had a backlink when the snapshot was taken
	excludedDirs  excludedDirList // see ExcludeFromSnapshots
}

// Root returns the top directory of s. Every View reads it, and all below it, like live inodes.
func (s Snapshot) Root() Ino { return s.slot.inoOf(s.Dir) }

// snapshotInfo is the summary of all snapshots that an op needs to save history. It is stored under one key.
type snapshotInfo struct {
	lastNumber   uint64  // number of the last snapshot that was taken; it may be gone
	lastIndex    uint64  // log index at which that snapshot was taken
	lastSlot     inoSlot // slot of that snapshot
	newestNumber uint64  // number of the newest snapshot that exists; 0: there is none

	farStateCurrent bool // see FarStates.Current
}

var snapshotInfoKey = []byte{tag, 'S'}

func snapshotKey(s inoSlot) []byte {
	return append(keyPrefix('S'), byte(s>>8), byte(s))
}

func (info *snapshotInfo) fields(f *wire.FieldCodec) {
	wire.Uints(f, &info.lastNumber, &info.lastIndex)
	wire.AsUint(f, &info.lastSlot)
	wire.Uints(f, &info.newestNumber)
	if f.More(info.farStateCurrent) {
		wire.Bools(f, &info.farStateCurrent)
	}
}

func (info snapshotInfo) encode() []byte { return wire.AppendFields(nil, info.fields) }

func readSnapshotInfo(r stateReader) (info snapshotInfo, err error) {
	_, err = readValue(r, snapshotInfoKey, "snapshots", info.fields)
	return info, err
}

// fields lists the stored fields. The slot is in the key.
func (s *Snapshot) fields(f *wire.FieldCodec) {
	wire.Uints(f, &s.Number)
	wire.Uints(f, &s.Dir)
	wire.AsUint(f, &s.shownSlot)
	wire.Ints(f, &s.Time)
	wire.Bools(f, &s.Scheduled, &s.allBacklinked)
	wire.String(f, &s.Name, NameMax)
	wire.String(f, &s.Path, pathMax)
	if f.More(s.Owner != 0 || s.excludedDirs != "") {
		wire.Uint32s(f, &s.Owner)
	}
	if f.More(s.excludedDirs != "") {
		wire.String(f, &s.excludedDirs, ExclusionsMax*excludedDirBytes)
	}
}

func (s Snapshot) encode() []byte { return wire.AppendFields(nil, s.fields) }

func decodeSnapshot(slot inoSlot, b []byte) (Snapshot, error) {
	s := Snapshot{slot: slot}
	err := wire.ReadFields(b, s.fields)
	return s, wrapCorrupt("snapshot", err)
}

// readSnapshots returns all snapshots, including the far states, the oldest first.
func readSnapshots(r stateReader) (all []Snapshot, err error) {
	err = scan(r, keyPrefix('S'), snapshotKey(0), func(k, b []byte) (more bool, err error) {
		s, err := decodeSnapshot(inoSlot(k[2])<<8|inoSlot(k[3]), b)
		all = append(all, s)
		return true, err
	})
	slices.SortFunc(all, func(x, y Snapshot) int { return cmp.Compare(x.Number, y.Number) })
	return all, err
}

// Snapshots returns all snapshots except the far states (far_state.go), the oldest first.
func (v *StateView) Snapshots() ([]Snapshot, error) {
	all, err := readSnapshots(v.r)
	return slices.DeleteFunc(all, Snapshot.isFarState), err
}

// findSnapshot returns the position in all of the snapshot of dir with this name, or -1. It never finds a far state.
func findSnapshot(all []Snapshot, dir Ino, name string) int {
	return slices.IndexFunc(all, func(s Snapshot) bool { return s.Dir == dir && s.Name == name && !s.isFarState() })
}

// loadSnapshotDir returns the snapshot directory of dir, and creates it if there is none. That directory lists the
// snapshots of dir, and appears as SnapshotsName. It is stored like any directory, but has no entry in dir.
func (a *opApplier) loadSnapshotDir(dir Inode, now Time) (*loadedInode, error) {
	// No request of a kernel has caused the op, so the proposer's kernel must be notified like all others.
	a.change.Session = 0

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

// countInSnapshotDir updates the size, link count and times of a snapshot directory that gains the entry e (delta is 1)
// or loses it (delta is -1). It also reports the name in the Change.
func (a *opApplier) countInSnapshotDir(snapshotDir *loadedInode, e storedDentry, delta int64, now Time) {
	snapshotDir.Size += delta
	snapshotDir.Nlink = uint32(2 + snapshotDir.Size)
	a.touchDir(snapshotDir, now)
	a.change.Names = append(a.change.Names, NameChange{Dir: snapshotDir.Ino, Name: e.name, Child: e.ino})
}
