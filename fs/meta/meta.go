// Package meta holds the drive's metadata: inodes, names and maps of files. Every change is an Op. The type Part is the
// state machine that cluster/state runs behind the log. It applies ops deterministically, so that the same ops in the
// same order produce the same state on every peer.
//
// Reads never change anything. They use a View, which is a snapshot of the state at one log index. The type Image
// implements View, and has further queries for the background work, such as repair and the deletion of unused blocks.
// Each applied log entry produces a Change that lists what the entry has changed. Kernel caches, the freeing of blocks,
// repair and events all react to these Changes.
//
// A file's map lists its extents by offset. Each entry of the map is stored as one record, and is also called a piece.
// An orphan is an inode without a name; it exists as long as a mount has it open.
//
// Estimated costs in the key-value map: a create writes 4 keys (inode, directory, dentry, counters), and a commit of
// one extent writes 6 (inode, extent, bucket, counters, and 2 while the extent is unsynced). A lookup reads 3 keys, and
// reading a file's map is one short scan. A record of a file's map takes some 26 bytes, and 20 more for each replica. A
// Clone writes a record for each record that it copies, and a count for each replica of their extents. DESIGN.md has
// the decisions.
package meta

import (
	"context"
	"math"

	"dfs/blockstore"
	"dfs/cluster"
	"dfs/cluster/placement"
	"dfs/fs/extent"
	"dfs/fs/lock"
)

// Ino is the number of an inode. The top 8 bits are the metadata shard (0 today), so that further logs can be added
// without a change of the format.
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
	XattrSumMax   = 1 << 20 // bytes of all their values, because every peer stores them
)

// Type is the type of an inode. The numbers are stored and sent.
type Type uint8

const (
	File Type = 1 + iota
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
	const most = math.MaxInt64/int64(1e9) - 1
	switch {
	case sec > most:
		return math.MaxInt64
	case sec < -most:
		return math.MinInt64
	}
	return Time(sec*1e9 + nsec)
}

// Inode is the attributes of a file.
type Inode struct {
	Ino      Ino
	Type     Type
	Mode     uint32 // permission bits, setuid, setgid, sticky: 07777
	UID, GID uint32
	Nlink    uint32
	Size     int64  // bytes of a file, entries of a directory, bytes of a symlink's target
	Blocks   uint64 // 512-byte blocks, including shared ones, without holes. View.Blocks is exact
	Atime    Time
	Mtime    Time // of a directory: strictly increases with every change of its names
	Ctime    Time
	Btime    Time
	Rdev     uint32
	TruncGen uint64           // number of truncations; a Commit with an older number is refused
	Changed  uint64           // log index of the last change of these attributes
	DataGen  uint64           // log index of the last change of the file's bytes
	Writer   uint64           // session that last changed the file's bytes
	Grant    uint64           // session to which it is delegated; 0: none
	Parent   Ino              // of a directory, or of a file that has never had a name; otherwise 0
	Target   string           // of a symlink
	Layout   placement.Layout // layout for new extents of this file, or for new entries of this directory
	Xattrs   uint32           // length of the list of its extended attributes' names; 0 if it has none
	Special  Special          // which extended attributes with a meaning for the drive it has, such as ACLs
	Flags    Flags

	doomed uint64 // blocks of doomed records: those that a truncation has cut off, and Trim has not dropped yet
	cuts   uint8  // truncations with records that are not dropped yet
	rough  bool   // Blocks includes some of the doomed blocks
	xbytes uint32 // bytes of the values of its extended attributes
	folded bool   // of a directory: its keys support look-ups without regard to case (see Fold)
	inline string // the file's first bytes, if they are stored in the inode; the rest of that block is zeros
	salt   uint32 // see extent.InInode
	older  uint64 // number of truncations since the inline bytes were written
}

// Flags are attributes that Windows programs set and read. The drive does not obey them. The numbers are stored and
// sent.
type Flags uint8

const (
	Hidden Flags = 1 << iota
	System
	Archive
	ReadOnly
)

// Dentry is one entry of a directory, with the attributes of its inode at the same index.
type Dentry struct {
	Name   string
	Inode  Inode
	Cursor Cursor // continues a listing after this entry
}

// Cursor is a position in a listing. The zero value is the start. A cursor stays valid while the directory changes: an
// entry that exists throughout is listed exactly once. Cursors of entries are at least 256 and below 1<<62. So the
// mounts have room for "." and "..", and a signed 64-bit offset can hold a cursor.
type Cursor uint64

