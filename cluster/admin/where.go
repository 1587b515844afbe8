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

var whereVerb = registerVerb(verbSpec[Where]{
	name:   "where",
	access: fileOwner,
	answer: func(r verbCall) (Where, error) { return r.node.WhereFrom(r.ctx, r.path(), r.From) },
})

func (c *Client) Where(ctx context.Context, path string) (Where, error) {
	return MergeWherePages(func(from int64) (Where, error) {
		return whereVerb.call(ctx, c, verbArgs{Path: Path(path), From: from})
	})
}

var statVerb = registerVerb(verbSpec[FileStat]{
	name:   "stat",
	access: fileOwner,
	answer: withPath(ManagedPeer.Stat),
})

func (c *Client) Stat(ctx context.Context, path string) (FileStat, error) {
	return statVerb.call(ctx, c, verbArgs{Path: Path(path)})
}
