package meta

import (
	"cmp"
	"encoding/binary"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/net/wire"
)

// The trash delays the deletion of removed files. If a rule of a directory asks for it (SetTrashRetention), the removal
// of a name there writes an entry of the trash. An inode without a name stays as long as it has such an entry. Only
// then does it become an orphan, which ReapOrphans deletes.
//
// Rules exist only since level.Safety, so the state of an older cluster has none of these keys and fields.
// fs/history/trash decides when entries go, and its DESIGN.md has the reasons.

// TrashRetention is a number of seconds for which the trash keeps a removed name.
type TrashRetention uint32

// Duration returns r as a duration.
func (r TrashRetention) Duration() time.Duration { return time.Duration(r) * time.Second }

// A file that has lived for less than BriefLife is kept for BriefRetention at most. It gets the full retention of its
// rule only if it is part of an older document (save_tracking.go) or an older tree (ProlongTrash). Both constants are
// part of the format.
const (
	BriefLife                     = Time(time.Minute)
	BriefRetention TrashRetention = 600
)

// inodeTrashFields are the fields of an inode that concern the trash.
type inodeTrashFields struct {
	entries uint32 // number of entries of the trash that name the inode
	// longestRetention is, for a directory, the longest Keep of a name that was removed from it; see also prolongKey.
	longestRetention TrashRetention
	restores         uint32 // of a directory: how often it was restored
}

func (f inodeTrashFields) append(b []byte) []byte {
	return appendUints(b, uint64(f.entries), uint64(f.longestRetention), uint64(f.restores))
}

func readTrashFields(d *wire.Reader) inodeTrashFields {
	return inodeTrashFields{d.Uint32(), TrashRetention(d.Uint32()), d.Uint32()}
}

// InTrash reports whether only the trash keeps n.
func (n *Inode) InTrash() bool { return n.Nlink == 0 && n.trash.entries > 0 }

// IsOrphan reports whether n has no name and is not in the trash. It is deleted once no mount has it open.
func (n *Inode) IsOrphan() bool { return n.Nlink == 0 && n.trash.entries == 0 }

// TrashEntries returns how many entries of the trash name n.
func (n *Inode) TrashEntries() uint32 { return n.trash.entries }

// Restores returns how often a directory has come back from the trash.
func (n *Inode) Restores() uint32 { return n.trash.restores }

// trashBlocks returns the blocks that n adds to the size of the trash.
func (n *Inode) trashBlocks() uint64 {
	if n.InTrash() {
		return n.Blocks
	}
	return 0
}

// isInlineTrash reports whether only the trash keeps n, and its single block is in the metadata.
func (n *Inode) isInlineTrash() bool { return n.InTrash() && n.isAllInline() }

// TrashKey identifies an entry of the trash. Entries with the same Keep are stored in the order of their removal, which
// is also the order in which they expire.
type TrashKey struct {
	Keep  TrashRetention // how long the entry is kept
	Index uint64         // of the log entry that removed the name
	Op    uint32         // number of the op in that entry
}

// Compare orders entries by their removal.
func (k TrashKey) Compare(o TrashKey) int {
	return cmp.Or(cmp.Compare(k.Index, o.Index), cmp.Compare(k.Op, o.Op))
}

func (k TrashKey) encode() []byte {
	b := binary.BigEndian.AppendUint32(keyPrefix('T'), uint32(k.Keep))
	return binary.BigEndian.AppendUint32(appendUint64(b, k.Index), k.Op)
}

func readTrashKey(k []byte) TrashKey {
	return TrashKey{TrashRetention(binary.BigEndian.Uint32(k[2:])), uint64At(k, 6), binary.BigEndian.Uint32(k[14:])}
}

// TrashEntry is an entry of the trash: a removed name, or the overwritten contents of a file (trash_version.go). Its
// directory is in the tree, or stays in the trash at least as long as the entry.
type TrashEntry struct {
	Key TrashKey
	NameInDir
	Ino    Ino
	Type   InodeType
	Time   Time          // of the removal
	Uptime time.Duration // TrashState.Uptime at the removal
	Origin RemovalOrigin
	By     Remover
	TrashSuccessorLink

	DirUID, DirGID, DirMode uint32 // of the directory, at the removal

	// IsHardLink says that the inode had further names, in the tree or in the trash. Since level.Cooperation.
	IsHardLink bool

	inheritedLayout bool // the inode had the redundancy of its directory
	inVersionIndex  bool // see IsVersion
	byRestore       bool // a restore has replaced the file; not stored
}

