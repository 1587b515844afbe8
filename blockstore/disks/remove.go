package disks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disk"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	opRemove          = "disk remove"
	moveBatchBytes    = 64 << 20        // moved between two syncs
	moveRetryInterval = 5 * time.Second // pause before work that could not be finished is tried again
	// after a fruitless cleanup, the next one waits for this multiple of its time
	cleanupBackoffFactor = 10
)

// problemOthersFull is the problem of a removal that waits for room.
const problemOthersFull = "the other disks are full"

// Find returns the disk with a path, or with an ID that begins with at least four given characters.
func (s *Store) Find(name string) (DiskInfo, error) {
	infos := s.Disks()
	i := slices.IndexFunc(infos, func(i DiskInfo) bool { return i.Path == name })
	if i < 0 {
		i = slices.IndexFunc(infos, func(i DiskInfo) bool { return len(name) >= 4 && strings.HasPrefix(i.ID, name) })
	}
	if i < 0 {
		return DiskInfo{}, fault.Advise(fault.New("disk", fault.NotExist, "this peer has no disk %q", name),
			"dfsctl disk list, on the machine that has the disk")
	}
	return infos[i], nil
}

// Remove begins to move the data of the disk with an ID to the other disks; Run goes on with that, also after a
// restart, and then drops the disk. A disk that is out of use is dropped at once, and its files are left as they are.
// With force, blocks that cannot be read are given up.
func (s *Store) Remove(id string, force bool) error {
	s.listMu.Lock()
	defer s.listMu.Unlock()

	members := s.allMembers()
	i := slices.IndexFunc(members, func(m *memberDisk) bool { return storeID(m.id).String() == id })
	switch {
	case i < 0:
		return nil
	case i == 0:
		return fault.Advise(fault.New(opRemove, fault.Refused, "%s is the data directory, which the peer needs",
			s.opts.Data), "to keep little data there: dfsd config set capacity SIZE; to move it: stop the peer, "+
			"copy it with cp -aT, then dfsd service install --data NEW, or dfsd up --data NEW")
	}

	m := members[i]
	s.mu.Lock()
	d := m.openDisk
	usable := m.state == OK
	path := m.Path
	currentRemoval := m.Removal
	s.mu.Unlock()
	if !usable {
		if err := s.removeFromList(m); err != nil {
			return err
		}
		s.dropMember(m, "was given up")
		return nil
	}

	s.measureSpace(s.first.openDisk)
	request := &diskDrainRequest{Bytes: d.Usage().Live, Force: force}
	if currentRemoval != nil {
		request.Bytes = currentRemoval.Bytes
		request.Force = force || currentRemoval.Force
	} else if room := s.totalSpace(d).freeBytes; room+s.expendableBytes() < request.Bytes {
		return fault.Advise(fault.New(opRemove, fault.NoSpace,
			"%s has %s, and this peer's other disks have space for %s", path, cluster.FormatBytes(request.Bytes),
			cluster.FormatBytes(room)),
			"dfsctl disk add another disk; or free up space with dfsctl trash empty or dfsctl snapshot remove; "+
				"or move the data to other peers first, with dfsctl peer drain")
	}
	if err := s.updateEntry(m, func(e *extraDiskRecord) { e.Removal = request }); err != nil {
		return err
	}
	clock.Wake(s.wakeMover)
	return nil
}

func (s *Store) expendableBytes() int64 {
	if s.opts.Expendable == nil {
		return 0
	}
	return s.opts.Expendable()
}

// RemovalNeedsRoom reports whether the removal of a disk waits for room on the others.
func (s *Store) RemovalNeedsRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.members, func(m *memberDisk) bool {
		return m.Removal != nil && m.problem == problemOthersFull
	})
}

// removeFromList saves the list without a disk. listMu is held.
func (s *Store) removeFromList(m *memberDisk) error {
	return s.saveList(func(entries []extraDiskRecord) []extraDiskRecord {
		return slices.DeleteFunc(entries, func(e extraDiskRecord) bool { return e.Store == m.id })
	})
}

