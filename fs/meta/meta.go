// Package meta holds the drive's metadata: inodes, names and maps of files. Every change is an Op. The type
// FSStateMachine is the state machine that cluster/state runs behind the log. It applies ops deterministically, so that
// the same ops in the same order produce the same state on every peer.
//
// Reads never change anything. They use a View, which is a snapshot of the state at one log index. The type
// StateView implements View, and has further queries for the background work, such as repair and the
// deletion of unused blocks. Each applied log entry produces a Change that lists what the entry has changed. Kernel
// caches, the freeing of blocks, repair and events all react to these Changes.
//
// A file's map lists its extents by offset. Each entry of the map is stored as one record, and is also called a piece.
// An orphan is an inode without a name; it exists as long as a mount has it open.
//
// Estimated costs in the key-value store: a create writes 4 keys (the inode, its directory, the name, and the drive's
// counters). A commit of one extent writes 6 (the inode, the record, two keys with counters, and two keys that exist
// until the extent is synced). A lookup reads 3 keys, and reading a file's map is one short scan. A record of a file's
// map takes some 26 bytes, and 20 more for each replica. A CloneRange op, which copies a file without copying its
// bytes, writes one record for each copied record, and a reference count for each replica of their extents. DESIGN.md
// has the decisions.
package meta

import (
	"context"
	"math"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/lock"
	"dfs/net/cluster"
)

// Ino is the number of an inode. The top 8 bits are always 0. They are reserved for the number of a log, so that the
// metadata can be divided among several logs without a change of the format. The next 16 are 0 outside of snapshots.
type Ino uint64

// Root is the inode of the drive's root directory.
const Root Ino = 1

// Limits of names and files.
const (
	NameMax   = 255            // bytes in a name
	TargetMax = 4095           // bytes in the target of a symlink
	SizeMax   = int64(1) << 56 // bytes in a file; more is fault.TooBig
	LinkMax   = 65000

	XattrNameMax  = 255     // bytes in the name of an extended attribute
	XattrValueMax = 1 << 16 // bytes in its value
	XattrListMax  = 1 << 16 // bytes of all names of one inode, each with a zero byte
	XattrSumMax   = 1 << 20 // bytes of all values of one inode; limited because every peer stores them
)

// InodeType is the type of an inode. The numbers are stored and sent.
type InodeType uint8

const (
	File InodeType = 1 + iota
	Dir
	Symlink
	Fifo
	Socket
	CharDev
	BlockDev
)

// Time is UTC nanoseconds since 1970.
type Time int64

// TimeAt returns the time sec seconds and nsec nanoseconds after 1970. A time before 1677 or after 2262 does not fit,
// and becomes the first or last possible one, as on any Linux file system.
func TimeAt(sec, nsec int64) Time {
	const secMax = math.MaxInt64/int64(1e9) - 1
	switch {
	case sec > secMax:
		return math.MaxInt64
	case sec < -secMax:
		return math.MinInt64
	}
	return Time(sec*1e9 + nsec)
}