// Expires returns the time from which the entry may be dropped.
func (e *TrashEntry) Expires() Time { return e.Time + Time(e.Key.Keep.Duration()) }

// The first byte of a stored entry has its Type and these flags. They say which optional fields come before the name,
// and whether the entry is in the index of versions.
const (
	hasOrigin    = 0x80
	hasSuccessor = 0x40 // since level.NoSurprises
	isIndexed    = 0x20 // since level.Everyday
	hasRemover   = 0x10 // since level.WayBack
	hasHeir      = 0x08 // since level.TrueResults

	trashTypeFlags = hasOrigin | hasSuccessor | isIndexed | hasRemover | hasHeir
)

// The byte after the times of a stored entry has these flags.
const (
	hasInheritedLayout = 0x01
	isHardLink         = 0x02
)

// fields lists the stored fields before the name, which takes the rest of the value.
func (e *TrashEntry) fields(f *wire.FieldCodec) {
	head := byte(e.Type) | flagIf(e.Origin.isRecorded(), hasOrigin) | flagIf(e.Successor != 0, hasSuccessor) |
		flagIf(e.inVersionIndex, isIndexed) | flagIf(e.By.IsRecorded(), hasRemover) | flagIf(e.Heir != 0, hasHeir)
	flags := flagIf(e.inheritedLayout, hasInheritedLayout) | flagIf(e.IsHardLink, isHardLink)

	wire.Byte(f, &head)
	wire.Uints(f, &e.Ino, &e.Dir)
	wire.Uint32s(f, &e.DirUID, &e.DirGID, &e.DirMode)
	wire.Ints(f, &e.Time)
	wire.Ints(f, &e.Uptime)
	wire.Byte(f, &flags)
	if head&hasOrigin != 0 {
		e.Origin.fields(f)
	}
	if head&hasSuccessor != 0 {
		wire.Uints(f, &e.Successor, &e.Document)
		wire.String(f, &e.SavedAs, NameMax)
	}
	if head&hasRemover != 0 {
		wire.Field(f, &e.By, func(b []byte, r Remover) []byte { return r.append(b) }, readRemover)
	}
	if head&hasHeir != 0 {
		wire.Uints(f, &e.Heir)
	}

	if f.Reading() {
		e.Type = InodeType(head &^ trashTypeFlags)
		e.inVersionIndex = head&isIndexed != 0
		e.inheritedLayout = flags&hasInheritedLayout != 0
		e.IsHardLink = flags&isHardLink != 0
	}
}

func (e *TrashEntry) encode() []byte {
	return append(wire.AppendFields(make([]byte, 0, 72+len(e.Name)), e.fields), e.Name...)
}

func decodeTrashEntry(key TrashKey, b []byte) (TrashEntry, error) {
	e := TrashEntry{Key: key}
	d := wire.NewReader(b)
	d.Fields(e.fields)
	e.Name = string(d.Rest())
	return e, wrapCorrupt("trash entry", d.Err())
}

func getTrashEntry(r stateReader, key TrashKey) (TrashEntry, bool, error) {
	b, ok, err := r.Get(key.encode())
	if err != nil || !ok {
		return TrashEntry{}, false, err
	}
	e, err := decodeTrashEntry(key, b)
	return e, err == nil, err
}

// TrashState is the size and the recent history of the trash.
type TrashState struct {
	Entries uint64
	Blocks  uint64 // of the inodes that only the trash keeps

	// InlineBlocks is the part of Blocks that is in the metadata, and so frees nothing in the stores. It lacks files
	// that were removed below level.Cooperation.
	InlineBlocks uint64

	Moves uint64 // number of move records

	// Uptime is how long leaders have run while the trash had entries. Expiry depends on it too, because a wall clock
	// may be wrong.
	Uptime time.Duration

	DroppedAt   Time // when entries with stored blocks were last dropped; below level.Cooperation, any entries
	OverLimitAt Time // when entries last went early because the trash was too large
	GaveWayAt   Time // when entries last went early because space was short

	// The fields of the last RequestTrashEviction.
	Wanted     placement.Layout
	WantedAt   Time
	WantedLoan int64

	rootRule  trashRule // stored here, so that most removals read no other rule
	ruleCount uint64    // number of other directories with a rule
}

// Bytes returns t.Blocks in bytes.
func (t *TrashState) Bytes() int64 { return int64(t.Blocks) * blockstore.Size }

// trashRule is the stored rule of one directory: its retention plus one, or 0 if the directory has no rule.
type trashRule uint64

