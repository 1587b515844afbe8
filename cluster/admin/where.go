package admin

import (
	"cmp"
	"context"
)

// Pager is implemented by nodes that answer Where in pages, because a file may have a million extents.
type Pager interface {
	// WhereFrom is Where beginning at an offset. Next in the answer is the offset at which the list continues.
	WhereFrom(ctx context.Context, path string, from int64) (Where, error)
}

// AllOf combines the pages of a Where.
func AllOf(page func(from int64) (Where, error)) (Where, error) {
	all, err := page(0)
	for err == nil && all.Next > 0 {
		var more Where
		if more, err = page(all.Next); err != nil || more.Ino != all.Ino {
			break // another file has that name now: return the pages so far
		}
		all.Extents = append(all.Extents, more.Extents...)
		all.Unsafe = cmp.Or(all.Unsafe, more.Unsafe)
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
