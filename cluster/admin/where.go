package admin

import (
	"cmp"
	"context"
)

// MergeWherePages combines the pages of a Where.
func MergeWherePages(page func(from int64) (Where, error)) (Where, error) {
	all, err := page(0)
	for err == nil && all.Next > 0 {
		var more Where
		if more, err = page(all.Next); err != nil || more.Ino != all.Ino {
			break // another file has that name now: return the pages so far
		}
		all.Extents = append(all.Extents, more.Extents...)
		all.Unsafe = cmp.Or(all.Unsafe, more.Unsafe)

		// A page that does not advance would be asked for again without end.
		if more.Next <= all.Next {
			more.Next = 0
		}
		all.Next = more.Next
	}
	if err != nil {
		return Where{}, err
	}
	all.Next = 0
	return all, nil
}

var whereVerb = registerVerb(verbSpec[Where]{
	name: "where", access: fileOwner,
	answer: func(r verbRequest) (Where, error) { return r.node.WhereFrom(r.ctx, r.path(), r.From) },
})

func (c *Client) Where(ctx context.Context, path string) (Where, error) {
	return MergeWherePages(func(from int64) (Where, error) {
		return whereVerb.call(ctx, c, requestBody{Path: Path(path), From: from})
	})
}

var statVerb = registerVerb(verbSpec[FileStat]{name: "stat", access: fileOwner, answer: withPath(Node.Stat)})

func (c *Client) Stat(ctx context.Context, path string) (FileStat, error) {
	return statVerb.call(ctx, c, requestBody{Path: Path(path)})
}