// dropMember forgets an unlisted disk, and closes it if it is still open. listMu is held.
func (s *Store) dropMember(m *memberDisk, outcome string) {
	s.mu.Lock()
	m.removedFromList = true
	s.members = slices.DeleteFunc(slices.Clone(s.members), func(o *memberDisk) bool { return o == m })
	d := m.openDisk
	path := m.Path
	if d != nil && !clock.IsClosed(d.lostSignal) { // it has come back just now
		s.opts.OnChange(s.lossCount.Add(1))
		close(d.lostSignal)
	}
	s.publishLayoutLocked()
	s.mu.Unlock()

	_ = s.runUnlessHung(m, func() error {
		s.pollDisk(m)
		return disk.RemoveAll(s.stateDir(m.id))
	})

	s.log.Info("a disk "+outcome, "dir", path)
	s.opts.Tell("disk "+path+" "+outcome, path)
}

// moveLoop empties the disks that are being removed, and tidies those that have come back. It is the only goroutine
// that deletes an extent because another disk has it, so two disks never rely on each other.
func (s *Store) moveLoop(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if !s.runMoves(ctx) {
			retry = time.After(moveRetryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wakeMover:
		case <-retry:
		}
	}
}

// runMoves makes one attempt at all work between disks, and reports whether none is left.
func (s *Store) runMoves(ctx context.Context) (done bool) {
	done = true
	for _, d := range s.layout.Load().usable {
		if d.missedDeletes.needsCatchUp.Load() {
			if err := s.dropOutdated(ctx, d); err != nil && ctx.Err() == nil && !errors.Is(err, fault.Busy) {
				s.log.Warn("cannot delete the outdated copies on a disk", "dir", d.dir, "err", err)
			}
			done = done && !d.missedDeletes.needsCatchUp.Load()
		}

		if s.removalOf(d) == nil {
			continue
		}
		err := s.evacuate(ctx, d)
		if err == nil {
			err = s.finishRemoval(ctx, d)
		}

		s.mu.Lock()
		done = done && d.removedFromList
		if d.state == OK && ctx.Err() == nil {
			d.problem = ""
			if err != nil && d.Removal != nil {
				d.problem = rootCauseText(err)
			}
		}
		s.mu.Unlock()
	}
	return done
}

// dropOutdated deletes the extents on a returned disk that were made again on another disk while it was away, and those
// that were freed, as far as Options.Outdated permits.
func (s *Store) dropOutdated(ctx context.Context, d *diskWithOpenStore) error {
	if time.Now().Before(d.nextCleanupAt) || s.awaitsReclaim(d) {
		return nil
	}

	firstAttempt := d.nextCleanupAt.IsZero()
	began := time.Now()
	deletedAny := false
	done := true
	for at, more := int64(0), true; more; {
		pending, next, err := d.missedDeletes.pendingPage(ctx, d.Store, at)
		if err != nil {
			return err
		}
		pageDone, err := s.opts.Outdated(ctx, pending, func(list []blockstore.Span) error {
			deletedAny = deletedAny || len(list) > 0
			return s.writeToDisk(d, func() error { return d.missedDeletes.apply(ctx, d.Store, list) })
		})
		if err != nil {
			return err
		}
		done = done && pageDone
		at = next
		more = next > 0
	}

	d.nextCleanupAt = time.Now()
	if !deletedAny { // each attempt walks over all maps
		d.nextCleanupAt = d.nextCleanupAt.Add(cleanupBackoffFactor*time.Since(began) - moveRetryInterval)
	}
	if !firstAttempt && !done {
		return nil
	}
	defer func() { s.opts.OnChange(s.lossCount.Load()) }()
	_, err := s.moveAll(ctx, d, func() bool { return true }, func(id blockstore.ID) (*diskWithOpenStore, error) {
		return s.findOtherCopy(ctx, d, id)
	})
	if err != nil || !done {
		return err
	}
	return d.missedDeletes.finishCatchUp(ctx, d.Store)
}

// evacuate moves all extents off a disk, as long as its removal is wanted.
func (s *Store) evacuate(ctx context.Context, d *diskWithOpenStore) error {
	stillWanted := func() bool { return s.removalOf(d) != nil }
	unmoved, err := s.moveAll(ctx, d, stillWanted, func(id blockstore.ID) (*diskWithOpenStore, error) {
		if to, err := s.findOtherCopy(ctx, d, id); to != nil || err != nil {
			return to, err
		}
		order := s.removalOf(d)
		return s.copyExtent(ctx, d, id, order != nil && order.Force)
	})
	switch {
	case errors.Is(err, fault.NoSpace):
		return errors.New(problemOthersFull)
	case err == nil && unmoved > 0:
		return fmt.Errorf("%d extents cannot be read, and no other peer has supplied them yet", unmoved)
	}
	return err
}

