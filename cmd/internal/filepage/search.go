package filepage

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"
)

// Limits of one search. It also ends when it has found one page of names.
const (
	mostLooked   = 500_000  // names
	mostPending  = 16 << 20 // bytes in the paths of directories that wait
	searchWithin = 10 * time.Second
)

// matcher returns a function that reports whether a name has all words of a text in it, whatever their case and
// accents. A word may also be a pattern for the whole name, such as *.jpg.
func matcher(text string) func(name string) bool {
	words := strings.Fields(folded(text))
	if len(words) == 0 {
		return func(string) bool { return true }
	}
	return func(name string) bool {
		name = folded(name)
		return !slices.ContainsFunc(words, func(word string) bool {
			fits, _ := path.Match(word, name) // a bad pattern is a plain word
			return !fits && !strings.Contains(name, word)
		})
	}
}

// search sends the names in a directory and below it that match a text. It follows no links.
func (q *request) search() error {
	ctx, cancel := context.WithTimeout(q.r.Context(), searchWithin)
	defer cancel()
	return q.inDirectory(q.name, func(_ *os.Root, l *listing) error {
		f := finder{Scope: q.Scope, matches: matcher(q.query("find")), left: q.looked, l: l}
		err := f.walk(ctx, q.name)
		if o := order(q.query("sort")); !o.byName() {
			slices.SortFunc(l.Entries, func(a, b entry) int { return cmp.Compare(o.rank(a), o.rank(b)) })
		}
		return err
	})
}

// finder is one search. It looks at the nearest directories first.
type finder struct {
	Scope
	matches func(name string) bool
	l       *listing
	left    int      // names at which it may still look
	pending []string // directories
	bytes   int      // in pending
}

func (f *finder) walk(ctx context.Context, top string) error {
	if err := f.read(ctx, top); err != nil {
		return err
	}
	for len(f.pending) > 0 && !f.stops(ctx) {
		dir := f.pending[0]
		f.pending = f.pending[1:]
		f.bytes = f.bytes - len(dir)
		if err := f.read(ctx, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			f.l.Unread++
		}
	}
	f.l.Total = len(f.l.Entries)
	return nil
}

// stops is called where there is more to look at, and reports whether a limit forbids that.
func (f *finder) stops(ctx context.Context) bool {
	f.l.Stopped = f.l.Stopped || f.left <= 0 || f.bytes > mostPending || ctx.Err() != nil
	return f.l.Stopped
}

// read adds the matches in one directory, and notes its subdirectories.
func (f *finder) read(ctx context.Context, dir string) error {
	here, err := f.openDir(dir)
	if err != nil {
		return err
	}
	defer here.Close()

	var found []rank
	waited := len(f.pending)
	err = readNames(here, func(name string, isDir bool) bool {
		if f.stops(ctx) {
			return false
		}
		if f.hides(name) {
			return true
		}

		f.left--
		if isDir {
			below := path.Join(dir, name)
			f.pending = append(f.pending, below)
			f.bytes = f.bytes + len(below)
		}
		if f.matches(name) {
			f.l.Stopped = len(f.l.Entries)+len(found) == onePage
			if !f.l.Stopped {
				found = append(found, rankOf(name, isDir))
			}
		}
		return true
	})
	slices.SortFunc(f.pending[waited:], func(a, b string) int { return cmp.Compare(rankOf(a, true), rankOf(b, true)) })
	slices.Sort(found)
	for _, r := range found {
		if e, ok := f.describe(here, path.Join(dir, r.name())); ok {
			f.l.Entries = append(f.l.Entries, e)
		}
	}
	return err
}
