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
	forgetMax   = 1 << 16 // spans that wait for deletion; beyond it the oldest is dropped and left to the sweep
	forgetTries = 5
	forgetBatch = 1024 // spans in one request

	discardEvery = time.Minute // discarded spans are collected for this time, and then checked together

	lateMax = 5 * time.Minute // the bytes of a bypassed put may still arrive for so long

	recheckFirst = time.Minute // wait before a stray whose extent is in use is checked again; doubles
	recheckMax   = time.Hour
)

// OrphanReplica is a replica that may be left over at a peer. For example, a put timed out, so the extent's location
// does not list the peer, but the peer may have stored the bytes anyway.
type OrphanReplica struct {
	Span blockstore.Span
	Note blockstore.ExtentOwner // the note that it was written with
}

// pendingDelete is a stray that is to be deleted.
type pendingDelete struct {
	OrphanReplica
	peer         cluster.PeerID
	due          time.Time
	tries        int
	recheckAfter time.Duration // the last wait because a file used the extent
}

// Run deletes extents that failed writes may have left in the stores. It first waits until no late put can still
// arrive. It keeps an extent that a file uses, because repair may be putting a replica on the same peer (see
// DESIGN.md). It tries each deletion a few times; the sweep finds the rest. It returns when ctx has ended.
func (p *Pool) Run(ctx context.Context) error {
	for range clock.Ticks(ctx, time.Second) {
		p.deleteDue(ctx)
		p.pruneGauges()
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

// Discard makes Run delete a span that was written with a note but was not, and never will be, committed. Run first
// checks that no map names it.
func (p *Pool) Discard(s blockstore.Span, n blockstore.ExtentOwner, peers []cluster.PeerID) {
	due := p.o.Now().Add(p.o.ForgetAfter).Truncate(discardEvery).Add(discardEvery)
	for _, peer := range peers {
		p.queueDelete(pendingDelete{OrphanReplica: OrphanReplica{s, n}, peer: peer, due: due})
	}
}

func (p *Pool) queueOrphan(peer cluster.PeerID, s blockstore.Span, n blockstore.ExtentOwner) {
	p.queueDelete(pendingDelete{OrphanReplica: OrphanReplica{s, n}, peer: peer, due: p.o.Now().Add(p.o.ForgetAfter)})
}

func (p *Pool) queueDelete(f pendingDelete) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.forget) >= forgetMax {
		p.forget = p.forget[1:]
	}
	p.forget = append(p.forget, f)
}

// deleteDue deletes the strays that are due. A failed deletion is due again after twice the time.
func (p *Pool) deleteDue(ctx context.Context) {
	now := p.o.Now()
	due := map[cluster.PeerID][]pendingDelete{}
	p.mu.Lock()
	var later []pendingDelete
	for _, f := range p.forget {
		if f.due.After(now) {
			later = append(later, f)
		} else {
			due[f.peer] = append(due[f.peer], f)
		}
	}
	p.forget = later
	p.mu.Unlock()

	for peer, all := range due {
		p.deleteOnPeer(ctx, peer, all, now)
	}
}

func (p *Pool) deleteOnPeer(ctx context.Context, peer cluster.PeerID, all []pendingDelete, now time.Time) {
	for fs := range slices.Chunk(all, forgetBatch) {
		free, err := p.filterUnreferenced(ctx, fs, now)
		spans := make([]blockstore.Span, len(free))
		for i, f := range free {
			spans[i] = f.Span
		}
		if err == nil && len(free) > 0 {
			err = p.Delete(ctx, peer, spans...)
		}
		if err == nil {
			continue
		}

		for _, f := range free {
			f.tries++
			if f.tries < forgetTries {
				f.due = now.Add(p.o.ForgetAfter << f.tries)
				p.queueDelete(f)
			}
		}
	}
}

// filterUnreferenced returns the strays whose extents are in no file's map. It queues the other strays for a later
// check. With an error it returns all strays.
func (p *Pool) filterUnreferenced(
	ctx context.Context, fs []pendingDelete, now time.Time,
) (free []pendingDelete, err error) {
	var asked []OrphanReplica
	for _, f := range fs {
		if f.Note.Ino != 0 { // without a note the caller has checked already
			asked = append(asked, f.OrphanReplica)
		}
	}

	var named []bool
	if len(asked) > 0 && p.o.Named != nil {
		if named, err = p.o.Named(ctx, asked); err != nil {
			return fs, err
		}
	}

	for _, f := range fs {
		if f.Note.Ino == 0 || len(named) == 0 {
			free = append(free, f)
			continue
		}
		is := named[0]
		named = named[1:]
		if !is {
			free = append(free, f)
			continue
		}
		f.recheckAfter = min(max(2*f.recheckAfter, recheckFirst), recheckMax)
		f.due = now.Add(f.recheckAfter)
		p.queueDelete(f)
	}
	return free, nil
}
