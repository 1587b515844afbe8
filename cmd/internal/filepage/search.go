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

// newMatcher returns a function that reports whether a name has all words of a text in it, whatever their case and
// accents. A word may also be a pattern for the whole name, such as *.jpg.
func newMatcher(text string) func(name string) bool {
	words := strings.Fields(foldText(text))
	if len(words) == 0 {
		return func(string) bool { return true }
	}
	return func(name string) bool {
		name = foldText(name)
		return !slices.ContainsFunc(words, func(word string) bool {
			fits, _ := path.Match(word, name) // a bad pattern is a plain word
			return !fits && !strings.Contains(name, word)
		})
	}
}

// search sends the names in a directory and below it that match a text. It follows no links.
func (pr *pageRequest) search() error {
	ctx, cancel := context.WithTimeout(pr.r.Context(), searchWithin)
	defer cancel()
	return pr.sendListing(pr.name, func(_ *os.Root, l *dirListing) error {
		f := nameSearch{Scope: pr.Scope, matches: newMatcher(pr.query("find")), left: pr.looked, l: l}
		err := f.walk(ctx, pr.name)
		if o := sortOrder(pr.query("sort")); !o.isByName() {
			slices.SortFunc(l.Entries, func(a, b dirEntry) int { return cmp.Compare(o.key(a), o.key(b)) })
		}
		return err
	})
}

// nameSearch is one search. It looks at the nearest directories first.
type nameSearch struct {
	Scope
	matches func(name string) bool
	l       *dirListing
	left    int      // names at which it may still look
	pending []string // directories
	bytes   int      // in pending
}

func (s *nameSearch) walk(ctx context.Context, top string) error {
	if err := s.searchDir(ctx, top); err != nil {
		return err
	}
	for len(s.pending) > 0 && !s.shouldStop(ctx) {
		dir := s.pending[0]
		s.pending = s.pending[1:]
		s.bytes = s.bytes - len(dir)
		if err := s.searchDir(ctx, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.l.Unread++
		}
	}
	s.l.Total = len(s.l.Entries)
	return nil
}

// shouldStop is called where there is more to look at, and reports whether a limit forbids that.
func (s *nameSearch) shouldStop(ctx context.Context) bool {
	s.l.Stopped = s.l.Stopped || s.left <= 0 || s.bytes > mostPending || ctx.Err() != nil
	return s.l.Stopped
}

// searchDir adds the matches in one directory, and notes its subdirectories.
func (s *nameSearch) searchDir(ctx context.Context, dir string) error {
	here, err := s.openDir(dir)
	if err != nil {
		return err
	}
	defer here.Close()

	var found []sortKey
	waited := len(s.pending)
	err = readNames(here, func(name string, isDir bool) bool {
		if s.shouldStop(ctx) {
			return false
		}
		if s.hides(name) {
			return true
		}

		s.left--
		if isDir {
			below := path.Join(dir, name)
			s.pending = append(s.pending, below)
			s.bytes = s.bytes + len(below)
		}
		if s.matches(name) {
			s.l.Stopped = len(s.l.Entries)+len(found) == onePage
			if !s.l.Stopped {
				found = append(found, nameKey(name, isDir))
			}
		}
		return true
	})
	slices.SortFunc(s.pending[waited:], func(a, b string) int {
		return cmp.Compare(nameKey(a, true), nameKey(b, true))
	})
	slices.Sort(found)
	for _, r := range found {
		if e, ok := s.describeEntry(here, path.Join(dir, r.name())); ok {
			s.l.Entries = append(s.l.Entries, e)
		}
	}
	return err
}
