package meta

import (
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/acl"
	"dfs/net/fault"
	"dfs/net/wire"
)

// SetTrashRetention sets how long the trash keeps the names that are removed from now on in a directory and below it,
// down to the next directory with a rule. With Keep 0 it keeps none. With Inherit, the directory loses its rule.
//
// Errors: fault.NotExist, NotDir.
type SetTrashRetention struct {
	Dir     Ino
	Keep    TrashRetention
	Inherit bool
}

// RestoreFromTrash gives names to the inodes of entries of the trash, in order. It skips an entry that is gone, whose
// new name is taken, or whose new directory is not in the tree. The op is bounded: repeat it while Result.More is true.
// An inode becomes shared like its new directory. It is skipped if it has a name in another shared folder.
//
// Errors: fault.Delegated (one of the inodes is delegated to any session), NameTooLong, Invalid (a name).
type RestoreFromTrash struct {
	Names []RestoreTarget // at most RestoreMax
	Time  Time
}

// RestoreTarget is an entry of the trash, and its new name.
type RestoreTarget struct {
	Key TrashKey
	To  NameInDir
}

// RestoreCounts returns how many names a RestoreFromTrash gave, and the sum of the sizes of those that are no
// directories.
func (r Result) RestoreCounts() (names int, size int64) { return int(r.Inode.Nlink), r.Inode.Size }

// RestoreMax is the most names in a RestoreFromTrash. It is part of the format.
const RestoreMax = 512

// DropTrash drops entries of the trash. An inode that has neither a name nor an entry left becomes an orphan. The op
// skips entries that are gone. It is bounded: repeat it while Result.More is true.
type DropTrash struct {
	Keys   []TrashKey // at most ListMax
	Cause  TrashDropCause
	Time   Time
	Uptime time.Duration // raises TrashState.Uptime; only from the leader
	Seen   uint64        // unless it is 0, the op skips files that were written after this log index
}

// TrashDropCause says why entries leave the trash. The numbers are sent.
type TrashDropCause uint8

const (
	Emptied TrashDropCause = iota // by a user
	Expired
	OverLimit
	GaveWay
)

// RequestTrashEviction tells the leader that a write with this layout waits for the trash to give way.
type RequestTrashEviction struct {
	Layout placement.Layout
	Time   Time
	Loan   int64 // since level.Everyday: see placement.WithOverdraft
}

func (SetTrashRetention) kind() *opDescriptor { return setTrashOp }

var setTrashOp = registerOp(opSpec[SetTrashRetention]{
	number:   60,
	name:     "set the trash",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay:  func(a *opApplier, o SetTrashRetention) (bool, error) { return a.isOwnedByNonRoot(o.Dir) },
	touches:  func(o SetTrashRetention) TouchedInodes { return TouchedInodes{Inos: []Ino{o.Dir}} },
	fields: func(f *wire.FieldCodec, o *SetTrashRetention) {
		wire.Uints(f, &o.Dir)
		wire.Uint32s(f, (*uint32)(&o.Keep))
		wire.Bools(f, &o.Inherit)
	},
	apply: withoutResult((*opApplier).setTrash),
})

func (RestoreFromTrash) kind() *opDescriptor { return restoreOp }

var restoreOp = registerOp(opSpec[RestoreFromTrash]{
	number:   61,
	name:     "restore",
	OpTraits: OpTraits{Naming, FitsAlways, Proposed},
	sender:   users,
	userMay:  (*opApplier).mayRestore,
	touches: func(o RestoreFromTrash) (t TouchedInodes) {
		for _, r := range o.Names {
			t.Inos = append(t.Inos, r.To.Dir)
		}
		return t
	},
	fields: func(f *wire.FieldCodec, o *RestoreFromTrash) {
		wire.List(f, &o.Names, RestoreMax, func(r *RestoreTarget) {
			trashKeyFields(f, &r.Key)
			entryFields(f, &r.To.Dir, &r.To.Name)
		})
		wire.Ints(f, &o.Time)
	},
	apply: (*opApplier).restore,
})

