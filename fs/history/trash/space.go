package trash

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// SizeEstimator knows how much space the trash really takes. The state counts each file in full, also if it shares its
// blocks with other files or with snapshots. So each peer counts the blocks in the background, and estimates the
// changes since. The zero value is ready, and it is safe for concurrent use.
type SizeEstimator struct {
	lastScan     atomic.Pointer[trashSizeScan]
	onDemandScan atomic.Pointer[extendedSizeScan]
	manyHeld     atomic.Pointer[heldCount] // nil while the held versions and open files are few
}

// extendedSizeScan is a count with the entries that the job has not read yet.
type extendedSizeScan struct{ base, extended *trashSizeScan }

// trashSizeScan is the result of reading the whole trash once, and its new entries since.
type trashSizeScan struct {
	totals          sizeScanFingerprint
	freeableByPeer  map[cluster.PeerID]int64 // if the whole trash gives way
	duplicatedBytes int64                    // bytes that several of its files have, without the first one

	index           uint64    // of the state that was read last
	fullReadAt      time.Time // when the whole trash was read
	hasSharedBlocks bool      // some of its files have shared blocks
	driftBytes      int64     // bytes that may be counted wrongly since

	startedAt time.Time // of the last reading
	duration  time.Duration
}

// sizeScanFingerprint changes when a count is outdated. Data that has moved is noticed only after recountAfter.
type sizeScanFingerprint struct {
	entries, trashBlocks, totalBlocks uint64
	snapshots                         [2]uint64 // their count, and the number of the newest
	underReplicated                   meta.DataAmount
}

const (
	recountAfter = 10 * time.Minute
	driftShare   = 32 // the whole trash is also read when the drift exceeds this fraction of it
)

// Job returns the counting for the runner.
func (s *SizeEstimator) Job(view func() (*meta.StateView, error), safety func() meta.SafetySummary) job.Job {
	var heldIndex, index uint64 // of the states that were counted last
	return job.Job{
		Name:      "size of the trash",
		Every:     time.Second,
		EveryPeer: true,
		Failure:   "the size of the trash is not known",
		Step: func(ctx context.Context) (job.StepResult, error) {
			v, err := view()
			if err != nil {
				return job.Done, nil // the state is being fetched
			}
			defer v.Close()

			if v.Index() != heldIndex {
				heldIndex = v.Index()
				if err := s.recountHeld(v); err != nil {
					return job.Done, err
				}
			}

			if last := s.lastScan.Load(); last != nil && time.Since(last.startedAt) < 2*pauseRatio*last.duration {
				return job.Done, nil
			}
			if v.Index() != index {
				index = v.Index()
				err = s.recount(ctx, v, safety().Below)
			}
			return job.Done, err
		},
	}
}

func (s *SizeEstimator) recount(
	ctx context.Context, v *meta.StateView, underReplicated meta.DataAmount,
) error {
	t, err := s.spareTrash(v)
	if err != nil || t.Blocks == 0 {
		s.lastScan.Store(nil)
		return err
	}

	u, err := v.Usage()
	snapshots, snapshotsErr := v.Snapshots()
	if err = errors.Join(err, snapshotsErr); err != nil {
		return err
	}

	totals := sizeScanFingerprint{
		entries:         t.Entries,
		trashBlocks:     t.Blocks,
		totalBlocks:     u.Blocks,
		underReplicated: underReplicated,
	}
	last := s.lastScan.Load()
	if n := len(snapshots); n > 0 {
		totals.snapshots = [2]uint64{uint64(n), snapshots[n-1].Number}
	}

	var scan *trashSizeScan
	if last != nil && last.totals.snapshots == totals.snapshots && time.Since(last.fullReadAt) < recountAfter {
		if last.totals == totals {
			return nil
		}
		scan, err = s.withNewEntries(ctx, v, last, totals)
	}
	if err == nil && (scan == nil || scan.driftBytes > t.Bytes()/driftShare) {
		scan, _, err = s.countFrom(ctx, v, totals, 0)
	}

	if job.Count(ctx, err) == nil {
		s.lastScan.Store(scan)
	}
	return err
}