// moveAll deletes the extents from d for which move returns another disk, after that disk has synced them. It returns
// the number of the others. If move returns d itself, the extent is given up. It stops when stillWanted returns false.
func (s *Store) moveAll(
	ctx context.Context, d *diskWithOpenStore, stillWanted func() bool,
	move func(blockstore.ID) (*diskWithOpenStore, error),
) (unmoved int, err error) {
	var after blockstore.ID
	for stillWanted() && !clock.IsClosed(d.lostSignal) {
		list, err := listPage(ctx, d.Store, after)
		if err != nil || len(list) == 0 {
			return unmoved, err
		}

		spansByTarget := map[*diskWithOpenStore][]blockstore.Span{}
		bytes := 0
		for _, extent := range list {
			var to *diskWithOpenStore
			var live blockset.Set // blocks that are healed from now on may miss the move, and stay for the next one
			if live, err = d.Live(ctx, extent.id); err != nil {
				break
			}
			if to, err = move(extent.id); err != nil {
				break
			}

			after = extent.id
			if to == nil {
				unmoved++
				continue
			}
			spansByTarget[to] = append(spansByTarget[to], spansFromSet(extent.id, live)...)
			bytes += int(extent.blocks) * blockstore.Size
			if bytes >= moveBatchBytes {
				break
			}
		}

		// After an error, the extents that were copied before it are still handed over.
		for to, blocks := range spansByTarget {
			if err := s.commitMove(ctx, d, to, blocks); err != nil {
				return unmoved, err
			}
		}
		if err != nil {
			return unmoved, err
		}
	}
	return 0, nil
}

// findOtherCopy returns another disk that has a good copy of all blocks that d has of an extent, or nil.
func (s *Store) findOtherCopy(ctx context.Context, d *diskWithOpenStore, id blockstore.ID) (*diskWithOpenStore, error) {
	holders, err := s.disksHolding(ctx, id)
	for _, other := range holders {
		if other == d || s.removalOf(other) != nil {
			continue
		}
		if err := other.missedDeletes.cancel(id, nil); err != nil {
			return nil, err
		}
		live, err := d.Live(ctx, id)
		if err != nil {
			return nil, err
		}
		if health, err := other.Examine(ctx, id); err == nil && len(live.Minus(health.Live.Minus(health.Bad))) == 0 {
			return other, nil
		}
	}
	return nil, err
}

// copyExtent copies an extent from d to another disk, which it returns. If some blocks are bad, it reports them and
// returns nil. With force, or if they are bad everywhere, it copies the good blocks, and returns d if there are none.
func (s *Store) copyExtent(
	ctx context.Context, d *diskWithOpenStore, id blockstore.ID, force bool,
) (*diskWithOpenStore, error) {
	patch, health, err := d.Export(ctx, id)
	if err != nil {
		return nil, err
	}

	if len(health.Bad) > 0 {
		if s.opts.First.OnBad != nil {
			s.opts.First.OnBad(id)
		}
		badEverywhere := s.opts.Lost != nil && len(health.Bad.Intersect(health.Live).Minus(s.opts.Lost(id))) == 0
		d.needsProbe.Store(true)
		if !force && !badEverywhere {
			return nil, nil
		}
	}
	if len(patch.Set) == 0 {
		return d, nil
	}

	return s.placeExtent(id, int(patch.Blocks), []*diskWithOpenStore{d}, func(to *diskWithOpenStore) error {
		liveBefore, err := to.Live(ctx, id)
		if err == nil {
			err = to.mend(ctx, patch)
		}
		if err != nil {
			return err
		}

		live, err := d.Live(ctx, id) // blocks may have been deleted meanwhile, and a patch has whole runs
		if err != nil {
			return err
		}
		if err := to.Delete(ctx, spansFromSet(id, patch.Set.Minus(live).Minus(liveBefore))...); err != nil {
			return err
		}
		// Mend does not revive blocks that this disk has deleted from an earlier copy.
		if now, err := to.Live(ctx, id); err != nil || len(patch.Set.Intersect(live).Minus(now)) > 0 {
			return errors.Join(fault.New("disks move", fault.Conflict, "another disk has an older part of %v", id), err)
		}
		return nil
	})
}