func (r trashRule) retention() TrashRetention { return TrashRetention(max(r, 1) - 1) }

var trashStateKey = []byte{tag, 'z'}

func ruleKey(dir Ino) []byte { return appendUint64(keyPrefix('R'), uint64(dir)) }

func (t *TrashState) fields(f *wire.FieldCodec) {
	wire.Uints(f, &t.Entries, &t.Blocks)
	wire.Uints(f, &t.rootRule)
	wire.Uints(f, &t.ruleCount)
	wire.Ints(f, &t.DroppedAt, &t.OverLimitAt, &t.GaveWayAt, &t.WantedAt)
	wire.Ints(f, &t.Uptime)
	wire.CheckedField(f, &t.Wanted, placement.Layout.Append, placement.ReadLayout)
	if f.More(t.WantedLoan != 0 || t.InlineBlocks != 0 || t.Moves != 0) { // since level.Everyday
		wire.Ints(f, &t.WantedLoan)
	}
	if f.More(t.InlineBlocks != 0 || t.Moves != 0) { // since level.Cooperation
		wire.Uints(f, &t.InlineBlocks, &t.Moves)
	}
}

func (t *TrashState) encode() []byte { return wire.AppendFields(make([]byte, 0, 64), t.fields) }

func readTrash(r stateReader) (t TrashState, err error) {
	_, err = readValue(r, trashStateKey, "trash", t.fields)
	return t, err
}

func readRule(r stateReader, dir Ino) (trashRule, error) {
	b, _, err := r.Get(ruleKey(dir))
	return trashRule(uint64At(b, 0)), err
}

// ruleFor returns the rule that holds in dir, and the directory that has it: dir itself, or the nearest one above. It
// loads no inode into an op, because the op would then count as a change of inodes that are not delegated.
func (t *TrashState) ruleFor(r stateReader, dir Inode) (trashRule, Ino, error) {
	for depth := 0; t.ruleCount > 0 && dir.Ino > Root && depth < depthMax; depth++ {
		own, err := readRule(r, dir.Ino)
		if err != nil || own != 0 {
			return own, dir.Ino, err
		}
		if dir, _, err = getInode(r, dir.Parent); err != nil {
			return 0, 0, err
		}
	}
	return t.rootRule, Root, nil
}

// loadedTrashState is the state of the trash during one op.
type loadedTrashState struct {
	before, current TrashState // writeTrash stores current if it differs
	loaded          bool
	retentions      []TrashRetention // a cache for findProlonged
}

// trashState returns the state of the trash. The caller may change it, and finish then stores it.
func (a *opApplier) trashState() (_ *TrashState, err error) {
	if t := &a.trash; !t.loaded {
		t.before, err = readTrash(a.tx)
		t.current = t.before
		t.loaded = err == nil
	}
	return &a.trash.current, err
}

// writeTrash stores the state of the trash, if the op has changed it. It derives the change of the size from the op's
// inodes, so the size stays right even if a program goes on writing to a removed file.
func (a *opApplier) writeTrash() error {
	for _, n := range a.inodes {
		if blocks := n.trashBlocks(); blocks != n.trashBlocksBefore {
			t, err := a.trashState()
			if err != nil {
				return err
			}
			t.Blocks += blocks - n.trashBlocksBefore
		}
		if err := a.countInlineTrash(n); err != nil {
			return err
		}
	}

	// Most ops leave the trash alone, and need no write.
	if a.trash.current == a.trash.before {
		return nil
	}
	return a.tx.Set(trashStateKey, a.trash.current.encode())
}

// countInlineTrash updates TrashState.InlineBlocks for an inode of the op.
func (a *opApplier) countInlineTrash(n *loadedInode) error {
	if n.isInlineTrash() == n.wasInlineTrash {
		return nil
	}
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.Cooperation {
		return err
	}

	t, err := a.trashState()
	if !n.wasInlineTrash {
		t.InlineBlocks++
	} else if t.InlineBlocks > 0 { // the file may be older than the count
		t.InlineBlocks--
	}
	return err
}

// putInTrash stores the entry e for a name of n that has just left dir. It does nothing if no rule keeps the name.
func (a *opApplier) putInTrash(n, dir *loadedInode, e TrashEntry) error {
	shortLived, err := a.isShortLived(n, dir, &e)
	if err != nil {
		return err
	}

	retention, err := a.retentionIn(&dir.Inode, shortLived)
	// A directory stays as long as the names that were removed from it, because their paths lead through it.
	retention = max(retention, n.trash.longestRetention)
	if err != nil {
		return err
	}
	if retention > 0 {
		return a.addTrashEntry(n, &dir.Inode, e, retention)
	}

	if a.recordsMoves() {
		dir.forgetUntil(e.Time)
	}
	return nil
}