// recounted returns a SizeEstimator with the count that the job would make of v.
func (s *SizeEstimator) recounted(ctx context.Context, v *meta.StateView) (*SizeEstimator, error) {
	fresh := &SizeEstimator{}
	last := s.lastScan.Load()
	fresh.lastScan.Store(last)
	return fresh, fresh.recount(ctx, v, cmp.Or(last, &trashSizeScan{}).totals.underReplicated)
}

// countFrom counts the files that were removed at a log index or later. It also returns their size.
func (s *SizeEstimator) countFrom(
	ctx context.Context, v *meta.StateView, sums sizeScanFingerprint, from uint64,
) (scan *trashSizeScan, bytes int64, err error) {
	f, err := v.NewFreeingForecast(nil)
	if err != nil {
		return nil, 0, err
	}

	scan = &trashSizeScan{
		totals:         sums,
		freeableByPeer: f.Bytes,
		index:          v.Index(),
		fullReadAt:     time.Now(),
		startedAt:      time.Now(),
	}
	held, err := s.held(v)
	if err != nil {
		return nil, 0, err
	}

	shared := meta.SharedBlocks{}
	err = forEachTrashedFile(ctx, v, from, held.files, func(st meta.Inode) error {
		duplicated, err := shared.Add(v, st)
		scan.duplicatedBytes += duplicated
		bytes += bytesOf(st)
		if from > 0 && (len(shared) > 0 || st.Layout.IsStriped()) { // it may share blocks or stripes with earlier files
			scan.driftBytes += bytesOf(st)
		}
		return errors.Join(err, f.DeleteFile(st))
	})
	scan.hasSharedBlocks = len(shared) > 0
	scan.duration = time.Since(scan.startedAt)
	return scan, bytes, err
}

// forEachTrashedFile calls fn once for each file with blocks that has entered the trash at a log index or later, except
// for the files in except.
func forEachTrashedFile(
	ctx context.Context, v *meta.StateView, from uint64, except map[meta.Ino]bool, fn func(meta.Inode) error,
) error {
	linked := map[meta.Ino]bool{}
	return forEachOldestFirst(ctx, v, from, func(e meta.TrashEntry) (bool, error) {
		if except[e.Ino] {
			return true, nil
		}
		st, kept, err := statKept(v, e.Ino)
		if err != nil || !kept || linked[e.Ino] {
			return true, err
		}
		if st.TrashEntries() > 1 {
			linked[e.Ino] = true
		}
		return true, fn(st)
	})
}

// withNewEntries returns a count with the entries that are new in v. Files that have left are assumed to be like all
// others.
func (s *SizeEstimator) withNewEntries(
	ctx context.Context, v *meta.StateView, last *trashSizeScan, sums sizeScanFingerprint,
) (*trashSizeScan, error) {
	next, added, err := s.countFrom(ctx, v, sums, last.index+1)
	if err != nil {
		return nil, err
	}

	oldBytes := inBytes(last.totals.trashBlocks)
	remainingBytes := inBytes(sums.trashBlocks) - added
	fraction := min(1, float64(remainingBytes)/float64(oldBytes))
	var room int64
	for id, bytes := range last.freeableByPeer {
		next.freeableByPeer[id] += int64(fraction * float64(bytes))
		room += bytes
	}

	unknown := max(oldBytes-remainingBytes, remainingBytes-oldBytes)
	if 0 < room && room < oldBytes { // snapshots or clones keep the rest, so a few files may have had all that room
		unknown = min(unknown, room) * (oldBytes / room)
	}

	next.duplicatedBytes += int64(fraction * float64(last.duplicatedBytes))
	next.fullReadAt = last.fullReadAt
	next.hasSharedBlocks = next.hasSharedBlocks || last.hasSharedBlocks
	repaired := max(0, last.totals.underReplicated.Bytes()-sums.underReplicated.Bytes())
	next.driftBytes += last.driftBytes + unknown + repaired
	if last.hasSharedBlocks { // other files may have given up their part
		next.driftBytes += max(0, inBytes(last.totals.totalBlocks)-inBytes(sums.totalBlocks))
	}
	return next, nil
}

