package repair

import (
	"context"
	"errors"
	"slices"
	"sync"

	"dfs/blockstore"
	"dfs/blockstore/runs"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/fs/meta"
)

const (
	// Most extents that wait for a check. If there are more, all extents that this peer should hold are checked.
	claimsMax = 1 << 16
	claimStep = 1 << 14 // of those, extents checked in one Look
)

// Claims checks the extents that log entries place on this peer. A writer first puts an extent and commits it later. If
// this peer loses power in between, it comes back without the bytes, and its Verifier may run before the commit
// arrives. So Claims checks each extent that an entry places on this peer, before the peer reports that it has synced
// all commits up to that entry.
//
// A check costs a microsecond per extent, because the store's index is mostly in memory, and nobody waits for it.
type Claims struct {
	Self    cluster.PeerID
	View    func() (*meta.Image, error)
	Live    func(context.Context, blockstore.ID) (runs.Set, error) // returns the blocks that the store has of an extent
	Propose func(context.Context, meta.Op) (meta.Result, error)
	Damaged func(meta.MapEntry) // called for an extent that is missing here and has no other replica

	walking bool       // all extents that this peer should hold are being checked
	at      meta.Place // position of that walk; only Look uses these two fields

	mu   sync.Mutex
	news []meta.MapEntry // extents that are not checked yet
	many bool            // news overflowed, or entries were skipped: all extents must be checked
}

// Applied takes the changes of an entry after its state can be read. It returns quickly.
func (c *Claims) Applied(ch *meta.Change) {
	for _, k := range ch.Added {
		if slices.Contains(k.Extent.Holders(), c.Self) {
			c.add(k)
		}
	}
}

func (c *Claims) add(list ...meta.MapEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.news = append(c.news, list...); len(c.news) > claimsMax {
		c.news, c.many = nil, true
	}
}

// Reset reports that entries were skipped, so that their extents are unknown.
func (c *Claims) Reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.news, c.many = nil, true
}

// Look checks the waiting extents. It removes this peer from the locations of extents that are missing here, so that
// they are copied again. It returns their number. done says that all extents applied before the call have been checked.
// Two calls must not overlap.
func (c *Claims) Look(ctx context.Context) (lost int, done bool, err error) {
	c.mu.Lock()
	list := c.news
	c.news = nil
	if c.many {
		c.many, c.walking, c.at = false, true, meta.Place{}
	}
	c.mu.Unlock()
	if len(list) == 0 && !c.walking {
		return 0, true, nil
	}
	v, err := c.View() // at least as new as the entries of the news
	if err != nil {
		c.add(list...)
		return 0, false, err
	}
	defer v.Close()
	if c.walking {
		more, next, last, err := v.Replicas(c.Self, c.at, claimStep)
		if err != nil {
			c.add(list...)
			return 0, false, err
		}
		list, c.at, c.walking = append(list, more...), next, !last
	}
	for i, k := range list {
		n, err := c.look(ctx, v, k)
		if err != nil {
			c.add(list[i:]...)
			return lost, false, err
		}
		if lost += n; n > 0 {
			c.add(k) // check it again: the map may have changed before the op, and may still name this peer
		}
	}
	return lost, lost == 0 && !c.walking, nil
}

// look removes this peer from the locations of the pieces of k that are still in v and missing here. It returns their
// number.
func (c *Claims) look(ctx context.Context, v *meta.Image, k meta.MapEntry) (lost int, err error) {
	id := k.Extent.Span.Extent
	live, err := c.Live(ctx, id)
	if err != nil || len(blocksOf(k.Extent).Minus(live)) == 0 {
		return 0, err
	}
	pieces, err := v.Pieces(id, k.Ino, k.Extent.Off, k.Extent.Span.Bytes())
	if err != nil {
		return 0, err
	}
	for _, p := range pieces {
		switch peers := p.Extent.Holders(); {
		case !slices.Contains(peers, c.Self) || len(blocksOf(p.Extent).Minus(live)) == 0:
		case len(peers) == 1:
			c.Damaged(p)
		default:
			if err := withdraw(ctx, c.Propose, c.Self, p); err != nil && !errors.Is(err, fault.Conflict) {
				return lost, err
			}
			lost++
		}
	}
	return lost, nil
}