func (DropTrash) kind() *opDescriptor { return dropTrashOp }

var dropTrashOp = registerOp(opSpec[DropTrash]{
	number:   62,
	name:     "drop trash",
	OpTraits: upkeepTraits,
	sender:   users,
	userMay:  (*opApplier).mayDropTrash,
	fields: func(f *wire.FieldCodec, o *DropTrash) {
		wire.List(f, &o.Keys, ListMax, func(k *TrashKey) { trashKeyFields(f, k) })
		wire.Byte(f, &o.Cause)
		wire.Ints(f, &o.Time)
		wire.Ints(f, &o.Uptime)
		if f.More(o.Seen != 0) { // since level.Programs
			wire.Uints(f, &o.Seen)
		}
	},
	apply: (*opApplier).dropTrash,
})

func (RequestTrashEviction) kind() *opDescriptor { return requestRoomOp }

var requestRoomOp = registerOp(opSpec[RequestTrashEviction]{
	number:   63,
	name:     "ask for room",
	OpTraits: upkeepTraits,
	sender:   users,
	fields: func(f *wire.FieldCodec, o *RequestTrashEviction) {
		wire.CheckedField(f, &o.Layout, placement.Layout.Append, placement.ReadLayout)
		wire.Ints(f, &o.Time)
		if f.More(o.Loan != 0) {
			wire.Ints(f, &o.Loan)
		}
	},
	apply: withoutResult(func(a *opApplier, o RequestTrashEviction) error {
		t, err := a.trashState()
		t.Wanted = o.Layout
		t.WantedAt = o.Time
		t.WantedLoan = o.Loan
		return err
	}),
})

func trashKeyFields(f *wire.FieldCodec, k *TrashKey) {
	wire.Uint32s(f, (*uint32)(&k.Keep), &k.Op)
	wire.Uints(f, &k.Index)
}

func (a *opApplier) setTrash(op SetTrashRetention) error {
	if _, err := a.requireDir(op.Dir); err != nil {
		return err
	}
	if op.Inherit {
		return a.setTrashRule(op.Dir, 0)
	}
	return a.setTrashRule(op.Dir, dirRetention(op.Keep)+1)
}

// loadTrashEntry returns an entry of the trash and its inode. The inode is nil if the entry is gone.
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

// storedBytes returns roughly how many bytes a write of n takes.
func (n *Inode) storedBytes() int {
	return inodeBytesApprox + len(n.Target) + len(n.inline) + len(n.Aside.Former.Name)
}

func (a *opApplier) restore(op RestoreFromTrash) (Result, error) {
	a.change.Session = 0 // no kernel has asked for these names, so that of the proposer must be told like all others
	if err := a.prefetchRestoreTargets(op.Names); err != nil {
		return Result{}, err
	}

	bytes := 0
	markBudget := DropMax

	// The inode of the result only carries the counts; see Result.RestoreCounts.
	result := Result{Inode: Inode{Ino: Root, Type: File}}
	for _, r := range op.Names {
		e, n, err := a.loadTrashEntry(r.Key)
		if err != nil {
			return Result{}, err
		}
		if n == nil || n.Nlink >= LinkMax {
			continue
		}

		bytes += n.storedBytes() + len(r.To.Name)
		if bytes > opBytesMax {
			result.More = true
			break
		}

		// A file loses its version marks before it gets a name, so that no snapshot sees a marked record.
		result.More, err = a.clearVersionMarks(e, n, &markBudget)
		if err != nil || result.More {
			return result, err
		}

		entriesBefore := n.trash.entries
		if err := a.restoreOne(e, n, r.To, op.Time); err != nil {
			return Result{}, err
		}
		if n.trash.entries == entriesBefore { // skipped entries must not keep a repeated op from its end
			bytes -= n.storedBytes() + len(r.To.Name)
			continue
		}

		result.Inode.Nlink++
		if n.Type != Dir {
			result.Inode.Size += min(n.Size, SizeMax-result.Inode.Size)
		}
	}
	return result, nil
}