// Inode is the attributes of a file.
type Inode struct {
	Ino      Ino
	Type     InodeType
	Mode     uint32 // permission bits, setuid, setgid, sticky: 07777
	UID, GID uint32
	Nlink    uint32
	Size     int64  // bytes of a file, entries of a directory, bytes of a symlink's target
	Blocks   uint64 // 512-byte blocks, without holes; may be too high after a truncation (see View.Blocks)
	Atime    Time
	Mtime    Time // of a directory: strictly increases with every change of its names
	Ctime    Time
	Btime    Time
	Rdev     uint32
	TruncGen uint64 // number of truncations; a Commit with another number is refused
	Changed  uint64 // log index of the last change of these attributes
	DataGen  uint64 // log index of the last change of the file's bytes
	// time of that change, which no program can set; 0: unknown, as below level.WayBack
	DataTime    Time
	Writer      uint64                 // session that last changed the file's bytes
	Loss        FileStampAfterTailLoss // the last one; it outlasts later writes
	DelegatedTo uint64                 // session to which it is delegated; 0: none
	// parent directory, of a directory or of a file that never had a name; otherwise 0
	Parent  Ino
	Target  string             // of a symlink
	Layout  placement.Layout   // layout for new extents of this file, or for new entries of this directory
	Xattrs  uint32             // length of the list of its extended attributes' names; 0 if it has none
	Special XattrPresenceFlags // marks its extended attributes that dfs itself interprets, such as ACLs
	Flags   WindowsFlags
	Tree    Ino // the nearest directory with a quota, for which it counts; 0: none
	Shared  Ino // the shared folder whose rules hold for it; 0: none

	Aside SaveByRenameHistory // of a file that was renamed to make way for another one

	// MovedAt is when a directory last got another name or parent. It is 0 for other inodes, and for moves below
	// level.SafeDefaults.
	MovedAt Time

	backlink backlink // leads to one of its names

	trash        inodeTrashFields
	lastChangers lastChangers
	lineage      fileLineage
	saveTracking editorSaveTracking

	// A truncation of a large file deletes only some of the records beyond the new end. The others are called doomed:
	// reads skip them, and later TrimTruncated ops delete them. This field counts their blocks.
	doomedBlocks  uint64
	pendingCuts   uint8  // number of truncations that still have doomed records
	blocksTooHigh bool   // the field Blocks is too high, because it includes some doomed blocks
	xattrBytes    uint32 // bytes of the values of its extended attributes
	// of a directory: its keys support look-ups without regard to case (see FoldCase)
	hasFoldedKeys bool
	// the file's first bytes, if they are stored in the inode; the rest of that block is zeros
	inline     string
	inlineSalt uint32                  // part of the extent ID of the inline bytes (see extent.NewInline)
	inlineAge  uint64                  // number of truncations since the inline bytes were written
	shownSlot  inodeNumberSnapshotBits // in a snapshot: see ShownIno; it is not stored
}

// WindowsFlags are attributes that Windows programs set and read. The drive does not obey them. The numbers are stored
// and sent.
type WindowsFlags uint8

const (
	Hidden WindowsFlags = 1 << iota
	System
	Archive
	ReadOnly
)

// Dentry is one entry of a directory, with the attributes of its inode at the same index.
type Dentry struct {
	Name   string
	Inode  Inode
	Cursor DirCursor // continues a listing after this entry
}

// DirCursor is a position in a listing. The zero value is the start. A cursor stays valid while the directory changes:
// an entry that exists throughout is listed exactly once. Cursors of entries are at least 256 and below 1<<62. So a
// mount can use lower numbers for "." and "..", and a signed 64-bit offset can hold a cursor.
type DirCursor uint64

