// Package snapshot takes the snapshots of a running drive, on request and by schedules, and compares them. fs/meta
// stores them.
package snapshot

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// NameFormat is the layout of default names, which are UTC times. Windows allows no colons in names.
const NameFormat = "2006-01-02T15-04-05Z"

const (
	stableTimeout      = 3 * time.Second // how long Take waits for the log to settle commits that a peer has not synced
	stablePollInterval = 20 * time.Millisecond
	nameTries          = 3 // seconds that are tried for a default name
)

// MountFlusher reaches all peers. drive.ClusterFlusher implements it.
type MountFlusher interface {
	Hold(ctx context.Context, fn func() error) (missed []string, err error)
	ForEachPeer(ctx context.Context, peers []cluster.PeerID, fn func(context.Context, cluster.PeerID) error) []error
}

// Taker takes snapshots.
type Taker struct {
	Mounts  MountFlusher
	View    func() (*meta.StateView, error)
	Apply   func(context.Context, meta.Op) (meta.Result, error)
	Members func() []cluster.PeerID
	Sync    func(context.Context, []cluster.PeerID) error // syncs the block stores of peers
	Stretch func(time.Duration) time.Duration             // lengthens a time limit on slow machines and links
}

// ID returns the short name that tells a snapshot from all others of the drive.
func ID(s meta.Snapshot) string { return "@" + strconv.FormatUint(s.Number, 10) }

// TakeResult is a new snapshot.
type TakeResult struct {
	meta.Snapshot
	Missed []string // peers whose newest changes it may lack
	Stable bool     // its bytes survive a power cut
}

// Take flushes all mounts, syncs their bytes, and takes the snapshot that decide describes. decide gets the state after
// the flush. An empty name stands for the present time.
func (t *Taker) Take(
	ctx context.Context, decide func(*meta.StateView) (meta.TakeSnapshot, error),
) (TakeResult, error) {
	return t.take(ctx, time.Now, decide)
}

func (t *Taker) take(
	ctx context.Context, wallClock func() time.Time, decide func(*meta.StateView) (meta.TakeSnapshot, error),
) (s TakeResult, err error) {
	var index uint64
	for try := 1; ; try++ {
		var op meta.TakeSnapshot
		unnamed := false
		s.Missed, err = t.Mounts.Hold(ctx, func() error {
			syncCtx, cancel := context.WithTimeout(ctx, t.Stretch(stableTimeout))
			defer cancel()
			t.syncPeers(syncCtx) // a snapshot cannot be shortened like a file, so a power cut must not take its bytes
			if err := t.withView(func(v *meta.StateView) (err error) {
				op, err = decide(v)
				return err
			}); err != nil {
				return err
			}

			now := wallClock()
			op.Time = meta.Time(now.UnixNano())
			unnamed = op.Name == ""
			if unnamed {
				op.Name = now.UTC().Format(NameFormat)
				op.Replace = false
			}

			r, err := t.Apply(ctx, op)
			index = r.Index
			return err
		})

		// Default names have a resolution of one second, so the next second gives a free one.
		if unnamed && errors.Is(err, fault.Exist) && try < nameTries {
			clock.Sleep(ctx, time.Second-time.Duration(op.Time)%time.Second)
			continue
		}

		if err == nil {
			s.Snapshot, err = t.findSnapshot(op)
		}
		if err != nil {
			return s, err
		}
		s.Stable = t.awaitDurable(ctx, index)
		return s, nil
	}
}

// Drop deletes a snapshot, but not one that has replaced it. Its space is freed in the background.
func (t *Taker) Drop(ctx context.Context, s meta.Snapshot) error {
	_, err := t.Apply(ctx, meta.DropSnapshot{Dir: s.Dir, Name: s.Name, Number: s.Number})
	return err
}

func (t *Taker) withView(fn func(*meta.StateView) error) error {
	v, err := t.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return fn(v)
}

// findSnapshot returns the snapshot that op has taken, or one that has replaced it since.
func (t *Taker) findSnapshot(op meta.TakeSnapshot) (s meta.Snapshot, err error) {
	err = t.withView(func(v *meta.StateView) error {
		all, err := v.Snapshots()
		i := slices.IndexFunc(all, func(s meta.Snapshot) bool { return s.Dir == op.Dir && s.Name == op.Name })
		if err == nil && i < 0 {
			return fault.New("snapshot", fault.Conflict, "%q was deleted at once", op.Name)
		} else if err == nil {
			s = all[i]
		}
		return err
	})
	return s, err
}

// syncPeers reports whether all members have synced their block stores.
func (t *Taker) syncPeers(ctx context.Context) bool {
	return errors.Join(t.Mounts.ForEachPeer(ctx, t.Members(), func(ctx context.Context, p cluster.PeerID) error {
		return t.Sync(ctx, []cluster.PeerID{p})
	})...) == nil
}

// awaitDurable reports whether the bytes of all commits up to an index are on disk. The peers would sync them within a
// second by themselves, but a request is faster.
func (t *Taker) awaitDurable(ctx context.Context, index uint64) bool {
	isStable := func() (stable bool) {
		err := t.withView(func(v *meta.StateView) error {
			lowest, found, err := v.UnsyncedCommits()
			stable = !found || lowest > index
			return err
		})
		return stable && err == nil
	}

	if isStable() || t.syncPeers(ctx) {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, t.Stretch(stableTimeout))
	defer cancel()
	for !isStable() {
		if !clock.Sleep(ctx, stablePollInterval) {
			return false
		}
	}
	return true
}
