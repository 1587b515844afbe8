package admin

import (
	"cmp"
	"context"
)

// MergeWherePages combines the pages of a Where.
func MergeWherePages(page func(from int64) (Where, error)) (Where, error) {
	merged, err := page(0)
	for err == nil && merged.Next > 0 {
		var more Where
		if more, err = page(merged.Next); err != nil || more.Ino != merged.Ino {
			break // another file has that name now: return the pages so far
		}
		merged.Extents = append(merged.Extents, more.Extents...)
		merged.Unsafe = cmp.Or(merged.Unsafe, more.Unsafe)

		// A page that does not advance would be asked for again without end.
		if more.Next <= merged.Next {
			more.Next = 0
		}
		merged.Next = more.Next
	}
	if err != nil {
		return Where{}, err
	}
	merged.Next = 0
	return merged, nil
}

// ReplicaHandler reports where a file's data is stored, and whether it is durable.
type ReplicaHandler interface {
	// WhereFrom asks the peers' stores which blocks they really hold. It returns one page, which begins at an offset,
	// because a file may have a million extents. It returns fault.NotExist or fault.IsDir.
	WhereFrom(ctx context.Context, path string, from int64) (Where, error)
	// Durable reports whether all committed data of the file is synced on as many peers as its layout requires. For a
	// directory it checks everything below.
	Durable(ctx context.Context, path string) (bool, error)
}

var whereVerb = registerVerb(verbSpec[ReplicaHandler, Where]{
	name:   "where",
	access: fileOwner,
	answer: func(h ReplicaHandler, r verbCall) (Where, error) { return h.WhereFrom(r.ctx, r.path(), r.From) },
})

func (c *Client) Where(ctx context.Context, path string) (Where, error) {
	return MergeWherePages(func(from int64) (Where, error) {
		return whereVerb.call(ctx, c, verbArgs{Path: Path(path), From: from})
	})
}

var statVerb = registerVerb(verbSpec[ManagedPeer, FileStat]{
	name:   "stat",
	access: fileOwner,
	answer: withPath(ManagedPeer.Stat),
})

func (c *Client) Stat(ctx context.Context, path string) (FileStat, error) {
	return statVerb.call(ctx, c, verbArgs{Path: Path(path)})
}