func inBytes(blocks uint64) int64 { return int64(blocks) * blockstore.Size }

// lastScanAndFraction returns the last count, and the part of it that is left in t.
func (s *SizeEstimator) lastScanAndFraction(t meta.TrashState) (c *trashSizeScan, part float64) {
	if c = s.lastScan.Load(); c == nil {
		return &trashSizeScan{}, 0
	}
	return c, min(1, float64(t.Blocks)/float64(c.totals.trashBlocks))
}

// UpToDate returns a SizeEstimator that has also counted the newest entries of v, unless they are many.
func (s *SizeEstimator) UpToDate(ctx context.Context, v *meta.StateView) *SizeEstimator {
	t, err := s.spareTrash(v)
	if err != nil || t.Blocks == 0 {
		return s
	}

	base := s.lastScan.Load()
	scan := cmp.Or(base, &trashSizeScan{})
	if p := s.onDemandScan.Load(); p != nil && p.base == base {
		scan = p.extended
	}
	if t.Entries > scan.totals.entries+forecastFilesMax {
		return s
	}

	totals := scan.totals
	totals.entries = t.Entries
	totals.trashBlocks = t.Blocks
	if scan.totals.trashBlocks == 0 {
		scan, _, err = s.countFrom(ctx, v, totals, 0)
	} else if totals != scan.totals && v.Index() > scan.index {
		scan, err = s.withNewEntries(ctx, v, scan, totals)
	}
	if err != nil {
		return s
	}

	if base != nil { // otherwise nothing would tell when it is outdated
		s.onDemandScan.Store(&extendedSizeScan{base, scan})
	}

	fresh := &SizeEstimator{}
	fresh.lastScan.Store(scan)
	fresh.manyHeld.Store(s.manyHeld.Load())
	return fresh
}

// Bytes returns the size of the files in the trash. Blocks that they share count once.
func (s *SizeEstimator) Bytes(t meta.TrashState) int64 {
	c, part := s.lastScanAndFraction(t)
	return max(0, t.Bytes()-int64(part*float64(c.duplicatedBytes)))
}

// RoomOn returns the room that the whole trash could give on a peer at the last count, after all missing copies.
func (s *SizeEstimator) RoomOn(id cluster.PeerID) int64 {
	c := s.lastScan.Load()
	if c == nil {
		return 0
	}
	return max(0, c.freeableByPeer[id]-c.totals.underReplicated.Bytes())
}

// AsFree returns the members as if the spare trash had given way. Files that are not counted yet are assumed to be
// spread like all data.
func (s *SizeEstimator) AsFree(members cluster.View, v *meta.StateView) cluster.View {
	t, err := s.spareTrash(v)
	usage, usageErr := v.Usage()
	if err != nil || usageErr != nil || t.Blocks == 0 {
		return members
	}
	c, part := s.lastScanAndFraction(t)
	uncounted := float64(t.Blocks-min(t.Blocks, c.totals.trashBlocks)) / float64(usage.Blocks)
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		if p := &members.Peers[i]; !p.DiskAway {
			p.Stored -= min(p.Stored, int64(part*float64(c.freeableByPeer[p.ID])+uncounted*float64(p.Stored)))
		}
	}
	return members
}

// Limit returns the most bytes that removals can put into the trash: the size of the drive under the root's
// layout. It returns 1 if files have filled the drive, and 0 while a member or a disk is away.
func (s *SizeEstimator) Limit(members cluster.View, v *meta.StateView, root placement.Layout) int64 {
	members = placement.WithoutFar(s.AsFree(members, v))
	members.Peers = slices.Clone(members.Peers)
	for i := range members.Peers {
		p := &members.Peers[i]
		if p.Counts() && !placement.IsRoomKnown(p) {
			return 0
		}
		p.Errors = 0
		p.InFlight = 0
	}
	if space := placement.SpaceOf(members, root); space.Free > 0 {
		return space.Total
	}
	return 1
}