// View is a snapshot of the state after one log index. It is not safe for concurrent use. The caller must close it.
type View interface {
	Index() uint64
	Stat(ino Ino) (Inode, error)                // fault.NotExist
	Lookup(dir Ino, name string) (Inode, error) // fault.NotExist, fault.NotDir, fault.NameTooLong
	// LookupFold is Lookup without regard to case. It also returns the name as spelled in the directory. LookupFold
	// prefers an exact match, and otherwise returns the first name with the same FoldCase. It costs one short scan more
	// than Lookup, whatever the size of the directory. Only in a directory that an older version of dfs has created
	// must it read all names.
	LookupFold(dir Ino, name string) (Inode, string, error)
	// fewer than max entries mean the end; without "." and ".."
	List(dir Ino, after DirCursor, max int) ([]Dentry, error)
	// ListBare is List, but of each inode it may return no more than Inode.Bare. That saves a read for each entry.
	// It lists a name only once, even if an earlier release has stored it twice (fold_misfolded.go).
	ListBare(dir Ino, after DirCursor, max int) ([]Dentry, error)
	StatEach(inos []Ino, fn func(i int, n Inode)) error // see StateView.StatEach
	// Extents returns the pieces of the file's map that overlap [off, off+n), without clipping them to that range. If a
	// truncation has cut through the last block of a piece, the piece's field Tail says how many bytes of that block
	// are valid. No piece is beyond the file's last block. In that block, the bytes beyond the file's size read as
	// zeros, whatever the piece contains.
	Extents(ino Ino, off, n int64) (extent.Map, error)
	// ExtentsFrom returns up to limit pieces, beginning with the first piece that ends after the offset off. It skips a
	// hole of any size at no cost.
	ExtentsFrom(ino Ino, off int64, limit int) (extent.Map, error)
	// Blocks returns the number of blocks of st, an inode of this view. That is usually st.Blocks. But if a file with
	// very many pieces was truncated in the middle, st.Blocks is too high for a while, and this method adds up the
	// blocks of the pieces instead.
	Blocks(st Inode) (uint64, error)
	Xattr(ino Ino, name string) ([]byte, error) // fault.NotExist
	Xattrs(ino Ino) ([]string, error)           // the sorted names
	// ClosedSince reports whether n is in a snapshot, and has been closed to a user since.
	ClosedSince(user acl.Subject, n Inode) (ClosureVerdict, error)
	// Unsynced returns the peers with extents of the file that may not be synced.
	Unsynced(ino Ino) ([]cluster.PeerID, error)
	// EndState says whether a power cut could shorten the file.
	EndState(st Inode) (FileTailDurability, error)
	// LoggedExtent returns the bytes of an extent while the state has them, or else nil. Awaits reports whether a peer
	// has yet to store them.
	LoggedExtent(id blockstore.ID) (*blockstore.Extent, error)
	AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error)
	// Locks returns the locks of the file and the waiting requests.
	Locks(ino Ino) (lock.Table, error)
	// Rival returns a lock of another session that conflicts with l because ino is the map file of a database.
	// MappedData returns the data files of that database; with written, ino counts as not empty. See lock_mapped.go.
	Rival(ino Ino, l lock.Lock) (rival lock.Lock, found bool, err error)
	MappedData(ino Ino, written bool) ([]Ino, error)
	// HasMapFileName reports whether ino has a name that the map file of a database may have.
	HasMapFileName(ino Ino) (bool, error)
	// QuotasOf returns the quotas that limit st, the innermost first.
	QuotasOf(st Inode) ([]Quota, error)
	FallbackOf(file Ino) (*VersionBeforeUnfinishedSave, error) // see StateView.FallbackOf
	EachFallback(func(*VersionBeforeUnfinishedSave)) error     // see StateView.EachFallback
	RetentionOf(file Inode) (TrashRetention, error)            // see StateView.RetentionOf
	Paths(inos ...Ino) ([]string, error)                       // see StateView.Paths
	Names(ino Ino) ([]NameInDir, bool, error)                  // see StateView.Names
	Usage() (Usage, error)
	Close()
}

// Usage is the size of the drive.
type Usage struct {
	Inodes  uint64
	Blocks  uint64 // 512-byte blocks of file data, without copies; shared blocks count for each file
	Extents uint64 // in all maps
}

// Store is the metadata for the file system: views of this peer's replica, and ops through the log.
type Store interface {
	// At returns the state after index; 0 means the newest applied one.
	At(index uint64) (View, error)
	// Apply proposes op. It returns when op is committed, applied on this peer and released, so that every other mount
	// with a lease has dropped the old state. If the op itself fails, Apply returns the op's error, such as
	// fault.Exist. After fault.CutOff and fault.Timeout the outcome is unknown, and the op may still happen.
	Apply(ctx context.Context, op Op) (Result, error)
}

// UnknownOutcome is the error that a caller gets if it stops waiting while its op may still be applied. If the caller
// proposes the same change again before the outcome is known, the change may happen twice.
type UnknownOutcome struct {
	Err error // why the caller stopped waiting
	// Outcome waits until the op has happened, or it is certain that it never will. The returned index is the op's log
	// index, or 0 if every view from now on contains the op. After most errors the caller may ask again. Only
	// fault.Ended is final: the outcome will never be known.
	Outcome func(ctx context.Context) (happened bool, index uint64, err error)
}

func (u *UnknownOutcome) Error() string { return u.Err.Error() }
func (u *UnknownOutcome) Unwrap() error { return u.Err }

// Result is the result of an op. Inode is the inode that the op was about, after the op, if there is one.
type Result struct {
	Index uint64
	Inode Inode
	// Some ops are bounded: one op does only a limited amount of work (EndDelegation, ReapOrphans, TrimTruncated,
	// MarkCommitsDurable, ConfirmFreed, PunchHole, ReleaseEndedSessionLocks). The field More is true if such an op has
	// work left, and must be repeated. The ops Lock, Unlock and PackSmallFiles use the field differently; see their
	// comments.
	More bool
}