func spansFromSet(id blockstore.ID, set blockset.Set) (spans []blockstore.Span) {
	for _, r := range set {
		spans = append(spans, blockstore.Span{Extent: id, First: r.First, Count: r.End - r.First})
	}
	return spans
}

// commitMove syncs the disk that has got some blocks, reads them back, and then deletes them from their old one.
func (s *Store) commitMove(ctx context.Context, from, to *diskWithOpenStore, blocks []blockstore.Span) error {
	if err := s.writeToDisk(to, func() error { return to.Sync(ctx) }); err != nil {
		return err
	}
	for i, b := range blocks {
		if to == from || (i > 0 && blocks[i-1].Extent == b.Extent) {
			continue
		}
		if health, err := to.Examine(ctx, b.Extent); err != nil {
			return err
		} else if slices.ContainsFunc(spansOf(blocks, b.Extent), func(x blockstore.Span) bool {
			return health.Bad.Overlaps(blockset.Run{First: x.First, End: x.First + x.Count})
		}) {
			to.needsProbe.Store(true)
			return fault.New("disks move", fault.Corrupt, "the new copy of %v in %s is bad", b.Extent, to.dir)
		}
	}

	// Readers see the count rise before the old copy goes, and then look again.
	s.moveSeq.Add(1)
	return s.writeToDisk(from, func() error { return from.Delete(ctx, blocks...) })
}

// finishRemoval closes and drops a disk if it is empty and its removal is still wanted. It deletes the disk's folder.
func (s *Store) finishRemoval(ctx context.Context, d *diskWithOpenStore) error {
	s.listMu.Lock()
	defer s.listMu.Unlock()
	s.mu.Lock()

	// With closingEmpty set, the disk refuses new writes, so it stays empty after the check below.
	d.closingEmpty = d.Removal != nil && d.writers == 0 && d.Usage().Live == 0 && !clock.IsClosed(d.lostSignal)
	closingEmpty := d.closingEmpty
	s.mu.Unlock()
	if !closingEmpty {
		return nil
	}

	remaining, err := listPage(ctx, d.Store, blockstore.ID{})
	if err == nil && len(remaining) == 0 {
		err = s.removeFromList(d.memberDisk)
	}
	if err != nil || len(remaining) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		d.closingEmpty = false
		return err
	}

	if s.closeEmptied(d) && d.checkInPlace() == nil {
		if err := removeStore(d.dir); err != nil {
			s.log.Warn("cannot delete the empty store of a removed disk", "dir", d.dir, "err", err)
		}
	}
	s.dropMember(d.memberDisk, "was removed")
	return nil
}

// removeStore deletes the folder of an empty store. A store has no folders, so it keeps any that it finds.
func removeStore(dir string) error {
	names, err := disk.Dir(dir).Names()
	for _, name := range names {
		err = errors.Join(err, disk.Dir(dir).Remove(name))
	}
	return errors.Join(err, disk.RemoveSynced(dir))
}

// closeEmptied closes an empty disk without counting it as lost. It reports whether that has succeeded.
func (s *Store) closeEmptied(d *diskWithOpenStore) bool {
	d.opMu.Lock()
	defer d.opMu.Unlock()
	s.mu.Lock()
	if clock.IsClosed(d.lostSignal) {
		s.mu.Unlock()
		return false
	}
	d.openDisk = nil
	d.removedFromList = true
	s.publishLayoutLocked()
	close(d.lostSignal)
	s.mu.Unlock()
	return d.close() == nil
}

// Rescue copies an extent from a failed disk to a usable one, as far as it can still be read. It does nothing if a
// usable disk has the extent.
func (s *Store) Rescue(ctx context.Context, id blockstore.ID) error {
	for _, d := range s.layout.Load().failed {
		safe, err := d.DurableBlocks(ctx, id)
		if err != nil || len(safe) == 0 {
			continue
		}
		if live, err := s.Live(ctx, id); err != nil || len(safe.Minus(live)) == 0 {
			return err
		}
		to, err := s.copyExtent(ctx, d, id, true)
		if err != nil || to == d {
			return err
		}
		return s.writeToDisk(to, func() error { return to.Sync(ctx) })
	}
	return nil
}
