package check

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"dfs/fs/descent"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// recallPause lets the end of a delegation reach this peer's state.
const recallPause = 10 * time.Millisecond

// PathResolver runs fn on the newest state, with the inode at the end of path.
type PathResolver func(ctx context.Context, path string, fn func(*meta.StateView, meta.Inode) error) error

// DurableAt is Durable for a path, after the reachable mounts have sent their changes. It returns fault.Busy with the
// reason if one of them cannot do that yet, or if the whole drive waits for a scrub.
func (c Checker) DurableAt(
	ctx context.Context, flusher *drive.ClusterFlusher, path string, resolve PathResolver,
) (ok bool, err error) {
	if err := c.checkReports(ctx, flusher); err != nil {
		return false, err
	}
	if scrub := UnverifiedDisk(c.Roster.View(), c.Roster.AllHints()); path == "/" && scrub != "" {
		return false, fault.Advise(fault.New("the whole drive", fault.Busy, "%s", scrub),
			"wait for the scrub with --timeout 0; or name a folder, whose copies are then read at once")
	}

	c.CatchUp(ctx)
	failed, err := flusher.FlushJournals(ctx)
	if err != nil {
		return false, err
	}

	var flushedSessions []uint64
	if path == "/" { // a smaller tree must not wait for other open files
		flushedSessions = flusher.FlushDelegated(ctx)
	}

	mount := flusher.Mounted
	if err := mount.CheckJournal(); err != nil { // its files may belong anywhere
		return false, err
	}

	mounts := UnflushedChangeProbes{
		Unflushed:   func(meta.Ino) bool { return false },
		Current:     func(i meta.Inode) bool { return c.isOurs(i) || slices.Contains(flushedSessions, i.DelegatedTo) },
		RecallBelow: func(ctx context.Context, top meta.Inode) error { return c.recallBelow(ctx, mount, top) },
	}
	if mount.FS != nil {
		before := mount.FS.AllUnflushed() // before the view is taken, which lacks the bytes of a later flush
		mounts.Unflushed = func(ino meta.Ino) bool { return before[ino] || mount.FS.Unflushed(ino) }
	}

	err = resolve(ctx, path, func(v *meta.StateView, i meta.Inode) error {
		ok, err = c.Durable(ctx, v, i, mounts)
		return err
	})

	if errors.Is(err, fault.CutOff) || errors.Is(err, fault.ReadOnly) { // the caller waits for the voters
		return false, nil
	}
	if ok && err == nil { // only now, because a peer that has returned meanwhile counts for the copies
		err = flusher.CheckAbsent(failed)
	}
	return ok && err == nil, err
}

// checkReports returns fault.Busy while a member has an unverified disk that its hints do not show yet. It asks the
// members whose disks may just have come back. For one that does not answer, the hints hold.
func (c Checker) checkReports(ctx context.Context, flusher *drive.ClusterFlusher) error {
	var peersToAsk []cluster.PeerID
	hints := c.Roster.AllHints()
	for _, p := range c.Roster.View().Peers {
		if h := hints[p.ID]; p.Seen != cluster.Dead && !h.Unverified && (h.DiskTrouble != "" || h.Surveying) {
			peersToAsk = append(peersToAsk, p.ID)
		}
	}
	return cmp.Or(flusher.ForEachPeer(ctx, peersToAsk, func(ctx context.Context, id cluster.PeerID) error {
		if condition, err := c.Upkeep.StoreCondition(ctx, id); err == nil && condition.Unverified {
			return fault.New("durable", fault.Busy, "%s has yet to report a returned disk", c.Roster.NameOf(id))
		}
		return nil
	})...)
}

func (c Checker) isOurs(i meta.Inode) bool { return i.DelegatedTo == c.Store.Session.ID.Load() }

// recallBelow asks other mounts to end their delegations of top and below it. With one recall for each question, a wait
// would walk the tree once for each delegation. It reads the newest state, since a recall brings new files to light and
// ends the delegations of neighbours.
func (c Checker) recallBelow(ctx context.Context, mount *drive.Mount, top meta.Inode) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	var silentSessions sync.Map // sessions that are not asked again; the delegations of a dead mount end with its lease
	slots := make(chan struct{}, drive.ConcurrentRecallsMax)

	walk := descent.Walker{List: func(dir meta.Ino, after meta.DirCursor, limit int) ([]meta.Dentry, error) {
		requests.Wait()
		v, err := c.Store.NewestFullView()
		if err != nil {
			return nil, err
		}
		defer v.Close()
		entries, _ := v.List(dir, after, limit) // it may be gone; the next question reports other errors
		return entries, nil
	}}

	_, err := walk.Run(meta.Dentry{Inode: top}, func(e meta.Dentry) (bool, error) {
		i := e.Inode
		if _, skip := silentSessions.Load(i.DelegatedTo); i.DelegatedTo != 0 && !c.isOurs(i) && !skip {
			slots <- struct{}{}
			requests.Go(func() {
				if mount.Recalls.Recall(ctx, i.DelegatedTo, i.Ino) != nil {
					silentSessions.Store(i.DelegatedTo, true)
				}
				clock.Sleep(ctx, recallPause)
				<-slots
			})
		}
		return ctx.Err() == nil, nil
	})
	return err
}