// FormatDrive creates the root directory of a new drive. If there is one, the error is fault.Exist.
type FormatDrive struct {
	Mode     uint32
	UID, GID uint32
	Time     Time
}

// Create creates an inode and its name. Ino is the new inode's number, which an earlier ReserveInos op has set aside.
// If Ino is 0, the op takes the next free number.
//
// If the field Delegate is set, the new inode is delegated to the creator's session: only that session may change its
// attributes, bytes or names. The delegation lasts until an EndDelegation op, or a Commit with EndDelegation. With the
// layout option commit=close, directories are not delegated.
//
// If Name is the constant Nameless, the new file gets no name, as with O_TMPFILE. It is an orphan from the start. A
// Link op can give it a name. Otherwise a ReapOrphans op deletes it when its delegation has ended and no mount has it
// open.
//
// Errors: fault.Exist, NotExist (the directory does not exist, or has been removed), NotDir, NameTooLong, Invalid ("",
// ".", "..", "/").
type Create struct {
	Dir      Ino
	Name     string
	Type     InodeType
	Mode     uint32 // in setgid directories, the op adjusts GID and Mode
	UID, GID uint32
	Rdev     uint32
	Target   string // of a symlink
	Time     Time
	Delegate bool
	Ino      Ino
	Umask    uint32 // removed from Mode, unless the directory has a default ACL, which then decides
}

// SetXattr sets an extended attribute. Its namespace is user (of files and directories), trusted or security, or it is
// one of the two ACLs (in the Linux format; see fs/acl). An access ACL sets the mode. If the mode alone can express the
// whole ACL, the ACL is not stored.
//
// Errors: fault.Stale, NameTooLong, Invalid (the name, or an ACL), Unsupported (the namespace, ACLs of symlinks),
// Refused (user attributes of other types, reserved names), Permission (a default ACL on a file), TooBig (the value),
// NoSpace (too many), Exist (with XattrCreate), NotExist (with XattrReplace).
type SetXattr struct {
	Ino        Ino
	Name       string
	Value      []byte
	Flags      uint32 // XattrCreate or XattrReplace, as in setxattr(2)
	KillSetgid bool   // setting an access ACL also clears the file's setgid bit
	Time       Time
}

// Flags of SetXattr.
const (
	XattrCreate  = 1
	XattrReplace = 2
)

// RemoveXattr removes an extended attribute. It is no error if an ACL does not exist. Errors: fault.Stale, NotExist,
// and the errors that SetXattr returns for a bad name.
type RemoveXattr struct {
	Ino  Ino
	Name string
	Time Time
}

// Link gives an inode another name, or its first one if it was created without a name. An inode that has lost its last
// name cannot get a new one.
//
// Errors: fault.Exist, NotExist (the inode or the directory is gone, or the inode has lost its last name), IsDir (the
// inode is a directory), TooManyLinks.
type Link struct {
	Ino  Ino
	Dir  Ino
	Name string
	Time Time
}

// Unlink removes the name of a file. An inode that loses its last name goes into the trash, or else becomes an orphan,
// which exists until a ReapOrphans op deletes it. If Ino is not 0, the name must refer to that inode. Errors:
// fault.NotExist, IsDir.
type Unlink struct {
	Dir  Ino
	Name string
	Time Time
	Ino  Ino
	// Unflushed says that the mount has not flushed the file since its close. If no bytes of it were ever committed, it
	// bypasses the trash, so that the mount may drop them. Since level.Safety.
	Unflushed bool
	Origin    RemovalOrigin
	// NotLast makes the op fail with fault.Conflict if the file has no other name. The log may have refused the Link
	// that came before it in a late batch. Since level.Programs.
	NotLast bool
	By      Actor
	// EndDelegation also ends the proposer's delegation of the inode, if only the trash keeps it then. The mount must
	// have no changes of it that come after this op. Since level.WayBack.
	EndDelegation bool
}

