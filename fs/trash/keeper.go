package trash

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/clock"
	"dfs/fs/meta"
)

const (
	stepMax = 1 << 14 // entries that one step drops
	// entryBytes is what an entry counts for the limit besides its blocks, because every peer stores its metadata.
	entryBytes = 512
	// crampedBytes is how much one step drops while a disk with the metadata is nearly full.
	crampedBytes = 8 << 20
	expireEvery  = 2 * time.Second
	uptimeEvery  = 10 * time.Minute // how often the uptime is logged
	wantedFor    = 10 * time.Second // a WantRoom counts for this time

	reportedAfter = 2 * time.Second // the peers have reported the room of a reaped file after this time
	orphansMax    = 8 * stepMax     // that one step reads
)

// Keeper drops the entries whose time has come. It runs on the leader.
type Keeper struct {
	View    func() (*meta.Image, error)
	Propose Propose
	Members func() cluster.View
	Stuck   func() bool // repair cannot make missing copies
	Cramped func() bool // the disks of the metadata are so full that new names are refused
	Event   func(kind, text string, pairs ...any)
	Now     func() time.Time
	Running func() time.Duration // a clock that cannot be set
	Changes *Changes             // must be subscribed to the state

	memory
}

// memory is what a Keeper knows in one term.
type memory struct {
	running time.Duration // at the last step
	uptime  time.Duration // meta.Trash.Uptime, with the part that is not logged yet

	limit    int64     // the last known Limit; 0: none
	excess   int64     // bytes over the limit that the oldest entries must still make up for
	searched time.Time // for intruders
	suspects suspects
	expired  time.Time
	wantedAt meta.Time // of the last WantRoom
	wanted   time.Time // when that was first seen

	freeing int64     // bytes that have left the trash, and that the peers do not report as room yet
	reaped  time.Time // when fewer than these were first seen as orphans
}

// Begin forgets earlier terms.
func (k *Keeper) Begin() { k.memory = memory{running: k.Running()} }

// Step drops the entries that are due, and reports whether it has dropped any.
func (k *Keeper) Step(ctx context.Context) (dropped bool, err error) {
	now := k.Now()
	v, err := k.View()
	if err != nil {
		return false, err
	}
	t, err := v.Trash()
	if err != nil {
		v.Close()
		return false, err
	}
	k.countUptime(t)
	due, cause, err := k.due(ctx, v, t, now)
	v.Close()
	if err == nil && k.uptime-t.Uptime >= uptimeEvery {
		_, err = k.Propose(ctx, meta.DropTrash{Cause: meta.Expired, Uptime: k.uptime})
	}
	if err != nil || len(due) == 0 {
		return false, err
	}
	return true, k.Propose.Drop(ctx, due, cause, meta.Time(now.UnixNano()))
}

// countUptime adds the time since the last step. An empty trash needs no uptime, and so causes no log entries.
func (k *Keeper) countUptime(t meta.Trash) {
	running := k.Running()
	k.uptime = max(k.uptime, t.Uptime) + running - k.running
	k.running = running
	if t.Entries == 0 {
		k.uptime = t.Uptime
	}
}

func (k *Keeper) due(
	ctx context.Context, v *meta.Image, t meta.Trash, now time.Time,
) ([]meta.Trashed, meta.DropCause, error) {
	if t.Entries == 0 {
		return nil, 0, nil
	}
	if now.Sub(k.expired).Abs() >= expireEvery {
		if list, err := expired(v, now, k.uptime); err != nil || len(list) > 0 {
			return list, meta.Expired, err
		}
		k.expired = now
	}
	root, err := v.Stat(meta.Root)
	if err != nil {
		return nil, 0, err
	}
	members := k.Members()
	if limit, known := Limit(members, root.Layout); known {
		k.limit = limit
	}
	if list, err := k.overLimit(ctx, v, t, now); err != nil || len(list) > 0 {
		return list, meta.OverLimit, err
	}
	list, err := k.giveWay(ctx, v, t, k.short(members, root.Layout, t, now), now)
	return list, meta.GaveWay, err
}