// View reads the state after one log index. It is not safe for concurrent use. The caller must close it.
type View interface {
	Index() uint64
	Stat(ino Ino) (Inode, error)                // fault.NotExist
	Lookup(dir Ino, name string) (Inode, error) // fault.NotExist, fault.NotDir, fault.NameTooLong
	// LookupFold is Lookup without regard to case. It also returns the name as spelled in the directory. LookupFold
	// prefers an exact match, and otherwise returns the first name with the same Fold. It costs one short scan more,
	// whatever the size of the directory. But a directory that an older version of dfs has created is read completely.
	LookupFold(dir Ino, name string) (Inode, string, error)
	List(dir Ino, after Cursor, max int) ([]Dentry, error) // fewer than max entries mean the end; without "." and ".."
	// Extents returns the pieces of the file's map that overlap [off, off+n), without clipping them to that range. A
	// piece may have a Tail (see extent.Extent). No piece is beyond the file's last block. In that block, the bytes
	// beyond the file's size read as zeros, whatever the piece contains.
	Extents(ino Ino, off, n int64) (extent.Map, error)
	// ExtentsFrom returns the first pieces that end after off, at most limit of them. So a hole costs nothing, whatever
	// its size.
	ExtentsFrom(ino Ino, off int64, limit int) (extent.Map, error)
	// Blocks returns the number of blocks of st, an inode of this view. That is usually st.Blocks. But if a file with
	// very many pieces was truncated in the middle, st.Blocks is too high for a while, and Blocks counts the pieces.
	Blocks(st Inode) (uint64, error)
	Xattr(ino Ino, name string) ([]byte, error) // fault.NotExist
	Xattrs(ino Ino) ([]string, error)           // the sorted names
	// Shortened reports whether the file st was truncated and has not grown since.
	Shortened(st Inode) (bool, error)
	// Unsynced returns the peers with extents of the file that may not be synced.
	Unsynced(ino Ino) ([]cluster.PeerID, error)
	// Locks returns the locks of the file and the waiting requests.
	Locks(ino Ino) (lock.Table, error)
	Usage() (Usage, error)
	Close()
}

// Usage is the size of the drive.
type Usage struct {
	Inodes  uint64
	Blocks  uint64 // 512-byte blocks of file data, without copies; shared blocks count for each file
	Extents uint64 // in all maps
	// Extents and blocks with fewer copies than their target, given the current members.
	BelowExtents uint64
	BelowBlocks  uint64
}

// Store is the metadata for the file system: views of this peer's replica, and ops through the log.
type Store interface {
	// At returns the state after index; 0 means the newest applied one.
	At(index uint64) (View, error)
	// Apply proposes op. It returns when op is committed, applied here and released, so that every other mount with a
	// lease has dropped the old state. Errors of the op itself keep their kind. After fault.CutOff and fault.Timeout
	// the outcome is unknown, and the op may still happen.
	Apply(ctx context.Context, op Op) (Result, error)
}

// UnknownOutcome is the error of a caller that stopped waiting for an op with an unknown outcome. If the caller
// proposes the same change again before the outcome is known, the change may happen twice.
type UnknownOutcome struct {
	Err error // why the caller stopped waiting
	// Outcome waits until the op has happened or never will, and says which. index is the log index of the op, or 0 if
	// every view from now on contains the op. An error means that the outcome is still unknown, and that the caller may
	// ask again. After fault.Ended the outcome will never be known.
	Outcome func(ctx context.Context) (happened bool, index uint64, err error)
}

func (u *UnknownOutcome) Error() string { return u.Err.Error() }
func (u *UnknownOutcome) Unwrap() error { return u.Err }

// Result is the result of an op. Inode is the inode that the op was about, after the op, if there is one.
type Result struct {
	Index uint64
	Inode Inode
	// Some ops are bounded: one op does only a limited amount of work (EndDelegation, Reap, Trim, Stable, Confirm,
	// Punch, EndLocks). More says that such an op has work left, and must be repeated. For Lock, Unlock and PackSmall,
	// More has other meanings.
	More bool
}

// Op is one change. Its effect depends only on its fields and on the state.
type Op interface {
	op() byte // number of the op in the encoding; append-only
	append(b []byte) []byte
}

