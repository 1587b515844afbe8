package meta

import (
	"slices"

	"dfs/blockstore"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// opApplier is the transaction of one op. It loads inodes, counters, reference counts and stripes on their first use,
// and finish writes them once at the end. So an op that uses an inode in two roles changes the same copy.
type opApplier struct {
	tx              state.Tx  // points to history; all reads and writes use it
	history         historyTx // saves old values for snapshots
	proposal        state.ProposalContext
	change          Change // what the op reports to subscribers
	inodes          []*loadedInode
	scratch         *applierScratch
	inodesUsed      int          // number of scratch.inodes in use
	resultInode     *loadedInode // the inode in the result
	counterDelta    counterDelta
	trash           loadedTrashState
	freedSpans      map[cluster.PeerID][]blockstore.Span // for writeFreed
	sharedRefCounts map[blockstore.ID][]*peerRefCounts
	stripes         map[blockstore.ID]*loadedStripe // by the ID of shard 0
	pendingBytes    int                             // rough size of the writes for freed and shared blocks
	members         []cluster.PeerID                // those that count; see loadMembers
	membersLoaded   bool
	foreignInodes   int              // number of loaded inodes that are not delegated to the session
	inBatch         bool             // the op is part of a Batch, so its mount has already answered it
	acceptedPeers   []cluster.PeerID // peers that checkHasMember has already accepted
	inodeFormat     *inodeFormatSelector
	isUpkeep        bool // programs do not see the op, so it may change shadows
	potentialWrites int  // further keys that the op would write if snapshots saw all pieces that it has removed
	quotaTrees      []*loadedQuotaTree
	movesRecorded   uint32 // number of move records with the position of this op
	isTry           bool   // a mount tries the op without the log, and uses only its private keys
}

// applierScratch is memory that consecutive ops reuse, to save allocations.
type applierScratch struct {
	inodes [2]loadedInode // most ops use a directory and a file
	pair   []byte         // the key and the value of the inode that is being written
}

// loadedInode is the op's copy of an inode. finish writes it if it is dirty, or removes it if it is deleted.
type loadedInode struct {
	Inode
	dirty   bool
	deleted bool

	// The inode as it was before the op, from which finish computes the changes of the quotas and the trash.
	countedBefore     quotaUsage
	nlinkBefore       uint32
	wasNameless       bool // it was a file without a name, below a quota
	trashBlocksBefore uint64
	wasInlineTrash    bool
}

// newOpApplier returns an applier that is ready for the first op of a proposal.
func newOpApplier(tx state.Tx, c state.ProposalContext) *opApplier {
	a := &opApplier{inodeFormat: &inodeFormatSelector{}}
	a.begin(tx, c)
	return a
}

// begin prepares a for the next op of the same log entry. The result of the previous op must no longer be used.
func (a *opApplier) begin(tx state.Tx, c state.ProposalContext) {
	if a.scratch == nil {
		a.scratch = new(applierScratch)
	}

	// The slices of the previous op keep their memory, because a batch has many small ops.
	*a = opApplier{
		history:     historyTx{Tx: tx, index: c.Index},
		proposal:    c,
		inodeFormat: a.inodeFormat,
		inodes:      a.inodes[:0],
		scratch:     a.scratch,
		change: Change{
			Index:     c.Index,
			Session:   c.Session,
			Attrs:     a.change.Attrs[:0],
			Names:     a.change.Names[:0],
			Events:    a.change.Events[:0],
			Delegated: a.change.Delegated[:0],
			Orphaned:  a.change.Orphaned[:0],
			Trashed:   a.change.Trashed[:0],
			Data:      a.change.Data[:0],
			Ended:     a.change.Ended[:0],
		},
	}
	a.tx = &a.history
}

// finish writes all that the op has changed in memory: quotas, inodes, the trash, reference counts, stripes, counters
// and freed spans.
func (a *opApplier) finish() error {
	if err := a.updateQuotaUsage(); err != nil {
		return err
	}

	for _, n := range a.inodes {
		var err error
		switch {
		case n.deleted:
			err = a.tx.Delete(inodeKey(n.Ino))
		case n.dirty:
			err = a.writeInode(&n.Inode)
		}
		if err != nil {
			return err
		}
	}

	if err := a.writeTrash(); err != nil {
		return err
	}
	if err := a.writeRefCounts(); err != nil {
		return err
	}

	// writeStripes changes the histogram, so it comes before the counts are written.
	if err := a.writeStripes(); err != nil {
		return err
	}
	if err := a.counterDelta.write(a.tx); err != nil {
		return err
	}
	return a.writeFreed()
}

// writeInode stores n at once. Ops usually mark a loadedInode as dirty instead.
func (a *opApplier) writeInode(n *Inode) error {
	key := append(a.scratch.pair[:0], inodeKey(n.Ino)...)
	pair, err := a.inodeFormat.append(key, a.tx, n)
	if err != nil {
		return err
	}
	a.scratch.pair = pair

	// The key and the value share one buffer, which the next inode uses again.
	return a.tx.Set(pair[:len(key):len(key)], pair[len(key):])
}

// allocInode returns a loadedInode that is valid until the next op begins.
func (a *opApplier) allocInode(in Inode) *loadedInode {
	if a.inodesUsed == len(a.scratch.inodes) {
		return &loadedInode{Inode: in}
	}
	n := &a.scratch.inodes[a.inodesUsed]
	*n = loadedInode{Inode: in}
	a.inodesUsed++
	return n
}

// loadInode returns the op's copy of an inode, or nil if there is none. The error is fault.ReadOnly for an inode of a
// snapshot, and for a shadow unless the op is upkeep.
func (a *opApplier) loadInode(ino Ino) (*loadedInode, error) {
	if ino.InSnapshot() || (ino.IsShadow() && !a.isUpkeep) {
		return nil, errInSnapshot(ino)
	}
	return a.loadAnyInode(ino)
}

// loadAnyInode is loadInode without the protection of snapshots and shadows.
func (a *opApplier) loadAnyInode(ino Ino) (*loadedInode, error) {
	for _, n := range a.inodes {
		if n.Ino == ino {
			if n.deleted {
				return nil, nil
			}
			return n, nil
		}
	}

	in, ok, err := getInode(a.tx, ino)
	if err != nil || !ok {
		return nil, err
	}

	// The op may change the ctime, which has so far stood for the beginning of the directory's record.
	if in.Type == Dir && in.recordedSince == 0 && a.recordsMoves() {
		in.recordedSince = in.RecordedSince()
	}

	n := a.allocInode(in)
	n.nlinkBefore = in.Nlink
	n.wasNameless = in.Type == File && in.Nlink == 0 && in.Tree != 0
	n.countedBefore = n.usage()
	n.trashBlocksBefore = in.trashBlocks()
	n.wasInlineTrash = in.isInlineTrash()
	a.inodes = append(a.inodes, n)

	// Other kernels may have cached such an inode, so the change is not local.
	if (n.DelegatedTo == 0 || n.DelegatedTo != a.proposal.Session) && !ino.IsShadow() {
		a.foreignInodes++
	}
	return n, nil
}

// requireInode returns the inode that an op names by number, or fault.Stale if it is gone.
func (a *opApplier) requireInode(ino Ino) (*loadedInode, error) {
	n, err := a.loadInode(ino)
	if err == nil && n == nil {
		err = fault.New("inode", fault.Stale, "%d is gone", ino)
	}
	return n, err
}

// requireDir returns a directory that may have entries. Otherwise the error is fault.NotExist or NotDir.
func (a *opApplier) requireDir(ino Ino) (*loadedInode, error) {
	n, err := a.loadInode(ino)
	switch {
	case err != nil:
		return nil, err
	case n == nil:
		return nil, fault.New("directory", fault.NotExist, "inode %d", ino)
	case n.Type != Dir:
		return nil, fault.New("directory", fault.NotDir, "inode %d", ino)
	case n.Nlink == 0:
		return nil, fault.New("directory", fault.NotExist, "inode %d was removed", ino)
	}
	return n, nil
}

// touch marks n as dirty, and reports in the op's Change that its attributes have changed. It sets no timestamp.
func (a *opApplier) touch(n *loadedInode) {
	n.dirty = true
	n.Changed = a.proposal.Index
	if !slices.Contains(a.change.Attrs, n.Ino) {
		a.change.Attrs = append(a.change.Attrs, n.Ino)
	}
}

// editCounters returns the drive's counters for the op to change. finish writes them.
func (a *opApplier) editCounters() (*driveCounters, error) {
	if !a.counterDelta.loaded {
		c, err := readCounters(a.tx)
		if err != nil {
			return nil, err
		}
		a.counterDelta.totals = c
		a.counterDelta.loaded = true
	}
	a.counterDelta.changed = true
	return &a.counterDelta.totals, nil
}

// allocIno returns an inode number that was never used.
func (a *opApplier) allocIno() (Ino, error) {
	c, err := a.editCounters()
	if err != nil {
		return 0, err
	}
	c.nextIno++
	return c.nextIno - 1, nil
}

// loadMembers returns the members that count, sorted. It reads them once for each op.
func (a *opApplier) loadMembers() ([]cluster.PeerID, error) {
	if !a.membersLoaded {
		m, err := readMembers(a.tx)
		if err != nil {
			return nil, err
		}
		a.members = m
		a.membersLoaded = true
	}
	return a.members, nil
}

// peekInode returns an inode with the changes of the op so far, without loading it into the op. For a missing inode it
// returns the zero value.
func (a *opApplier) peekInode(ino Ino) (Inode, error) {
	if i := slices.IndexFunc(a.inodes, func(n *loadedInode) bool { return n.Ino == ino }); i >= 0 {
		return a.inodes[i].Inode, nil
	}
	n, _, err := getInode(a.tx, ino)
	return n, err
}

// updateHiddenFields changes fields of an inode that programs cannot see. The op need not have loaded the inode. It may
// be delegated to another mount or to none, so it neither counts as touched nor gets into a mount's overlay.
func (a *opApplier) updateHiddenFields(ino Ino, change func(*Inode)) error {
	for _, n := range a.inodes {
		if n.Ino == ino {
			change(&n.Inode)
			n.dirty = true
			return nil
		}
	}

	if a.isTry {
		return nil
	}
	n, found, err := getInode(a.tx, ino)
	if err != nil || !found {
		return err
	}
	change(&n)
	return a.writeInode(&n)
}

// storedBytes returns roughly how many bytes a write of n takes.
func (n *Inode) storedBytes() int {
	return inodeBytesApprox + len(n.Target) + len(n.inline) + len(n.Aside.Former.Name)
}

// firstKeys returns the first keys with a prefix, from the key from on. It stops at a key for which ok is false, or
// after DropMax keys; more reports the latter.
func (a *opApplier) firstKeys(prefix, from []byte, ok func(k []byte) bool) (keys [][]byte, more bool, err error) {
	err = a.tx.Scan(prefix, from, func(k, _ []byte) bool {
		if !ok(k) {
			return false
		}
		if more = len(keys) >= DropMax; more {
			return false
		}
		keys = append(keys, slices.Clone(k))
		return true
	})
	return keys, more, err
}

// deleteAll deletes the keys. err is that of the scan that has found them; if it is set, deleteAll only returns it.
func (a *opApplier) deleteAll(keys [][]byte, err error) error {
	for _, k := range keys {
		if err == nil {
			err = a.tx.Delete(k)
		}
	}
	return err
}