// Rmdir removes an empty directory. Ino and EndDelegation have the same meaning as in Unlink. Errors: fault.NotExist,
// NotDir, NotEmpty.
type Rmdir struct {
	Dir  Ino
	Name string
	Time Time
	Ino  Ino

	Origin        RemovalOrigin
	By            Actor
	EndDelegation bool
}

// Rename flags, as in renameat2(2).
const (
	RenameNoReplace = 1
	RenameExchange  = 2
	RenameWhiteout  = 4 // since level.Safety
)

// Rename renames an inode, and replaces the one under the new name. The rules of rename(2) hold: files replace files,
// empty directories replace directories, two names of one inode stay as they are, and a directory never moves below
// itself. If the field Ino is not 0, the old name must refer to that inode. If the field Over is not 0, the new name
// must refer to that inode; the special value Nothing requires that the new name does not exist.
// With RenameWhiteout, the old name gets a new whiteout (see IsWhiteout) that belongs to UID and GID. Since
// level.Programs, UID also names the mover (see vacancyKey).
//
// Errors: fault.NotExist (also if the field Ino does not match), Exist (with RenameNoReplace), NotDir, IsDir, NotEmpty,
// Loop, Conflict (the field Over does not match).
type Rename struct {
	OldDir  Ino
	OldName string
	NewDir  Ino
	NewName string
	Flags   uint32
	Time    Time
	Ino     Ino
	Over    Ino
	UID     uint32
	GID     uint32
	By      Actor
}

// Nameless is the name with which Create creates a file without a name. No entry can have this name.
const Nameless = "/"

// Nothing is a special value of Rename.Over. It requires that the new name does not exist.
const Nothing = ^Ino(0)

// Bits of SetAttr.Mask.
const (
	SetMode = 1 << iota
	SetUID
	SetGID
	SetSize
	SetAtime
	SetMtime
	SetCtime
	SetLayout
	SetFlags
	SetBtime
	KillPriv
	KeepOld // since level.NoSurprises: with the size 0, the trash keeps the contents if it can (trash_version.go)

	// since level.Everyday: with the size 0, the file has a VersionBeforeUnfinishedSave until ReportFileSaveOutcomes
	Saving
	SavingAgain // with Saving: the sender's last save of the file has failed, so its VersionBeforeUnfinishedSave stays
)

// SetAttr changes attributes. A new Size truncates or extends the file (with a hole). Truncation raises TruncGen. One
// op drops a bounded number of the extents beyond the new end. The remaining extents there are invisible at once, and
// later TrimTruncated ops drop them. If the new end is inside a block, the last extent records how many bytes of that
// block are valid (extent.Extent.Tail).
//
// If Mask does not select the ctime, the op advances the ctime to the field Time. A change of the size sets the mtime,
// too.
//
// A change of owner or group removes a file's setuid bit, and also its setgid bit if the group may execute the file. An
// op that sets the mode as well uses that mode as it is. The mask bit KillPriv removes the same bits without a change
// of owner. A change of owner, group or size also removes the capabilities of a program. A change of the mode updates
// the access ACL to match.
//
// Errors: fault.Stale (the inode is gone), IsDir or Invalid (a size for an inode that is not a regular file), TooBig,
// Busy (too many truncations wait for TrimTruncated).
type SetAttr struct {
	Ino          Ino
	Mask         uint32
	Mode         uint32
	UID, GID     uint32
	Size         int64
	Atime, Mtime Time
	Ctime        Time
	Layout       placement.Layout
	Time         Time
	Flags        WindowsFlags
	Btime        Time
	By           Actor // with KeepOld
}

// SetAccessTimes reports when inodes were last read. The atime of Inos[i] becomes Times[i] if that is later. Nothing
// else changes. Inodes that are gone or delegated to another session are skipped. There may be at most ListMax inodes.
type SetAccessTimes struct {
	Inos  []Ino
	Times []Time
}