// Format creates the root directory of a new drive. If there is one, the error is fault.Exist.
type Format struct {
	Mode     uint32
	UID, GID uint32
	Time     Time
}

// Create creates an inode and its name. Ino is the new inode's number, from Reserve; 0 takes the next free number.
//
// With Delegate, the new inode is delegated to the creator's session: only that session may change its attributes,
// bytes or names. The delegation lasts until an EndDelegation op, or a Commit with EndDelegation. With the layout
// option commit=close, directories are not delegated.
//
// A File with the name Nameless gets no name. It is an orphan from the start. Link can give it a name. Otherwise it is
// deleted (Reap) when its delegation has ended and no mount has it open.
//
// Errors: fault.Exist, NotExist (the directory, even if it was removed), NotDir, NameTooLong, Invalid ("", ".", "..",
// "/").
type Create struct {
	Dir      Ino
	Name     string
	Type     Type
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
// one of the two ACLs (in the Linux format; see fs/acl). An access ACL sets the mode. It is not stored if a mode can
// express all of it.
//
// Errors: fault.Stale, NameTooLong, Invalid (the name, or an ACL), Unsupported (the namespace, ACLs of symlinks),
// Refused (user attributes of other types, reserved names), Permission (a default ACL on a file), TooBig (the value),
// NoSpace (too many), Exist and NotExist by Flags.
type SetXattr struct {
	Ino        Ino
	Name       string
	Value      []byte
	Flags      uint32 // XattrCreate or XattrReplace, as in setxattr(2)
	KillSetgid bool   // the caller of an access ACL may not keep the file's setgid bit
	Time       Time
}

// Flags of SetXattr.
const (
	XattrCreate  = 1
	XattrReplace = 2
)

// RemoveXattr removes an extended attribute. It is no error if an ACL does not exist. Errors: fault.Stale, NotExist;
// for names, those of SetXattr.
type RemoveXattr struct {
	Ino  Ino
	Name string
	Time Time
}

// Link gives an inode another name, or its first one if it was created without a name. An inode that has lost its last
// name cannot get a new one.
//
// Errors: fault.Exist, NotExist (the inode, its last name, or the directory), IsDir (of a directory), TooManyLinks.
type Link struct {
	Ino  Ino
	Dir  Ino
	Name string
	Time Time
}

// Unlink removes the name of a file. Without its last name, the inode becomes an orphan, which exists until Reap. Ino
// is the inode that the name must have; 0 is any. Errors: fault.NotExist, IsDir.
type Unlink struct {
	Dir  Ino
	Name string
	Time Time
	Ino  Ino
}

// Rmdir removes an empty directory. Ino has the same meaning as in Unlink. Errors: fault.NotExist, NotDir, NotEmpty.
type Rmdir struct {
	Dir  Ino
	Name string
	Time Time
	Ino  Ino
}

// Rename flags, as in renameat2(2).
const (
	RenameNoReplace = 1
	RenameExchange  = 2
)

// Rename renames an inode, and replaces the one under the new name. The rules of rename(2) hold: files replace files,
// empty directories replace directories, two names of one inode stay as they are, and a directory never moves below
// itself. Ino is the inode that the old name must have, and Over is the inode that the new name must have; 0 matches
// any inode. If Over is Nothing, the new name must not exist.
//
// Errors: fault.NotExist (also for Ino), Exist (NoReplace), NotDir, IsDir, NotEmpty, Loop; Conflict (Over).
type Rename struct {
	OldDir  Ino
	OldName string
	NewDir  Ino
	NewName string
	Flags   uint32
	Time    Time
	Ino     Ino
	Over    Ino
}

// Nameless is the name with which Create creates a file without a name. No entry can have this name.
const Nameless = "/"

// Nothing as Rename.Over means that the new name must not exist, while 0 means any inode.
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
)

// SetAttr changes attributes. A new Size truncates or extends the file (with a hole). Truncation raises TruncGen. One
// op drops a bounded number of the extents beyond the new end. The remaining extents there are invisible at once, and
// Trim drops them. A truncation inside a block leaves a Tail.
//
// Ctime is set to Time, unless it is given or already later. With a size, Mtime is set, too. A change of owner or group
// removes setuid from files, and setgid if the group may execute, unless SetMode is also given. KillPriv removes these
// bits in the same way, without a change of owner. A change of owner, group or size also removes the capabilities of a
// program. An access ACL follows the mode.
//
// Errors: fault.Stale (the inode is gone), IsDir and Invalid (the size of other types), TooBig, Busy (too many
// truncations wait for Trim).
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
	Flags        Flags
	Btime        Time
}