// retentionIn returns how long the rules keep a new entry of dir. For a short-lived file, that is BriefRetention at
// most.
func (a *opApplier) retentionIn(dir *Inode, shortLived bool) (TrashRetention, error) {
	t, err := a.trashState()
	if err != nil {
		return 0, err
	}
	r, _, err := t.ruleFor(a.tx, *dir)
	if shortLived {
		return min(r.retention(), BriefRetention), err
	}
	return r.retention(), err
}

// addTrashEntry stores an entry for n. It fills in the fields of e that follow from n, dir and the op.
func (a *opApplier) addTrashEntry(n *loadedInode, dir *Inode, e TrashEntry, retention TrashRetention) error {
	t, err := a.trashState()
	if err != nil {
		return err
	}
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return err
	}

	e.By, err = a.removerOf(e.By.User)
	if err != nil {
		return err
	}

	// The entry counts as a version only if a save has replaced the file, and no other name or entry keeps its inode. A
	// file that a restore has replaced counts as removed.
	isOnlyName := n.Nlink <= 1 && n.trash.entries == 0
	e.inVersionIndex = formatLevel >= level.Everyday && n.Type == File && e.Successor != 0 && !e.byRestore && isOnlyName
	e.IsHardLink = formatLevel >= level.Cooperation && n.Type == File && !isOnlyName
	n.trash.entries++
	t.Entries++

	e.Key = TrashKey{retention, a.proposal.Index, a.proposal.Op}
	e.Uptime = t.Uptime
	e.Ino = n.Ino
	e.Type = n.Type
	e.DirUID = dir.UID
	e.DirGID = dir.GID
	e.DirMode = dir.Mode
	e.inheritedLayout = n.Layout.Redundancy() == dir.Layout.Redundancy()
	return a.storeTrashEntry(dir, e, n.Blocks)
}

// storeTrashEntry writes the entry e of dir, and adds a version to the index. blocks is the size of its inode.
func (a *opApplier) storeTrashEntry(dir *Inode, e TrashEntry, blocks uint64) error {
	// The directory must stay in the trash as long as its names do, so it remembers their longest retention.
	if dir.trash.longestRetention < e.Key.Keep {
		if err := a.updateHiddenFields(dir.Ino, func(d *Inode) { d.trash.longestRetention = e.Key.Keep }); err != nil {
			return err
		}
	}
	if e.IsVersion() {
		if err := a.indexVersion(e, blocks); err != nil {
			return err
		}
	}
	return a.tx.Set(e.Key.encode(), e.encode())
}

// takeFromTrash deletes the entry e of n, and lowers the counts of entries.
func (a *opApplier) takeFromTrash(n *loadedInode, e TrashEntry) error {
	t, err := a.trashState()
	if err != nil {
		return err
	}
	t.Entries--
	n.trash.entries--
	n.dirty = true
	return a.deleteTrashEntry(e)
}

// deleteTrashEntry deletes the entry e and its place in the index of versions. If e is a file's fallback, that is
// replaced or ends. It changes no counts.
func (a *opApplier) deleteTrashEntry(e TrashEntry) error {
	f, err := a.fallbackForEntry(e)
	if f != nil {
		err = a.replaceOrDropFallback(f)
	}
	if err != nil {
		return err
	}
	if e.IsVersion() {
		if err := a.tx.Delete(versionIndexKey(e.Key)); err != nil {
			return err
		}
	}
	return a.tx.Delete(e.Key.encode())
}

func trashKeyFields(f *wire.FieldCodec, k *TrashKey) {
	wire.Uint32s(f, (*uint32)(&k.Keep), &k.Op)
	wire.Uints(f, &k.Index)
}

// loadTrashEntry returns an entry of the trash and its inode. It also finds an entry that was prolonged, whose Key then
// differs from key. The inode is nil if the entry is gone.
func (a *opApplier) loadTrashEntry(key TrashKey) (TrashEntry, *loadedInode, error) {
	e, ok, err := getTrashEntry(a.tx, key)
	if err == nil && !ok {
		e, ok, err = a.findProlonged(key)
	}
	if err != nil || !ok {
		return e, nil, err
	}
	n, err := a.requireInode(e.Ino)
	return e, n, err
}
