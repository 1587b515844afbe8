package meta

import (
	"crypto/sha256"
	"encoding/binary"

	"dfs/blockstore"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// tag is the first byte of every key of the metadata. The second byte is the kind of the key. The table has each kind
// with the rest of its key, and its value. Numbers are big-endian, so keys are in the order of their numbers.
//
//	'C'                          counters
//	'M'                          members that count
//	'D'                          dead and draining members, which must still delete their freed blocks
//	'i' ino                      inode
//	'd' dir cursor               dentry: type, inode, name
//	'b' ino dir cursor           backlink of a further name
//	'B'                          how far older names have got their backlinks
//	'x' ino end                  record of the file's map that ends at byte end
//	'a' ino name                 extended attribute: its value
//	't' ino gen                  pending truncation, which has left doomed records: its offset
//	't' ino 0                    where TrimTruncated continues
//	'o' ino                      orphan: log index at which it became one; after the trash, also NamelessSince
//	'T' keep index op            entry of the trash: a removed name
//	'V' keep index op            the inode, document and blocks of an entry that is a version (trash_version_index.go)
//	'O' ino                      the entry that has a file's contents from before an incomplete save
//	'A' ino                      the peers that keep a deleted file open, and its entry (trash_mark_open.go)
//	'J'                          the last DenyTrashEviction
//	'P' ino                      nothing: that fallback holds texts after a refused write (save_held_versions.go)
//	'Z' dir                      how many names of its last removals the trash has dropped
//	'm' dir index op n           move record: how an op has changed the names of a directory (move_record.go)
//	'R' dir                      how long the trash keeps names that are removed below a directory
//	'z'                          size and history of the trash, and the rule of the root
//	'g' session ino              delegation; its value is empty, acquiredMark or untilCloseMark
//	'+' dir                      its rule for write-back caching (delegation_write_back.go)
//	'#'                          the number of these rules, without the exemptions since level 28
//	'q' session                  journal record: the last applied op of its batches, and where its journal is
//	'h' copies peers             histogram: extents and blocks with this number of wanted copies on this set of peers
//	'v' index op n               unsynced commit (n 0), and the pieces that it replaced (all n)
//	'w' ino index op             the same commit by inode: its peers, and the range that it added to the file
//	'U' ino                      checks of unsynced tails after power cuts (tail_checks.go)
//	'c' ino                      the file has lost its tail: whether people have dealt with it (tail_record_lost.go)
//	'u' peer ino                 commits to the file became stable without the peer: the index that it must sync
//	'L' extent                   a logged extent: its key's number, note, sums and encrypted bytes
//	'W' extent                   the same without bytes, and the peers that have yet to store it
//	'f' peer index op n          freed spans that the peer has not confirmed
//	'k' ino                      locks and waiting requests
//	'K' ino                      the index and the session of the last lock that was granted
//	'l' session                  how many locks and waiting requests a session has
//	'l' session owner ino        which of them an owner has on an inode
//	's' extent peer              reference counts of the blocks of a shared extent on a peer
//	'e' stripe                   shape, peers and live blocks; the key is the ID of its shards without the last byte
//	'p' dir                      its redundancy changed: the earlier ones, and how far its entries have followed
//	'n' dir ino                  arrival: an entry that came or got its layout since, and does not follow
//	'r' stage ino                work that is left after a move; for MovedFiles, the offset at which it continues
//	'<'                          some data may survive fewer failures than its layout (layout_record_lag.go)
//	'N' dir                      the schedule of its snapshots
//	'X' dir                      the schedules above leave it out (snapshot_exclude.go)
//	'Q' dir                      a quota's tree: the tree around it, its usage and its limits
//	'G' ino                      a file without a name that counts for its quota: session, exempt blocks, tree, blocks
//	'y' dir                      its tree number changed: how far its entries have followed
//	'E'                          the shared folders, their groups, and how far their files are converted
//	'j' data parity peers far    histogram: stripes of this shape on this set of peers, and blocks per shard
//	'S'                          the numbers of the last and of the newest snapshot
//	'S' slot                     snapshot: its number, directory, name and time, and the directories left out
//	'F'                          the snapshots that are far states, and the peers that have them (far_state.go)
//	'H' key 0 number             an old value of a key under 'a', 'b', 'd', 'i' or 't' (snapshot_history.go)
//	'Y' ino number               the shadow of a file for a snapshot (snapshot_shadows.go)
//	'I' 't' ino                  tombstone: last permissions, directory and successors (snapshot_tombstone.go)
//	'I' 'r' target ino           nothing: the tombstone of ino refers to target
//	'I' 'v' dir cursor           vacancy: the inode that was last deleted under a name that is still free
//	'I' 'p' dir ino              nothing: the tombstone of ino has the directory dir as a successor
//	'I' 'n' type name perms ino  nothing: hashes of a name that ino has in snapshots, and of its last permissions
//
// The blocks of a shard that files name are counted once, under 's' with a peer of zeros.
//
// The key of a record has its end. So the first key after an offset belongs to the first record that overlaps it.
//
// The cursor of a dentry is 54 bits of the hash of its name, plus one, followed by 8 bits that number the names with
// one hash. A look-up tries these numbers upwards until one is absent. So a removed name leaves an empty value if a
// later one exists. The first 46 of the 54 bits come from the name's FoldCase, the others from the name itself. So
// names that differ only in case are adjacent. In older directories all 54 bits come from the name itself.
const tag = state.TagMeta

var (
	countersKey = []byte{tag, 'C'}
	membersKey  = []byte{tag, 'M'}
	deadKey     = []byte{tag, 'D'}
)

func appendUint64(b []byte, n uint64) []byte { return binary.BigEndian.AppendUint64(b, n) }

// uint64At returns the big-endian number at an offset of k, or 0 if k is too short.
func uint64At(k []byte, off int) uint64 {
	if len(k) < off+8 {
		return 0
	}
	return binary.BigEndian.Uint64(k[off:])
}

// keyPrefix returns the start of all keys of one kind, with room to append the rest.
func keyPrefix(kind byte) []byte { return append(make([]byte, 0, 24), tag, kind) }

func inodeKey(i Ino) []byte               { return appendUint64(keyPrefix('i'), uint64(i)) }
func dirPrefix(dir Ino) []byte            { return appendUint64(keyPrefix('d'), uint64(dir)) }
func dentKey(dir Ino, c DirCursor) []byte { return appendUint64(dirPrefix(dir), uint64(c)) }
func extentPrefix(i Ino) []byte           { return appendUint64(keyPrefix('x'), uint64(i)) }

func extentKey(i Ino, end int64) []byte {
	return appendUint64(extentPrefix(i), uint64(end))
}
func xattrPrefix(i Ino) []byte               { return appendUint64(keyPrefix('a'), uint64(i)) }
func xattrKey(i Ino, name string) []byte     { return append(xattrPrefix(i), name...) }
func truncationPrefix(i Ino) []byte          { return appendUint64(keyPrefix('t'), uint64(i)) }
func truncationKey(i Ino, gen uint64) []byte { return appendUint64(truncationPrefix(i), gen) }
func orphanKey(i Ino) []byte                 { return appendUint64(keyPrefix('o'), uint64(i)) }
func delegationPrefix(session uint64) []byte { return appendUint64(keyPrefix('g'), session) }

func delegationKey(session uint64, i Ino) []byte {
	return appendUint64(delegationPrefix(session), uint64(i))
}

func journalKey(session uint64) []byte { return appendUint64(keyPrefix('q'), session) }

func unsyncedKey(index uint64, op uint32, n uint16) []byte {
	b := appendUint64(keyPrefix('v'), index)
	b = binary.BigEndian.AppendUint32(b, op)
	return binary.BigEndian.AppendUint16(b, n)
}

func unsyncedPrefix(i Ino) []byte { return appendUint64(keyPrefix('w'), uint64(i)) }

func unsyncedByInoKey(i Ino, index uint64, op uint32) []byte {
	return binary.BigEndian.AppendUint32(appendUint64(unsyncedPrefix(i), index), op)
}

func missedPrefix(p cluster.PeerID) []byte { return append(keyPrefix('u'), p[:]...) }

func missedKey(p cluster.PeerID, i Ino) []byte { return appendUint64(missedPrefix(p), uint64(i)) }

func freedPrefix(p cluster.PeerID) []byte { return append(keyPrefix('f'), p[:]...) }

func freedKey(p cluster.PeerID, index uint64, op uint32, n uint16) []byte {
	b := appendUint64(freedPrefix(p), index)
	b = binary.BigEndian.AppendUint32(b, op)
	return binary.BigEndian.AppendUint16(b, n)
}

func stripeKey(shard blockstore.ID) []byte { return append(keyPrefix('e'), shard[:len(shard)-1]...) }

func refCountsPrefix(id blockstore.ID) []byte { return append(keyPrefix('s'), id[:]...) }

func refCountsKey(id blockstore.ID, p cluster.PeerID) []byte {
	return append(refCountsPrefix(id), p[:]...)
}

// firstCursor returns the first cursor that name may have in a directory. folded is the directory's hasFoldedKeys.
func firstCursor(folded bool, name string) DirCursor { return cursorOf(hashName(folded, name)) }

// cursorOf returns the first of the 256 cursors for names with this hash.
func cursorOf(hash uint64) DirCursor { return DirCursor(hash>>10+1) << 8 }

// caseVariantRange returns the range of cursors of all names with the given fold.
func caseVariantRange(fold string) (from, to DirCursor) {
	const step = 1 << (64 - foldBits - 10)
	first := hashName(false, fold) >> 10 &^ (step - 1)
	return DirCursor(first+1) << 8, DirCursor(first+step+1) << 8
}

// foldBits is the number of bits of a hash that ignore case.
const foldBits = 46

// hashName returns the hash of a name, of which cursors use the first 54 bits. It is a variable so that a test can make
// names collide.
var hashName = func(folded bool, name string) uint64 {
	if !folded {
		sum := sha256.Sum256([]byte(name))
		return binary.BigEndian.Uint64(sum[:])
	}
	return hashFolded(FoldCase(name), name)
}

// hashFolded returns a hash whose first foldBits bits depend only on fold, and whose other bits depend on name.
func hashFolded(fold, name string) uint64 {
	sum := sha256.Sum256([]byte(fold))
	own := uint64(14695981039346656037) // FNV-1a
	for i := range len(name) {
		own = (own ^ uint64(name[i])) * 1099511628211
	}
	return binary.BigEndian.Uint64(sum[:])>>(64-foldBits)<<(64-foldBits) | own>>foldBits
}