// Accessed reports when inodes were last read. The atime of Inos[i] becomes Times[i] if that is later. Nothing else
// changes. Inodes that are gone or delegated to another session are skipped. There may be at most ListMax inodes.
type Accessed struct {
	Inos  []Ino
	Times []Time
}

// Commit enters written bytes in a file's map. It has the extents, size and times of one flush. Extents replace the
// part of the map that they cover, and the size becomes the larger of the current size and End. The rest of the file
// stays as it is, so writers of different blocks never conflict.
//
// Extents consist of whole blocks, but a write may cover its first or last block only in part. The writer then copies
// the rest of that block from the file's old block, and lists the old block in Edges.
//
// The op changes nothing and returns fault.Conflict if the file has changed under the writer in one of three ways. The
// writer must then read the file again and build a new commit.
//   - A block in Edges has been replaced.
//   - The file was truncated, so TruncGen differs.
//   - The commit appends, and the file's size is no longer AppendAt.
//
// fault.Stale has two causes. Either the inode is gone, or all peers that store one of the Extents have left the
// cluster. In the second case the writer must store that extent elsewhere. (A commit in a Batch is accepted even then,
// because its writer no longer has the bytes. Reads of that extent fail.) fault.TooBig means that there are more than
// CommitExtents extents; commit them in several ops. A commit to an orphan works like any other.
//
// Peers may not have synced the new extents to disk yet. So the replaced extents are freed only later, when a Stable op
// reports the sync. With Synced the writer asserts that all replicas are synced already, and the replaced extents are
// freed at once.
//
// Extents must not extend beyond the last block of the file. A commit needs no delegation, so it also works after the
// writer's delegation has ended.
type Commit struct {
	Ino      Ino
	Edges    []Edge
	TruncGen uint64
	Extents  []extent.Extent // disjoint, sorted; the first may contain its bytes (extent.InInode)
	End      int64           // offset after the last written byte; 0 does not change the size
	// Append says that the daemon has chosen the offset of Extents, because they are appended bytes. The writer's
	// kernel does not know that offset, so it must drop its cached pages, as other kernels do. Append also turns on the
	// check of AppendAt. Therefore it is set for every append to an empty file, too.
	Append bool
	// AppendAt is the size that the file must still have, because bytes are appended there. If it is 0 and Append is
	// false, the size is not checked.
	AppendAt      int64
	Attrs         SetAttr // attributes to set along with the commit; Mask 0 for none. Ino and SetSize are not allowed
	Mtime         Time    // new mtime, adjusted so that it differs from the old one (see Newer); 0: no change
	EndDelegation bool
	Synced        bool
	Time          Time
}

// Appends reports whether c requires that the file ends at AppendAt.
func (c Commit) Appends() bool { return c.Append || c.AppendAt > 0 }

// Edge names the old block from which a partly written block got its other bytes. The file had the block Span (Count 1)
// at Off, or a hole if Span is zero.
type Edge struct {
	Off  int64
	Span blockstore.Span
}

// EndDelegation ends delegations, because the files were closed without uncommitted changes, or because their holder is
// gone. It skips inodes that are not delegated to Session. Without Inos it ends all delegations of Session (bounded:
// repeat while Result.More).
type EndDelegation struct {
	Session uint64
	Inos    []Ino
}

// Reap drops orphans that no mount has open, a bounded number of extents per op. The leader repeats it while
// Result.More. Other inodes are skipped.
type Reap struct{ Inos []Ino }

// Trim continues to drop the extents that a truncation has left, a bounded number per op (Result.More).
type Trim struct{ Ino Ino }

// Stable reports how far peers have synced their extents. The peer Marks[i].Peer has synced everything that it received
// for commits up to Marks[i].Index. A commit becomes stable when all its peers have synced it. Peers in Absent are not
// waited for, provided that another peer has synced the commit. A stable commit survives a power cut, so the extents
// that it replaced are freed. The op is bounded (Result.More).
type Stable struct {
	Marks  []Mark
	Absent []cluster.PeerID

	unmeasured bool // from an old log: only its reads are bounded, not its writes
}

// Mark is the report of a peer that all commits up to Index are on its disk.
type Mark struct {
	Peer  cluster.PeerID
	Index uint64
}

