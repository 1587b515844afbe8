package pool

import (
	"context"
	"slices"
	"time"

	"dfs/blockstore"
	"dfs/net/clock"
	"dfs/net/cluster"
)

const (
	pendingDeletesMax = 1 << 16 // spans that wait for deletion; beyond it the oldest is dropped and left to the sweep
	deleteTries       = 5
	deleteBatchSize   = 1024 // spans in one request

	discardInterval = time.Minute // discarded spans are collected for this time, and then checked together

	latePutMax = 5 * time.Minute // the bytes of a bypassed put may still arrive for this long

	recheckFirst = time.Minute // wait before an orphan whose extent is in use is checked again; doubles
	recheckMax   = time.Hour
)

// OrphanReplica is a replica that may be left over at a peer. For example, a put timed out, so the extent's location
// does not list the peer, but the peer may have stored the bytes anyway.
type OrphanReplica struct {
	Span blockstore.Span
	Note blockstore.ExtentOwner // the owner that it was written with
}

// pendingDelete is an orphaned replica that is to be deleted.
type pendingDelete struct {
	OrphanReplica
	peer         cluster.PeerID
	dueAt        time.Time
	tries        int
	recheckAfter time.Duration // the last wait because a file used the extent
}

// Run deletes extents that failed writes may have left in the stores. It first waits until no late put can still
// arrive. It keeps an extent that a file uses, because repair may be putting a replica on the same peer (see
// DESIGN.md). It tries each deletion a few times; the sweep finds the rest. It returns when ctx has ended.
func (p *Pool) Run(ctx context.Context) error {
	for range clock.Ticks(ctx, time.Second) {
		p.deleteDue(ctx)
		p.pruneTrackers()
	}
	return nil
}

// DeleteLater makes Run delete a span at its peers. The caller wrote the span and did not commit it, or knows that it
// is orphaned.
func (p *Pool) DeleteLater(s blockstore.Span, peers ...cluster.PeerID) {
	for _, peer := range peers {
		p.queueOrphan(peer, s, blockstore.ExtentOwner{})
	}
}

// Discard makes Run delete a span that was written with an owner but was not, and never will be, committed. Run first
// checks that no map names it.
func (p *Pool) Discard(s blockstore.Span, owner blockstore.ExtentOwner, peers []cluster.PeerID) {
	due := p.opts.Now().Add(p.opts.ForgetAfter).Truncate(discardInterval).Add(discardInterval)
	for _, peer := range peers {
		p.queueDelete(pendingDelete{OrphanReplica: OrphanReplica{s, owner}, peer: peer, dueAt: due})
	}
}

func (p *Pool) queueOrphan(peer cluster.PeerID, s blockstore.Span, owner blockstore.ExtentOwner) {
	p.queueDelete(pendingDelete{
		OrphanReplica: OrphanReplica{s, owner},
		peer:          peer,
		dueAt:         p.opts.Now().Add(p.opts.ForgetAfter),
	})
}

func (p *Pool) queueDelete(orphan pendingDelete) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.pendingDeletes) >= pendingDeletesMax {
		p.pendingDeletes = p.pendingDeletes[1:]
	}
	p.pendingDeletes = append(p.pendingDeletes, orphan)
}

// deleteDue deletes the orphans that are due. A failed deletion is due again after twice the time.
func (p *Pool) deleteDue(ctx context.Context) {
	now := p.opts.Now()
	dueByPeer := map[cluster.PeerID][]pendingDelete{}
	p.mu.Lock()
	var notYetDue []pendingDelete
	for _, orphan := range p.pendingDeletes {
		if orphan.dueAt.After(now) {
			notYetDue = append(notYetDue, orphan)
		} else {
			dueByPeer[orphan.peer] = append(dueByPeer[orphan.peer], orphan)
		}
	}
	p.pendingDeletes = notYetDue
	p.mu.Unlock()

	for peer, orphans := range dueByPeer {
		p.deleteOnPeer(ctx, peer, orphans, now)
	}
}

func (p *Pool) deleteOnPeer(ctx context.Context, peer cluster.PeerID, due []pendingDelete, now time.Time) {
	for batch := range slices.Chunk(due, deleteBatchSize) {
		unreferenced, err := p.filterUnreferenced(ctx, batch, now)
		spans := make([]blockstore.Span, len(unreferenced))
		for i, orphan := range unreferenced {
			spans[i] = orphan.Span
		}
		if err == nil && len(unreferenced) > 0 {
			err = p.Delete(ctx, peer, spans...)
		}
		if err == nil {
			continue
		}

		for _, orphan := range unreferenced {
			orphan.tries++
			if orphan.tries < deleteTries {
				orphan.dueAt = now.Add(p.opts.ForgetAfter << orphan.tries)
				p.queueDelete(orphan)
			}
		}
	}
}

// filterUnreferenced returns the orphans whose extents are in no file's map. It queues the others for a later check.
// With an error it returns all of them.
func (p *Pool) filterUnreferenced(
	ctx context.Context, batch []pendingDelete, now time.Time,
) (unreferenced []pendingDelete, err error) {
	var toCheck []OrphanReplica
	for _, orphan := range batch {
		if orphan.Note.Ino != 0 { // without an owner the caller has checked already
			toCheck = append(toCheck, orphan.OrphanReplica)
		}
	}

	var referenced []bool
	if len(toCheck) > 0 && p.opts.Named != nil {
		if referenced, err = p.opts.Named(ctx, toCheck); err != nil {
			return batch, err
		}
	}

	for _, orphan := range batch {
		if orphan.Note.Ino == 0 || len(referenced) == 0 {
			unreferenced = append(unreferenced, orphan)
			continue
		}

		// referenced has one entry for each orphan with an owner, in the order of batch.
		isReferenced := referenced[0]
		referenced = referenced[1:]
		if !isReferenced {
			unreferenced = append(unreferenced, orphan)
			continue
		}
		orphan.recheckAfter = min(max(2*orphan.recheckAfter, recheckFirst), recheckMax)
		orphan.dueAt = now.Add(orphan.recheckAfter)
		p.queueDelete(orphan)
	}
	return unreferenced, nil
}
