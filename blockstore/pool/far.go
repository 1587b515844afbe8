package pool

import (
	"context"
	"encoding/binary"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/progress"
)

// slicesPerSecond is the number of reads into which a far peer divides its rate.
const slicesPerSecond = 8

// readCopy reads the extent of a copy request. A far peer reads its own copy in slices, at its rate. A whole extent
// would fill its line for seconds, and delay the log, the pings, and everybody else who uses that line.
func (p *Pool) readCopy(ctx context.Context, req CopyRequest, to cluster.PeerID, dst []byte) error {
	v := p.opts.View()
	if to != p.opts.Self || !v.Far(to) {
		return p.ReadStored(ctx, req.Span, req.From, dst)
	}

	rate := v.Find(to).CopyLater
	sealed := req.From.IsSealed()
	blocks := uint32(min(rate/slicesPerSecond/blockstore.Size, blockstore.MaxBlocks))

	// Sealed extents can be read only in whole runs.
	blocks = max(1, blocks/blockstore.RunBlocks) * blockstore.RunBlocks

	var nextReadAt time.Time
	for s := req.Span; s.First < req.Span.Count; s.First += s.Count {
		clock.Sleep(ctx, time.Until(nextReadAt)) // the read notices the end of ctx
		s.Count = min(blocks, req.Span.Count-s.First)
		nextReadAt = time.Now().Add(time.Duration(s.Bytes()) * time.Second / time.Duration(rate))
		part := dst[blockstore.BytesOf(s.First, sealed):blockstore.BytesOf(s.First+s.Count, sealed)]
		if err := p.ReadStored(ctx, s, req.From, part); err != nil {
			return err
		}
		progress.Report(ctx)
	}
	return nil
}

// readShardOrFar is readShard with the far copies of the stripe. This peer's own comes first, and the others last.
func (p *Pool) readShardOrFar(ctx context.Context, s blockstore.Span, loc placement.ExtentLocation, dst []byte) error {
	if loc.HasFarCopy(s.Extent, p.opts.Self) && p.getFrom(ctx, p.opts.Self, s, dst) == nil {
		return nil
	}
	err := p.readShard(ctx, s, loc, dst)
	for i := 0; i < len(loc.Far) && err != nil; i++ {
		if v := p.opts.View(); loc.HasFarCopy(s.Extent, loc.Far[i]) && v.Find(loc.Far[i]) != nil {
			err = lostShardError(ctx, err, p.readWhole(ctx, s, loc.Far[i:i+1], dst, blockstore.Store.Get))
		}
	}
	return err
}

// WriteTimeOf returns when an extent was written, by the clock of its writer.
func WriteTimeOf(id blockstore.ID) time.Time {
	return time.UnixMilli(int64(binary.BigEndian.Uint64(id[:8]) >> 16))
}