// Commit enters written bytes in a file's map. It has the extents, size and times of one flush. The new extents replace
// the part of the map that they cover. If the field End is beyond the file's size, the file grows to that offset. The
// rest of the file stays as it is, so writers of different blocks never conflict.
//
// Extents consist of whole blocks, but a write may cover its first or last block only in part. The writer then copies
// the rest of that block from the file's old block, and lists the old block in Edges.
//
// The op changes nothing and returns fault.Conflict if the file has changed in one of three ways since the writer read
// it. The writer must then read the file again and build a new commit.
//   - A block in Edges has been replaced.
//   - The file was truncated, so TruncGen differs.
//   - The commit appends, and the file's size is no longer AppendAt.
//
// fault.Stale has two causes. Either the inode is gone, or all peers that store one of the Extents have left the
// cluster. In the second case the writer must store that extent elsewhere. (A commit that was queued under a
// delegation, and arrives in a Batch, is accepted although the peers have left. Its writer no longer has the bytes, so
// it could not store them again. Reads of that extent fail.) fault.TooBig means that there are more than
// CommitExtentsMax extents; commit them in several ops. A commit to an orphan works like any other.
//
// Peers may not have synced the new extents to disk yet. A power cut could still destroy them. So the replaced extents
// are freed only later, when the leader has learned of the sync and records it in the log (a MarkCommitsDurable op). If
// the writer has already had all replicas synced, it sets the field Synced, and the replaced extents are freed at once.
//
// Extents must not extend beyond the last block of the file. A commit needs no delegation, so it also works after the
// writer's delegation has ended.
type Commit struct {
	Ino      Ino
	Edges    []ReadModifyWriteBlock
	TruncGen uint64
	Extents  []extent.Extent // disjoint, sorted; for a tiny file, the first carries the bytes (extent.NewInline)
	End      int64           // offset after the last written byte; 0 does not change the size
	// The field Append is set if the daemon, and not the kernel, has chosen the offset of appended bytes. The writer's
	// kernel does not know that offset, so it must drop its cached pages, as other kernels do.
	//
	// The field has a second use. An AppendAt of 0 normally means "no check". With Append set, it means "the file must
	// be empty". So Append is also set for every append to an empty file.
	Append bool
	// AppendAt is the size that the file must still have, because bytes are appended there. If it is 0 and Append is
	// false, the size is not checked.
	AppendAt      int64
	Attrs         SetAttr // attributes to set along with the commit; Mask 0 for none. Ino and SetSize are not allowed
	Mtime         Time    // new mtime; the op makes it differ from the old one (see MonotonicTime); 0: no change
	EndDelegation bool
	Synced        bool
	Time          Time
	// Logged, if set, has the bytes of an extent that Extents names and that no block store has yet (logged.go).
	// Such a commit has no inline extent.
	Logged *blockstore.Extent
	// Record is the number of the writer's journal record that the commit makes obsolete; 0: none. If Partial is set,
	// the bytes of the file's record are still needed, and Record makes only its attributes obsolete.
	Record  uint64
	Partial bool
	// Grows says that the extents are unsynced, and must lie beyond the end of the file (fault.Conflict). If a power
	// cut takes them, the file gets shorter again; see unsyncedend.go.
	Grows bool
	// YieldsFrom is a log index, or 0. If the file's last write has this index or a higher one, and is another
	// session's, the commit is refused (fault.Conflict).
	YieldsFrom uint64
	// Over is 0, or the Fingerprint of the blocks that Extents replace. Then YieldsFrom refuses the commit only if
	// these blocks have changed, whoever has written last.
	Over uint64
	// Races is 0, or a Ctime that the file has had. Then YieldsFrom ignores the writes of the next RaceWindow.
	Races Time
	// Written lists the bytes that the program has written, if the other fields do not show them; see Ranges.
	Written []ByteRange
}

// Appends reports whether c requires that the file ends at AppendAt.
func (c Commit) Appends() bool { return c.Append || c.AppendAt > 0 }

// ReadModifyWriteBlock describes a block that a write has covered only in part. The writer has copied the rest of the
// block from the file's old block at the offset Off. Span identifies that old block (its Count is 1), or is zero if the
// file had a hole there.
type ReadModifyWriteBlock struct {
	Off  int64
	Span blockstore.Span
}

