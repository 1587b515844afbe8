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
// A doomed record is one that a truncation has hidden, and that is not deleted yet. An orphan is an inode without a
// name; it exists as long as a mount has it open. The histogram counts extents by their wanted copies and their peers.
//
// Estimated costs in the key-value store: a create writes 4 keys (the inode, its directory, the name, and the drive's
// counters). A commit of one extent writes 6 (the inode, the record, two keys with counters, and two keys that exist
// until the extent is synced). A lookup reads 3 keys, and reading a file's map is one short scan. A record of a file's
// map takes some 26 bytes, and 20 more for each replica. A CloneRange op, which copies a file without copying its
// bytes, writes one record for each copied record, and a reference count for each replica of their extents. DESIGN.md
// has the decisions.
//
// # Files
//
// A file's name begins with its subject. An op has its type, its encoding and its effect in one file, which is named
// after it: Unlink is in name_unlink.go, and DropTrash in trash_drop.go.
//
//	meta          inodes, View and Store: start here
//	op            how ops are described, encoded and permitted
//	state         the state machine, the transaction of one op, and the keys
//	change        what an applied entry reports to the rest of the daemon
//	view          StateView and its general queries; the other queries are with their subjects
//
//	name          directory entries: create, link, unlink, rmdir, rename; backlinks and case
//	inode         the numbers, encodings and identities of inodes, and the deletion of orphans
//	attr, xattr   attributes and times; extended attributes and ACLs
//	file          a file's map: commit, truncate, punch a hole, clone
//	lock          the locks of programs
//	delegation    inodes that one mount may change alone
//	batch         the ops that such a mount has carried out, and sends later
//
//	extent        the records of a map: their replacement, reference counts and freeing
//	sync          commits that the peers have not synced yet
//	tail          the unsynced tail of a file, and its loss in a power cut
//	stripe        erasure-coded extents
//	layout        passing on a directory's layout, and finding extents to rewrite
//	redundancy    queries for missing and surplus copies
//	far           copies and snapshots on far peers
//
//	snapshot      snapshots, their history and their schedules
//	trash         removed names and old versions
//	move          records of renames and links, which tell the names of an earlier time
//	save          how programs save a file, and the version that is kept until a save has succeeded
//	quota         limits of directory trees
//	sharedfolder  folders that a group shares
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
	// DataTime is when the file's bytes last changed. No program can set it. It is 0 if unknown, as below
	// level.WayBack.
	DataTime    Time
	Writer      uint64                 // session that last changed the file's bytes
	Loss        FileStampAfterTailLoss // the last loss of its tail; it outlasts later writes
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

	Aside MovedAside // of a file that was renamed to make way for another one

	// MovedAt is when a directory last got another name or parent at level.SafeDefaults. Nothing reads it any more, but
	// old log entries must give the same state.
	MovedAt Time

	created       Time // see Created; 0 unless a program has changed Btime
	recordedSince Time // of a directory; see RecordedSince

	backlink backlink // leads to one of its names

	trash        inodeTrashFields
	lastChangers lastChangers
	lineage      fileLineage
	saveTracking saveTracking

	// A truncation of a large file deletes only some of the records beyond the new end. The others are called doomed:
	// reads skip them, and later TrimTruncated ops delete them. This field counts their blocks.
	doomedBlocks    uint64
	truncationsLeft uint8  // number of truncations that still have doomed records
	blocksTooHigh   bool   // the field Blocks is too high, because it includes some doomed blocks
	xattrBytes      uint32 // bytes of the values of its extended attributes
	// of a directory: its keys support look-ups without regard to case (see FoldCase)
	hasFoldedKeys bool
	// the file's first bytes, if they are stored in the inode; the rest of that block is zeros
	inline     string
	inlineSalt uint32  // part of the extent ID of the inline bytes (see extent.NewInline)
	inlineAge  uint64  // number of truncations since the inline bytes were written
	shownSlot  inoSlot // only for an inode of a snapshot, see ShownIno; not stored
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
	// List returns up to max entries after the cursor, without "." and "..". Fewer than max entries mean the end.
	List(dir Ino, after DirCursor, max int) ([]Dentry, error)
	// ListBare is List, but of each inode it may return no more than Inode.Bare. That saves a read for each entry.
	// It lists a name only once, even if an earlier release has stored it twice (name_case_misfolded.go).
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
	// ClosedSince reports whether n is in a snapshot, and the user has since lost the right to read the live file.
	ClosedSince(user acl.Subject, n Inode) (ClosureVerdict, error)
	// Unsynced returns the peers with extents of the file that may not be synced.
	Unsynced(ino Ino) ([]cluster.PeerID, error)
	// TailDurability says whether a power cut could shorten the file.
	TailDurability(st Inode) (FileTailDurability, error)
	// LoggedExtent returns the bytes of a logged extent while the state has them, or else nil.
	LoggedExtent(id blockstore.ID) (*blockstore.Extent, error)
	// AwaitsPeer reports whether an extent is logged, and the peer has yet to store it.
	AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error)
	// Locks returns the locks of the file and the waiting requests.
	Locks(ino Ino) (lock.Table, error)
	// Rival returns a lock of another session that conflicts with l because ino is the map file of a database. See
	// lock_mapped_databases.go.
	Rival(ino Ino, l lock.Lock) (rival lock.Lock, found bool, err error)
	// MappedData returns the data files of the database whose map file is ino. With written, ino counts as not empty.
	MappedData(ino Ino, written bool) ([]Ino, error)
	// HasMapFileName reports whether ino has a name that the map file of a database may have.
	HasMapFileName(ino Ino) (bool, error)
	// QuotasOf returns the quotas that limit st, the innermost first.
	QuotasOf(st Inode) ([]Quota, error)
	FallbackOf(file Ino) (*Fallback, error)         // see StateView.FallbackOf
	EachFallback(func(*Fallback)) error             // see StateView.EachFallback
	RetentionOf(file Inode) (TrashRetention, error) // see StateView.RetentionOf
	ConcernsWriteBack(dir Inode) (bool, error)      // see StateView.ConcernsWriteBack
	Paths(inos ...Ino) ([]string, error)            // see StateView.Paths
	Names(ino Ino) ([]NameInDir, bool, error)       // see StateView.Names
	Usage() (Usage, error)
	Close()
}

// Usage is the size of the drive.
type Usage struct {
	Inodes  uint64
	Blocks  uint64 // 512-byte blocks of file data, without copies; shared blocks count for each file
	Extents uint64 // in all maps
}

// Store is how the file system uses the metadata: it reads views of this peer's state, and changes it by ops in the
// log.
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

// Limits of ops. They are part of the format.
const (
	BatchMax         = 1024    // ops in a Batch
	ReserveMax       = 1 << 20 // inode numbers in a ReserveInos
	CommitExtentsMax = 8192    // extents in a Commit or ReplaceExtents
	ListMax          = 1024    // inodes in an EndDelegation or ReapOrphans, peers in a MarkCommitsDurable
	DropMax          = 1024    // extents, lists of spans, or delegations that one bounded op drops
	TruncationsMax   = 16      // truncations of one file that may wait for TrimTruncated
)