// prefetchTrashEntries reads entries of the trash ahead, and their inodes.
func (a *opApplier) prefetchTrashEntries(entries []TrashKey) error {
	keys := make([][]byte, len(entries))
	for i, key := range entries {
		keys[i] = key.encode()
	}
	err := a.prefetch(keyPrefix('T'), keys)

	keys = keys[:0]
	for i := 0; i < len(entries) && err == nil; i++ {
		var e TrashEntry
		var found bool
		if e, found, err = getTrashEntry(a.tx, entries[i]); found {
			keys = append(keys, inodeKey(e.Ino))
		}
	}
	if err != nil {
		return err
	}
	return a.prefetch(keyPrefix('i'), keys)
}

// prefetchRestoreTargets also reads the places of the new names ahead, in directories that are still small.
func (a *opApplier) prefetchRestoreTargets(names []RestoreTarget) error {
	entries := make([]TrashKey, len(names))
	byDir := map[Ino][]string{}
	for i, r := range names {
		entries[i] = r.Key
		byDir[r.To.Dir] = append(byDir[r.To.Dir], r.To.Name)
	}

	for ino, list := range byDir {
		if len(list) < prefetchKeysMin {
			continue
		}
		dir, found, err := getInode(a.tx, ino)
		if err == nil && found && dir.Size < int64(prefetchSkipMax*len(list)) {
			keys := make([][]byte, len(list))
			for i, name := range list {
				keys[i] = dentKey(ino, firstCursor(dir.hasFoldedKeys, name))
			}
			err = a.prefetch(dirPrefix(ino), keys)
		}
		if err != nil {
			return err
		}
	}
	return a.prefetchTrashEntries(entries)
}

func (a *opApplier) restoreOne(e TrashEntry, n *loadedInode, to NameInDir, at Time) error {
	dir, err := a.requireDir(to.Dir)
	var entry storedDentry
	if err == nil {
		entry, err = a.vacantEntry(dir, to.Name)
	}
	if kind := fault.KindOf(err); kind == fault.NotExist || kind == fault.Exist {
		return nil
	} else if err != nil {
		return err
	}

	if n.StaysInside(dir.Shared) {
		return nil
	}
	// A mount changes its delegated inodes without asking the log, so it might take the name at the same moment.
	if n.DelegatedTo != 0 || dir.DelegatedTo != 0 {
		return fault.New("restore", fault.Delegated, "inode %d or its directory", n.Ino)
	}

	if err := a.takeFromTrash(n, e); err != nil {
		return err
	}
	n.Nlink++
	if n.Type == Dir {
		n.Nlink = 2
		n.Parent = dir.Ino
		n.trash.restores++
		dir.Nlink++
	}
	n.Ctime = at
	a.touch(n)

	if to != e.NameInDir {
		if err := a.recordMove(n, at); err != nil {
			return err
		}
	}
	if err := a.renewIdentity(n); err != nil {
		return err
	}
	if err := a.renewDocument(n); err != nil {
		return err
	}
	if e.isOverwritten() {
		if err := a.restrictToOwner(n, e, at); err != nil {
			return err
		}
	}
	if err := a.matchDirSharing(n, dir, at); err != nil {
		return err
	}

	var from *loadedInode // the directory as it was: no PropagateLayout has reached n since
	if e.inheritedLayout {
		from = &loadedInode{Inode: Inode{Ino: e.Dir, Layout: n.Layout}}
	}
	if err := a.adaptMovedLayout(n, from, dir); err != nil {
		return err
	}

	entry.ino = n.Ino
	entry.typ = n.Type
	return a.addDirEntry(dir, entry, at)
}

