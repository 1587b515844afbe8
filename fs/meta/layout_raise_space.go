package meta

import (
	"context"
	"errors"
	"maps"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// FollowingRedundancies returns the redundancies of those entries of dir that would follow a change of its own. They
// include earlier ones, if the last change has not reached all entries.
func (v *StateView) FollowingRedundancies(dir Inode) ([]placement.Redundancy, error) {
	progress, _, err := readRelayoutProgress(v.r, dir.Ino)
	return append(progress.oldRedundancies, dir.Layout.Redundancy()), err
}

// SpaceForRaise returns the space that further replicas need if the files and directories in following get a replicated
// goal. That includes the data which only snapshots hold and which follows them. A shared block counts once.
func (v *StateView) SpaceForRaise(
	ctx context.Context, goal placement.RedundancyGoal, following map[Ino]bool,
) ([]placement.RepairSpaceDemand, error) {
	checker, err := v.RedundancyChecker()
	if err != nil {
		return nil, err
	}
	shadows, err := v.shadowsFollowing(following)
	if err != nil {
		return nil, err
	}

	counter := raisedDataCounter{view: v, seen: SharedBlocks{}, byPlace: map[string]*raisedData{}}
	for _, ino := range append(slices.Sorted(maps.Keys(following)), shadows...) {
		if err := ctx.Err(); err != nil {
			return nil, fault.WrapKind("layout", fault.KindOfContext(ctx), err)
		}
		if err := counter.addFile(ino); err != nil {
			return nil, err
		}
	}

	var demands []placement.RepairSpaceDemand
	for _, key := range slices.Sorted(maps.Keys(counter.byPlace)) {
		if d := counter.byPlace[key].demand(checker, goal); d.Pieces > 0 && d.Growth > 0 && !d.Crowded {
			demands = append(demands, d)
		}
	}
	return demands, nil
}

// shadowsFollowing returns the shadows that get their redundancy from one of the given inodes.
func (v *StateView) shadowsFollowing(sources map[Ino]bool) (shadows []Ino, _ error) {
	membership, err := v.membershipExcluding(nil)
	if err != nil {
		return nil, err
	}

	err = scan(v.r, keyPrefix('Y'), nil, func(k, b []byte) (bool, error) {
		shadow, err := decodeShadow(k, b)
		if err != nil {
			return false, err
		}
		snapshot, err := membership.newestContaining(shadow.file, 0, shadow.number)
		if err != nil || snapshot == 0 { // it is about to be pruned
			return err == nil, err
		}

		noteSource := func(source *Inode) (placement.Layout, error) {
			if sources[source.Ino] {
				shadows = append(shadows, shadow.ino)
			}
			return source.Layout, nil
		}
		_, err = membership.shadowLayout(snapshot, shadow.file, placement.Layout{}, noteSource)
		return err == nil, err
	})
	return shadows, err
}

// raisedData is data with the same holders, or in stripes of the same shape.
type raisedData struct {
	bytes        int64
	holders      []cluster.PeerID // nil for stripes
	data, parity uint8
}

// demand returns the space that the data needs to reach the goal.
func (r *raisedData) demand(
	checker *placement.RedundancyChecker, goal placement.RedundancyGoal,
) placement.RepairSpaceDemand {
	demand := checker.RepairNeedOf(goal, r.holders, r.bytes)
	if r.parity > 0 && demand.Pieces > 0 { // all replicas are new, and the shards are freed
		demand.From = demand.To
		demand.Growth = 1 - float64(r.data+r.parity)/float64(r.data)/float64(demand.Pieces)
	}
	return demand
}

// raisedDataCounter adds up the stored data of files.
type raisedDataCounter struct {
	view    *StateView
	seen    SharedBlocks
	byPlace map[string]*raisedData
}

// addFile counts the data of ino, if that is a file.
func (c *raisedDataCounter) addFile(ino Ino) error {
	file, found, err := getInode(c.view.r, ino)
	if err != nil || !found || file.Type != File {
		return err
	}
	truncations, err := loadTruncations(c.view.r, &file)
	if err != nil {
		return err
	}

	scanErr := scanRecords(c.view.r, &file, 0, func(rec extentRecord) bool {
		if rec.Inline == "" && !truncations.isDoomed(rec) && !rec.isFarOnly() && !rec.goal.Version {
			err = c.addRecord(rec)
		}
		return err == nil
	})
	return errors.Join(err, scanErr)
}

func (c *raisedDataCounter) addRecord(rec extentRecord) (err error) {
	place := raisedData{holders: rec.Location.Peers}
	blocks := rec.Span.Count
	switch id := rec.Span.Extent; {
	case rec.striped():
		if refs, err := c.view.refCount(rec); err != nil || refs != 1 { // shared blocks stay in their stripe
			return err
		}
		place = raisedData{data: rec.Location.Data, parity: rec.Location.Parity}
	case rec.shared:
		before := c.seen[id].Len()
		c.seen[id] = c.seen[id].Add(rec.blockRun())
		blocks = c.seen[id].Len() - before
		if place.holders, err = c.sharedHolders(rec); err != nil {
			return err
		}
	}

	key := string(append(encodePeers(place.holders), place.data, place.parity))
	if c.byPlace[key] == nil {
		c.byPlace[key] = &place
	}
	c.byPlace[key].bytes += int64(blocks) * blockstore.Size
	return nil
}

// sharedHolders returns the peers that have the blocks of a shared record, for this file or for another one.
func (c *raisedDataCounter) sharedHolders(rec extentRecord) (holders []cluster.PeerID, err error) {
	prefix := refCountsPrefix(rec.Span.Extent)
	err = scan(c.view.r, prefix, nil, func(k, b []byte) (bool, error) {
		counts, err := decodeRefCounts(b)
		if counts.blocks().Covers(rec.blockRun()) {
			holders = append(holders, cluster.PeerID(k[len(prefix):]))
		}
		return err == nil, err
	})
	return holders, err
}
