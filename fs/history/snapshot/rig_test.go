package snapshot

import (
	"context"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/cluster"
)

// schedulerRig is a drive of one peer without mounts, with a scheduler whose clock the test sets.
type schedulerRig struct {
	*testing.T
	*Scheduler
	log            *metatest.Local
	now            time.Time
	free           int64 // free bytes of the peer, which has 1 GiB
	events         []string
	extents        int
	purger         *trash.Purger // it drops snapshots when space is short
	writeIsWaiting bool          // makes advance request an eviction, as a write to a full drive does
}

// noMounts is a cluster that has nothing to flush.
type noMounts struct{}

func (noMounts) Hold(_ context.Context, fn func() error) ([]string, error) { return nil, fn() }

func (noMounts) ForEachPeer(context.Context, []cluster.PeerID, func(context.Context, cluster.PeerID) error) []error {
	return nil
}

func newRig(t *testing.T) *schedulerRig {
	r := &schedulerRig{T: t, now: time.Date(2026, 1, 14, 10, 20, 0, 0, time.UTC), free: 1 << 30}
	now := func() time.Time { return r.now }
	var err error
	r.log, err = metatest.NewLocal(mem.New(), metatest.LocalOptions{Now: now})
	r.must(err)

	r.Scheduler = &Scheduler{
		Now:   now,
		Event: func(kind, _ string, _ ...any) { r.events = append(r.events, kind) },
		Members: func() cluster.View {
			m := cluster.Member{ID: r.log.Peers()[0], State: cluster.Alive, Capacity: 1 << 30}
			return cluster.View{Peers: []cluster.Peer{{Member: m, Seen: cluster.Alive, Stored: m.Capacity - r.free}}}
		},
		Taker: &Taker{
			Mounts:  noMounts{},
			Apply:   r.log.Apply,
			Members: r.log.Peers,
			View:    func() (*meta.StateView, error) { return meta.NewView(r.log.Machine().At(0)), nil },
			Stretch: func(d time.Duration) time.Duration { return d },
		},
	}

	never := func() bool { return false }
	r.purger = &trash.Purger{
		View:    r.Taker.View,
		Propose: r.log.Apply,
		Members: r.Members,
		Stuck:   never,
		Cramped: never,
		Size:    &trash.SizeEstimator{},
		Open:    func() map[meta.Ino]bool { return nil },
		Event:   r.Event,
		Now:     now,
		Changes: &trash.LateWriteCandidates{},
		Running: func() time.Duration { return time.Duration(r.now.UnixNano()) },
	}

	r.begin()
	return r
}

func (r *schedulerRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *schedulerRig) mustApply(op meta.Op) meta.Inode {
	r.Helper()
	res, err := r.log.Apply(r.Context(), op)
	r.must(err)
	return res.Inode
}

func (r *schedulerRig) create(dir meta.Ino, name string, t meta.InodeType) meta.Ino {
	r.Helper()
	return r.mustApply(meta.Create{Dir: dir, Name: name, Type: t, Mode: 0o755}).Ino
}

// write overwrites the first 4 MiB of a file.
func (r *schedulerRig) write(file meta.Ino) {
	r.Helper()
	r.extents++
	id := blockstore.ID{byte(r.extents), byte(r.extents >> 8)}
	e := extent.Extent{
		Span:     blockstore.Span{Extent: id, Count: 4 << 20 / blockstore.Size},
		Location: placement.ExtentLocation{Data: 1, Peers: r.log.Peers()},
	}
	r.mustApply(meta.Commit{Ino: file, Extents: []extent.Extent{e}, End: 4 << 20, Synced: true})
}

func (r *schedulerRig) setSchedule(dir meta.Ino, text string) {
	r.Helper()
	op, err := meta.ParseSchedule(text)
	r.must(err)
	op.Dir = dir
	op.Time = meta.Time(r.now.UnixNano())
	r.mustApply(op)
}

// advance lets time pass, and takes two steps after each interval.
func (r *schedulerRig) advance(d, every time.Duration) {
	r.Helper()
	for end := r.now.Add(d); r.now.Before(end); {
		r.now = r.now.Add(every)
		for range 2 {
			_, err := r.step(r.Context())
			r.must(err)
		}
		if r.writeIsWaiting {
			r.mustApply(meta.RequestTrashEviction{Time: meta.Time(r.now.UnixNano())})
		}
		_, err := r.purger.Step(r.Context())
		r.must(err)
	}
}

func (r *schedulerRig) snapshots() (all []meta.Snapshot) {
	r.Helper()
	r.must(r.Taker.withView(func(v *meta.StateView) (err error) { all, err = v.Snapshots(); return err }))
	return all
}

func (r *schedulerRig) snapshotNames() (names []string) {
	for _, s := range r.snapshots() {
		names = append(names, s.Name)
	}
	return names
}

func (r *schedulerRig) totals() Summary {
	r.Helper()
	summary, err := (&SizeCounter{View: r.Taker.View}).Totals(r.now)
	r.must(err)
	return summary
}