func (a *opApplier) dropTrash(op DropTrash) (Result, error) {
	trash, err := a.trashState()
	if err != nil {
		return Result{}, err
	}

	trash.Uptime = max(trash.Uptime, op.Uptime)
	if err := a.prefetchTrashEntries(op.Keys); err != nil {
		return Result{}, err
	}

	bytes := 0
	purgedCounts := purgedTrashCountsByDir{}
	for _, key := range op.Keys {
		e, n, err := a.loadTrashEntry(key)
		if err != nil {
			return Result{}, err
		}

		// The op skips an entry that is gone, was written after op.Seen, or has got a longer life since it expired.
		if n == nil || (op.Seen != 0 && n.DataGen > op.Seen) || (op.Cause == Expired && e.Key != key) {
			continue
		}

		bytes += n.storedBytes()
		if bytes > opBytesMax {
			return Result{More: true}, purgedCounts.write(a)
		}

		stays, cost, err := a.isKeptAsFallback(e, op.Cause)
		if err != nil {
			return Result{}, err
		}
		bytes += cost
		if stays {
			bytes -= n.storedBytes() // skipped entries must not keep a repeated op from its end
			continue
		}

		noteBytes, err := purgedCounts.add(a, e, &n.Inode)
		bytes += noteBytes
		if err != nil {
			return Result{}, err
		}

		trash.DroppedAt = op.Time
		switch op.Cause {
		case OverLimit:
			trash.OverLimitAt = op.Time
		case GaveWay:
			trash.GaveWayAt = op.Time
		}

		err = a.takeFromTrash(n, e)
		if err == nil && n.IsOrphan() {
			// The removal of its last name was a change, and no later one has given it a name.
			namelessSince := n.Changed
			if e.isOverwritten() {
				namelessSince = 1 // it never had a name, so its room need not wait for absent mounts
			}
			err = a.tx.Set(orphanKey(n.Ino), appendUint64(appendUint64(nil, a.proposal.Index), namelessSince))
		}
		if err != nil {
			return Result{}, err
		}
	}
	return Result{}, purgedCounts.write(a)
}

// mayRestore permits what a rename from the old name to the new one would be permitted. Into a shared folder it
// permits only what could be copied.
func (a *opApplier) mayRestore(op RestoreFromTrash) (bool, error) {
	intoShared := false
	for _, r := range op.Names {
		e, n, err := a.loadTrashEntry(r.Key)
		if err != nil {
			return false, err
		}
		if n == nil {
			continue
		}

		// In a sticky directory of root, no other user could have moved a file of root.
		if e.DirUID == 0 && e.DirMode&acl.Sticky != 0 && n.UID == 0 {
			return false, nil
		}
		if e.isOverwritten() {
			if ok, err := a.nonRootMay(n.Ino, acl.MayRead); err != nil || !ok {
				return false, err
			}
		}

		if dir, err := a.peekInode(r.To.Dir); err != nil {
			return false, err
		} else if dir.Shared != 0 || (dir.Nlink == 0 && intoShared) { // an earlier name may bring that directory in
			intoShared = true
			if ok, err := a.nonRootMay(n.Ino, acl.MayRead); err != nil || !ok {
				return false, err
			}
		}

		for _, dir := range []Ino{e.Dir, r.To.Dir} {
			if ok, err := a.nonRootMay(dir, acl.MayWrite|acl.MaySearch); err != nil || !ok {
				return false, err
			}
		}
	}
	return true, nil
}

// mayDropTrash permits the emptying of entries, unless both the file and its directory belong to root.
func (a *opApplier) mayDropTrash(op DropTrash) (bool, error) {
	for _, key := range op.Keys {
		if e, n, err := a.loadTrashEntry(key); err != nil || (n != nil && n.UID == 0 && e.DirUID == 0) {
			return false, err
		}
	}
	return op.Cause == Emptied && op.Uptime == 0, nil
}