// expired returns entries whose time is over both by the wall clocks and by the uptime. It skips those that a clock has
// put into the future.
func expired(v *meta.Image, now time.Time, uptime time.Duration) (due []meta.Trashed, err error) {
	keeps, err := v.TrashKeeps()
	for _, keep := range keeps {
		after, going := meta.TrashKey{Keep: keep}, true
		for n := 1; going && err == nil; n = page { // usually the first entry decides
			var list []meta.Trashed
			list, err = v.TrashAfter(after, n)
			going = len(list) == n
			for _, e := range list {
				after = e.Key
				if uptime-e.Uptime < keep.Duration() {
					going = false
					break
				}
				if e.Expires() <= meta.Time(now.UnixNano()) {
					due = append(due, e)
				} else if !clock.Ahead(time.Unix(0, int64(e.Time)), now) {
					going = false
					break
				}
			}
			if len(due) >= stepMax {
				return due, err
			}
		}
	}
	return due, err
}

// oldest returns the oldest entries that free so many bytes, but at most stepMax, and the bytes that they free. The
// blocks of a file count with its last entry.
func oldest(ctx context.Context, v *meta.Image, bytes int64) (due []meta.Trashed, freed int64, err error) {
	seen := map[meta.Ino]uint32{}
	err = oldestFirst(ctx, v, 0, func(e meta.Trashed) (bool, error) {
		st, err := v.Stat(e.Ino)
		if err != nil {
			return false, err
		}
		due = append(due, e)
		freed += entryBytes
		seen[e.Ino]++
		if st.InTrash() && seen[e.Ino] == st.TrashEntries() {
			freed += bytesOf(st)
		}
		return freed < bytes && len(due) < stepMax, nil
	})
	return due, freed, err
}

func bytesOf(st meta.Inode) int64 { return int64(st.Blocks) * blockstore.Size }

// short returns how many bytes should go because space is short.
func (k *Keeper) short(members cluster.View, root placement.Layout, t meta.Trash, now time.Time) (bytes int64) {
	if t.WantedAt != k.wantedAt {
		// A new leader cannot tell a recent op from an old one, except by the proposer's clock.
		if !k.wanted.IsZero() || now.Sub(time.Unix(0, int64(t.WantedAt))).Abs() < clock.SkewMax {
			k.wanted = now
		}
		k.wantedAt = t.WantedAt
	}
	if now.Sub(k.wanted) < wantedFor {
		bytes = 2 * Shortage(members, t.Wanted)
	}
	if k.Cramped() {
		bytes = max(bytes, crampedBytes)
	}
	bytes = max(bytes, Shortage(members, root))
	// Repair leaves more room free than programs do. But while a member is away, room may not be its problem.
	away := slices.ContainsFunc(members.Peers, func(p cluster.Peer) bool { return p.Counts() && !p.Available() })
	if repair := Shortage(placement.KeepFree(members), root); repair > bytes && !away && k.Stuck() {
		bytes = repair
	}
	return bytes
}

// giveWay returns the oldest entries with so many bytes, less those that have left the trash and are not free yet.
func (k *Keeper) giveWay(
	ctx context.Context, v *meta.Image, t meta.Trash, bytes int64, now time.Time,
) ([]meta.Trashed, error) {
	if bytes == 0 {
		k.freeing = 0
		return nil, nil
	}
	waiting, err := Unreaped(v, max(2*bytes, k.freeing), false)
	if err != nil {
		return nil, err
	}
	if waiting < k.freeing && k.reaped.IsZero() {
		k.reaped = now
	}
	if waiting >= k.freeing || now.Sub(k.reaped) >= reportedAfter {
		k.freeing, k.reaped = waiting, time.Time{}
	}
	if bytes <= k.freeing {
		return nil, nil
	}
	due, freed, err := oldest(ctx, v, bytes-k.freeing)
	k.freeing += freed
	k.reaped = time.Time{}
	if now.Sub(time.Unix(0, int64(t.GaveWayAt))).Abs() > time.Hour {
		k.Event("trash", "space is short, so the oldest entries of the trash go early")
	}
	return due, err
}
