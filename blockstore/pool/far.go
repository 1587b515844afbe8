package pool

import (
	"context"
	"encoding/binary"
	"time"

	"dfs/blockstore"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/progress"
)

// slicesPerSecond is the number of reads into which a far peer divides its rate.
const slicesPerSecond = 8

// readCopy reads the extent of an order. A far peer reads its own copy in slices, at its rate. A whole extent would
// fill its line for seconds, and delay the log, the pings, and everybody else who uses that line.
func (p *Pool) readCopy(ctx context.Context, o Order, to cluster.PeerID, dst []byte) error {
	v := p.o.View()
	if to != p.o.Self || !v.Far(to) {
		return p.ReadStored(ctx, o.Span, o.From, dst)
	}
	rate, sealed := v.Find(to).CopyLater, o.From.Sealed()
	blocks := uint32(min(rate/slicesPerSecond/blockstore.Size, blockstore.MaxBlocks))
	blocks = max(1, blocks/blockstore.RunBlocks) * blockstore.RunBlocks
	var due time.Time
	for s := o.Span; s.First < o.Span.Count; s.First += s.Count {
		clock.Sleep(ctx, time.Until(due)) // the read notices the end of ctx
		s.Count = min(blocks, o.Span.Count-s.First)
		due = time.Now().Add(time.Duration(s.Bytes()) * time.Second / time.Duration(rate))
		part := dst[blockstore.BytesOf(s.First, sealed):blockstore.BytesOf(s.First+s.Count, sealed)]
		if err := p.ReadStored(ctx, s, o.From, part); err != nil {
			return err
		}
		progress.Report(ctx)
	}
	return nil
}

// Written returns when an extent was written, by the clock of its writer.
func Written(id blockstore.ID) time.Time {
	return time.UnixMilli(int64(binary.BigEndian.Uint64(id[:8]) >> 16))
}
