package upkeep

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disks"
	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/level"
	"dfs/cluster/stage"
	"dfs/fs/meta"
	"dfs/fs/repair"
)

// DisksChanged is the store's OnChange: a disk was lost or has come back, so the store is surveyed again.
func (u *Upkeep) DisksChanged() {
	u.Claims.Survey()
	u.changed.Store(true)
	u.changes.Add(1)
}

// Sound is the store's Sound: all peers with copies are there, and no copy is missing or in doubt.
func (u *Upkeep) Sound() bool {
	if !u.Started.Load() || u.Claims.Surveying() || u.Healer.Health().Waiting > 0 {
		return false
	}
	hints := u.Roster.AllHints()
	return !slices.ContainsFunc(u.Roster.View().Peers, func(p cluster.Peer) bool {
		h := hints[p.ID]
		return p.Counts() && (p.Seen != cluster.Alive || h.Bad > 0 || h.Surveying || h.DiskTrouble != "")
	}) && u.Store.Safety().Below.Extents == 0
}

// reclaimEvery is the time between two looks for data that no present peer is known to have.
const reclaimEvery = 5 * time.Second

// reclaim runs the Reclaimer on a peer with further disks, whenever the unreadable data or the disks have changed.
func (u *Upkeep) reclaim(ctx context.Context) error {
	type situation struct {
		unreadable meta.Amount
		changes    uint64
	}
	var last situation // of the last complete pass
	r := repair.Reclaimer{Self: u.ID.ID(), View: u.Store.NewestImage, Store: u.Blocks, Propose: u.Store.Apply}
	for range clock.Ticks(ctx, reclaimEvery) {
		if !u.Started.Load() || len(u.Blocks.Disks()) == 1 {
			continue
		}
		members, now := u.Roster.View(), situation{changes: u.changes.Load()}
		v, err := u.Store.NewestImage()
		if err != nil {
			continue // the state is being fetched
		}
		if there := repair.NotDead(members); len(there) < len(members.Peers) || u.Store.Safety().Below.Extents > 0 {
			now.unreadable, err = v.Unreadable(there)
		}
		if v.Close(); err != nil || now == last {
			continue
		}
		var reclaimed, later int
		if now.unreadable.Blocks > 0 {
			reclaimed, later, err = r.Pass(ctx, members)
		}
		if reclaimed > 0 || err != nil && ctx.Err() == nil {
			u.Log.Warn("a returned disk may have the last copies of some data", "used again", reclaimed, "err", err)
		}
		if err == nil && later == 0 {
			last = now
		}
	}
	return nil
}

// AddDisks applies the disks in the settings of this start, once the cluster's level permits them. It returns then, or
// at once if wait is false.
func (u *Upkeep) AddDisks(ctx context.Context, settings []disks.Setting, wait bool) {
	for len(settings) > 0 && u.Store.Machine.Level() < level.Safety {
		if !wait {
			u.Log.Warn("the disks of --disk are not used until all peers are updated")
			return
		}
		if !clock.Sleep(ctx, stage.CheckEvery) {
			return
		}
	}
	u.disksAdded.Do(func() {
		if err := u.Blocks.Apply(settings); err != nil {
			u.Log.Error("a disk of --disk is not used", "err", err, "next", fault.NextStep(err))
			u.Events.Add("disk", "a disk of --disk is not used: "+fault.Plain(err).Error())
		}
	})
}

// RemoveDisk begins to remove a disk. Unless force is set, it refuses to give up a missing or failed disk that may have
// the only copy of something.
func (u *Upkeep) RemoveDisk(ctx context.Context, d disks.Info, force bool) error {
	if !force && !d.First && (d.State == disks.Missing || d.State == disks.Failed) {
		for (u.Claims.Walking() || u.Healer.Pending() > 0) && u.Healer.Health().Damaged == 0 {
			if !clock.Sleep(ctx, stage.CheckEvery) {
				return fault.New("disk remove", fault.EndOf(ctx), "this peer is still checking its copies")
			}
		}
		if u.Healer.Health().Waiting > 0 {
			return fault.Advise(fault.New("disk remove", fault.Refused,
				"%s, and may have the only copy of some data", disks.Describe(d.Path, d.State)),
				"dfsctl fsck lists the files; bring the disk back, or give them up with --force-lost")
		}
	}
	return u.Blocks.Remove(d.ID, force)
}

// troubleMax is the length of a report's text that gossip carries.
const troubleMax = 100

// DiskTrouble names the disks that are out of use, or returns "". A peer with a single disk reports that as the stop of
// its block store.
func (u *Upkeep) DiskTrouble() string {
	if u.Blocks.Whole() {
		return ""
	}
	out := slices.DeleteFunc(u.Blocks.Disks(), func(d disks.Info) bool {
		return d.State != disks.Missing && d.State != disks.Failed
	})
	if len(out) == 0 {
		return ""
	}
	more := ""
	if len(out) > 1 {
		more = fmt.Sprintf(" (and %d more)", len(out)-1)
	}
	path := []rune(out[0].Path)
	text := disks.Describe(string(path), out[0].State) + more
	for len(text) > troubleMax {
		path = path[1:]
		text = disks.Describe("..."+string(path), out[0].State) + more
	}
	return text
}

// rescuing is the store as the healer uses it. The healer gets the extents that no other peer has, and a failed disk
// may still return them.
type rescuing struct {
	*disks.Store
	u *Upkeep
}

// Examine implements blockstore.Mender.
func (r rescuing) Examine(ctx context.Context, id blockstore.ID) (blockstore.Condition, error) {
	if err := r.Rescue(ctx, id); err != nil && ctx.Err() == nil {
		r.u.Log.Debug("cannot copy an extent from a failed disk", "extent", id, "err", err)
	}
	return r.Store.Examine(ctx, id)
}