// EndDelegation ends delegations, because the files were closed without uncommitted changes, or because their holder is
// gone. It skips inodes that are not delegated to Session. If Inos is empty, it ends all delegations of Session, but
// only a limited number in one op. Repeat the op while Result.More is true.
type EndDelegation struct {
	Session uint64
	Inos    []Ino
}

// ReapOrphans deletes the listed orphans; the leader lists those that no mount has open. It skips inodes that have a
// name, and files that were created without a name and are still delegated. One op drops a limited number of extents,
// so the leader repeats it while Result.More is true.
type ReapOrphans struct{ Inos []Ino }

// TrimTruncated drops extents that a truncation has left beyond the end of the file. One op drops a limited number of
// them; repeat it while Result.More is true.
type TrimTruncated struct{ Ino Ino }

// MarkCommitsDurable reports how far peers have synced their extents. The peer Marks[i].Peer has synced everything that
// it received for commits up to Marks[i].Index. A commit becomes stable when all its peers have synced it. The peers
// listed in Absent need not sync it, but at least one peer must have done so. A stable commit survives a power cut, so
// the extents that it replaced are freed. One op does limited work; repeat it while Result.More is true.
type MarkCommitsDurable struct {
	Marks  []PeerSyncedIndex
	Absent []cluster.PeerID

	legacyLimit bool // the op is from an older version, which limited the keys that it reads but not those it writes
}

// PeerSyncedIndex is the report of a peer that all commits up to Index are on its disk.
type PeerSyncedIndex struct {
	Peer  cluster.PeerID
	Index uint64
}

// ReplaceExtents replaces records of a file's map by other records with the same bytes: with one replica more or fewer
// (repair), or as fewer, larger extents (defragmentation). Timestamps do not change. If the map no longer contains
// exactly the records in the field Old, the error is fault.Conflict. The records in the field New must cover the same
// bytes of the file, and their extents must be synced. Old blocks that the new records do not use are freed at once.
// fault.Stale means that the inode is gone, or that the peers with new extents are no longer members.
type ReplaceExtents struct {
	Ino Ino
	Old []extent.Extent
	New []extent.Extent
}

// ConfirmFreed says that a peer's store has deleted the blocks freed up to an index. The state then drops its list of
// these blocks. One op does limited work; repeat it while Result.More is true.
type ConfirmFreed struct {
	Peer  cluster.PeerID
	Index uint64
}

// ReserveInos reserves inode numbers for Create ops that set Ino. Result.Inode.Ino is the first of Count numbers. The
// numbers are never handed out again, even if they stay unused.
type ReserveInos struct{ Count uint64 }

// Batch contains ops that a mount has already carried out, on inodes delegated to it (see fs/delegate). Each op is
// applied separately, in order. A failed op does not affect the other ops; DecodeBatchFailures returns the failures. If
// the whole batch touched only inodes delegated to the session, no other kernel can have cached them (Change.Local). A
// batch may arrive after the delegations have ended. Then an op fails with fault.Conflict if another session has
// written to the same bytes meanwhile.
//
// The field For is the session that carried the ops out. That session numbers its ops without gaps, and Upto is the
// number of the last op in this batch. The state stores the number of the last applied op for each such session, and
// skips ops up to that number. So no op is applied twice, even if a later daemon sends it again from the journal. A
// batch with Upto 0 removes the stored number.
//
// The fields Peer and In are set in the first batch of a session, and say where the session's journal is. Peer is the
// peer that has the journal. A journal is identified by the session that created it, and the field In holds that
// session. Usually that is the same session as in the field For. It is an earlier one if the daemon has got a new
// session since it started, or is replaying the journal of an earlier daemon.
type Batch struct {
	For  uint64
	Upto uint64
	Ops  []Op
	Peer cluster.PeerID
	In   uint64
}

// Limits of ops. They are part of the format.
const (
	BatchMax         = 1024 // ops in a Batch
	ReserveMax       = 1 << 20
	CommitExtentsMax = 8192 // extents in a Commit or ReplaceExtents
	ListMax          = 1024 // inodes in an EndDelegation or ReapOrphans, peers in a MarkCommitsDurable
	DropMax          = 1024 // extents, lists of spans, or delegations that one bounded op drops
	CutsMax          = 16   // truncations of one file that may wait for TrimTruncated
)
