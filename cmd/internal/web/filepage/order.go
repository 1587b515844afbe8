package filepage

import (
	"context"
	"encoding/binary"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// naturalNameSortKey is a name in a form that sorts as people expect: folders first, a Mac's "._" files last, letters
// whatever their case and accents, and numbers by their value. The name itself follows the last zero byte, so that
// different names have different keys.
type naturalNameSortKey string

func nameKey(name string, dir bool) naturalNameSortKey {
	b := append(make([]byte, 0, 2*len(name)+16), 'f')
	if dir {
		b[0] = 'd'
	} else if isAppleDouble(name) {
		b[0] = 'g'
	}
	digit := func(c byte) bool { return '0' <= c && c <= '9' }
	for rest := foldText(name); rest != ""; {
		n := 0
		for n < len(rest) && digit(rest[n]) {
			n++
		}
		if n == 0 {
			b = append(b, rest[0])
			rest = rest[1:]
			continue
		}
		number := strings.TrimLeft(rest[:n], "0") // of two numbers, the longer one is the larger one
		b = append(binary.BigEndian.AppendUint16(append(b, '0'), uint16(len(number))), number...)
		rest = rest[n:]
	}
	return naturalNameSortKey(append(append(b, 0), name...))
}

func (k naturalNameSortKey) name() string { return string(k[strings.LastIndexByte(string(k), 0)+1:]) }

// sortOrder is "newest", "oldest" or "largest". Every other one sorts by name.
type sortOrder string

func (o sortOrder) isByName() bool { return o != "newest" && o != "oldest" && o != "largest" }

// key returns the sort key in an order that is not by name. Folders stay first, and names decide between equals.
func (o sortOrder) key(e dirEntry) naturalNameSortKey {
	key := uint64(e.Time.UnixMicro()) + 1<<63
	switch {
	case o == "newest":
		key = ^key
	case o == "largest" && e.Dir:
		key = 0
	case o == "largest":
		key = ^uint64(e.Size)
	}
	byName := nameKey(e.Name, e.Dir)
	return byName[:1] + naturalNameSortKey(binary.BigEndian.AppendUint64(nil, key)) + byName[1:]
}

// listingQuery selects and sorts the names of a directory.
type listingQuery struct {
	searchText string
	order      sortOrder
	scope      RequestAccessScope // only the fields that hide names
}

func (o listingQuery) key(parent *os.Root, name string, dir bool) naturalNameSortKey {
	if o.order.isByName() {
		return nameKey(name, dir)
	}
	e := dirEntry{Name: name, Dir: dir}
	if info, err := parent.Lstat(name); err == nil {
		e.Size = info.Size()
		e.Time = info.ModTime()
	}
	return o.order.key(e)
}

// sortedMax is how many names of a directory are sorted at once. Memory does not grow beyond twice as many.
const sortedMax = 20_000

// sortedListingWindow is a run of the sorted names in a directory that match a text.
type sortedListingWindow struct {
	dirInfo    os.FileInfo // before it was read
	view       listingQuery
	after      naturalNameSortKey
	keys       []naturalNameSortKey // the first ones behind after
	hasMore    bool                 // others follow
	matchCount int                  // all names that match
	isLargeDir bool                 // the directory has more names than a window
	expires    time.Time
}

// readWindow reads a whole directory, and keeps the first names of a view that sort behind after.
func readWindow(
	ctx context.Context, root *os.Root, view listingQuery, after naturalNameSortKey, limit int,
) (*sortedListingWindow, error) {
	w := &sortedListingWindow{view: view, after: after}
	matches := newMatcher(view.searchText)
	scanned := 0
	trim := func() {
		slices.Sort(w.keys)
		if len(w.keys) > limit {
			w.keys = w.keys[:limit]
			w.hasMore = true
		}
	}

	err := readNames(root, func(name string, kind fs.FileMode) bool {
		scanned++
		if matches(name) && !view.scope.hidesName(name) {
			w.matchCount++

			// Once the window has been trimmed, a key behind its last one cannot belong to it.
			if key := view.key(root, name, kind.IsDir()); key > after && (!w.hasMore || key < w.keys[limit-1]) {
				w.keys = append(w.keys, key)
				if len(w.keys) == 2*limit {
					trim()
				}
			}
		}
		return ctx.Err() == nil
	})

	if err == nil {
		err = ctx.Err()
	}
	trim()
	w.isLargeDir = scanned > limit
	return w, err
}

// page returns the first names behind after, and whether more follow. ok says that the window has them.
func (w *sortedListingWindow) page(after naturalNameSortKey, limit int) (keys []naturalNameSortKey, more, ok bool) {
	start, found := slices.BinarySearch(w.keys, after)
	if found {
		start++
	}
	end := min(start+limit, len(w.keys))
	return w.keys[start:end], w.hasMore || end < len(w.keys), after >= w.after && (start < end || !w.hasMore)
}

const (
	windowsMax     = 4
	windowLifetime = time.Minute // at least; a change within the clock tick of the one before it may go unnoticed
)

// listingWindowCache keeps the newest windows of large directories, so that these are not read anew for each page.
type listingWindowCache struct {
	mu     sync.Mutex
	cached []*sortedListingWindow
}

// windowAfter returns a window that has the page behind after.
func (c *listingWindowCache) windowAfter(
	ctx context.Context, root *os.Root, view listingQuery, after naturalNameSortKey, limit int,
) (*sortedListingWindow, error) {
	dir, err := root.Stat(".")
	if err != nil {
		return nil, err
	}
	if w := c.find(dir, view, after); w != nil {
		return w, nil
	}
	began := time.Now()
	w, err := readWindow(ctx, root, view, after, limit)
	if err == nil && w.isLargeDir {
		w.dirInfo = dir
		w.expires = time.Now().Add(max(windowLifetime, 20*time.Since(began)))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.cached = append(c.cached, w)
		if len(c.cached) > windowsMax {
			c.cached = slices.Delete(c.cached, 0, 1)
		}
	}
	return w, err
}

func (c *listingWindowCache) find(
	dir os.FileInfo, v listingQuery, after naturalNameSortKey,
) *sortedListingWindow {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cached = slices.DeleteFunc(c.cached, func(w *sortedListingWindow) bool {
		return time.Now().After(w.expires) ||
			(os.SameFile(w.dirInfo, dir) && changeStamp(w.dirInfo) != changeStamp(dir))
	})
	for _, w := range c.cached {
		if _, _, ok := w.page(after, 1); ok && w.view == v && os.SameFile(w.dirInfo, dir) {
			return w
		}
	}
	return nil
}