// Replace replaces records of a file's map by other records with the same bytes: with one replica more or fewer
// (repair), or as fewer, larger extents (defragmentation). Timestamps do not change. If the map does not contain
// exactly Old any more, the error is fault.Conflict. New covers the same blocks with the same tails, and is synced.
// Blocks that New no longer names are freed at once. fault.Stale means that the inode is gone, or that the peers with
// new extents are no longer members.
type Replace struct {
	Ino Ino
	Old []extent.Extent
	New []extent.Extent
}

// Confirm says that a peer's store has deleted the blocks freed up to an index. The state then drops its list of these
// blocks. It is bounded (Result.More).
type Confirm struct {
	Peer  cluster.PeerID
	Index uint64
}

// Reserve reserves inode numbers for Create ops that set Ino. Result.Inode.Ino is the first of Count numbers. Unused
// ones are never used again.
type Reserve struct{ Count uint64 }

// Batch contains ops that a mount has already carried out, on inodes delegated to it (see fs/delegate). Each op is
// applied separately, in order. A failed op does not affect the other ops; FailuresOf returns the failures. If the
// whole batch touched only inodes delegated to the session, no other kernel can have cached them (Change.Local). A
// batch may arrive after the delegations have ended. Then an op fails with fault.Conflict if another session has
// written to its bytes since.
//
// The field For is the session that carried the ops out. That session numbers its ops without gaps, and Upto is the
// number of the last op in this batch. The state stores the number of the last applied op for each such session, and
// skips ops up to that number. So no op is applied twice, even if a later daemon sends it again from the journal. A
// batch with Upto 0 removes the stored number.
//
// Peer and In are set in the first batch of a session. Peer is the session's peer. In is the session that identifies
// the journal to which this session writes. It is an earlier session if the daemon has got a new session, or replays
// the journal of an earlier daemon.
type Batch struct {
	For  uint64
	Upto uint64
	Ops  []Op
	Peer cluster.PeerID
	In   uint64
}

// Limits of ops. They are part of the format.
const (
	BatchMax      = 1024 // ops in a Batch
	ReserveMax    = 1 << 20
	CommitExtents = 8192 // extents in a Commit or Replace
	ListMax       = 1024 // inodes in an EndDelegation or Reap, peers in a Stable
	DropMax       = 1024 // extents, lists of spans, or delegations that one bounded op drops
	CutsMax       = 16   // truncations of one file that may wait for Trim
)

// Change is the effect of one applied log entry. Code that must react to the log subscribes to the Changes. After the
// installation of a snapshot there are no Changes for the skipped entries, and subscribers get Reset(index) instead.
type Change struct {
	Index     uint64
	Session   uint64     // the proposer; 0 if the entry has ops of several sessions
	Attrs     []Ino      // inodes with changed attributes, parents included
	Data      []Data     // files with changed bytes
	Names     []Name     // names with another inode, or none
	Orphaned  []Ino      // inodes that lost their last name
	Gone      []Ino      // deleted inodes
	Delegated []Ino      // new inodes that are delegated to Session
	Taken     []Taken    // existing inodes that are delegated to Session from now on
	Ended     []Ino      // inodes whose delegation ended
	Freed     []Freed    // blocks that no map names any more
	Added     []MapEntry // new records of maps, and records with changed peers
	Locked    []Ino      // inodes with changed locks or waiting requests
	Woken     []Woken    // waiting requests for locks that were granted
	Members   bool       // the members or their facts changed
	Local     bool       // a Batch that touched only inodes delegated to Session
	// ShowsEarlier is set if an op of the entry failed, was repeated or changed nothing. The reply to such an op may
	// reveal any earlier change. For example, fault.Exist reveals that a name was created.
	ShowsEarlier bool
}

// Data says that the bytes of a file changed. Normally the writer's kernel may keep its cached pages. Merged says that
// it must drop them, too. Either another session has written since the writer last did, or an append put the bytes at
// an offset that the writer's kernel did not expect.
type Data struct {
	Ino    Ino
	Merged bool
}

// Name is a changed name. Child is its previous inode, or its new one if it had none.
type Name struct {
	Dir   Ino
	Name  string
	Child Ino
}

// Freed is blocks that the peers with replicas must delete.
type Freed struct {
	Span  blockstore.Span
	Peers []cluster.PeerID

	shared bool // the piece belongs to a shared record, whose blocks are counted
}
