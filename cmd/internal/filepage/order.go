package filepage

import (
	"context"
	"encoding/binary"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// rank is a name in a form that sorts as people expect: folders first, a Mac's "._" files last, letters whatever their
// case and accents, and numbers by their value. The name itself follows the last zero byte, so that different names
// have different ranks.
type rank string

func rankOf(name string, dir bool) rank {
	b := append(make([]byte, 0, 2*len(name)+16), 'f')
	if dir {
		b[0] = 'd'
	} else if isAppleDouble(name) {
		b[0] = 'g'
	}
	digit := func(c byte) bool { return '0' <= c && c <= '9' }
	for rest := folded(name); rest != ""; {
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
	return rank(append(append(b, 0), name...))
}

func (r rank) name() string { return string(r[strings.LastIndexByte(string(r), 0)+1:]) }

// order is "newest", "oldest" or "largest". Every other one sorts by name.
type order string

func (o order) byName() bool { return o != "newest" && o != "oldest" && o != "largest" }

// rank returns the rank in an order that is not by name. Folders stay first, and names decide between equals.
func (o order) rank(e entry) rank {
	key := uint64(e.Time.UnixMicro()) + 1<<63
	switch {
	case o == "newest":
		key = ^key
	case o == "largest" && e.Dir:
		key = 0
	case o == "largest":
		key = ^uint64(e.Size)
	}
	r := rankOf(e.Name, e.Dir)
	return r[:1] + rank(binary.BigEndian.AppendUint64(nil, key)) + r[1:]
}

// view selects and sorts the names of a directory.
type view struct {
	find  string
	order order
	scope Scope // only the fields that hide names
}

func (v view) rank(here *os.Root, name string, dir bool) rank {
	if v.order.byName() {
		return rankOf(name, dir)
	}
	e := entry{Name: name, Dir: dir}
	if info, err := here.Lstat(name); err == nil {
		e.Size = info.Size()
		e.Time = info.ModTime()
	}
	return v.order.rank(e)
}

// mostSorted is how many names of a directory are sorted at once. Memory does not grow beyond twice as many.
const mostSorted = 20_000

// window is a run of the sorted names in a directory that match a text.
type window struct {
	dir   os.FileInfo // before it was read
	view  view
	after rank
	ranks []rank // the first ones behind after
	more  bool   // others follow
	total int    // all names that match
	large bool   // the directory has more names than a window
	ends  time.Time
}

// readWindow reads a whole directory, and keeps the first names of a view that rank behind after.
func readWindow(ctx context.Context, here *os.Root, v view, after rank, most int) (*window, error) {
	w := &window{view: v, after: after}
	matches := matcher(v.find)
	looked := 0
	cut := func() {
		slices.Sort(w.ranks)
		if len(w.ranks) > most {
			w.ranks = w.ranks[:most]
			w.more = true
		}
	}

	err := readNames(here, func(name string, dir bool) bool {
		looked++
		if matches(name) && !v.scope.hides(name) {
			w.total++
			if r := v.rank(here, name, dir); r > after && (!w.more || r < w.ranks[most-1]) {
				w.ranks = append(w.ranks, r)
				if len(w.ranks) == 2*most {
					cut()
				}
			}
		}
		return ctx.Err() == nil
	})

	if err == nil {
		err = ctx.Err()
	}
	cut()
	w.large = looked > most
	return w, err
}

// page returns the first names behind after, and whether more follow. ok says that the window has them.
func (w *window) page(after rank, most int) (ranks []rank, more, ok bool) {
	at, found := slices.BinarySearch(w.ranks, after)
	if found {
		at++
	}
	end := min(at+most, len(w.ranks))
	return w.ranks[at:end], w.more || end < len(w.ranks), after >= w.after && (at < end || !w.more)
}

const (
	mostWindows = 4
	windowLasts = time.Minute // at least; a change within the clock tick of the one before it may go unnoticed
)

// windows keeps the newest windows of large directories, so that these are not read anew for each page.
type windows struct {
	mu   sync.Mutex
	kept []*window
}

// at returns a window that has the page behind after.
func (ws *windows) at(ctx context.Context, here *os.Root, v view, after rank, most int) (*window, error) {
	dir, err := here.Stat(".")
	if err != nil {
		return nil, err
	}
	if w := ws.find(dir, v, after); w != nil {
		return w, nil
	}
	began := time.Now()
	w, err := readWindow(ctx, here, v, after, most)
	if err == nil && w.large {
		w.dir = dir
		w.ends = time.Now().Add(max(windowLasts, 20*time.Since(began)))
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.kept = append(ws.kept, w)
		if len(ws.kept) > mostWindows {
			ws.kept = slices.Delete(ws.kept, 0, 1)
		}
	}
	return w, err
}

func (ws *windows) find(dir os.FileInfo, v view, after rank) *window {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.kept = slices.DeleteFunc(ws.kept, func(w *window) bool {
		return time.Now().After(w.ends) || (os.SameFile(w.dir, dir) && changeOf(w.dir) != changeOf(dir))
	})
	for _, w := range ws.kept {
		if _, _, ok := w.page(after, 1); ok && w.view == v && os.SameFile(w.dir, dir) {
			return w
		}
	}
	return nil
}
