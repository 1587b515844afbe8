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

	"dfs/net/glob"
)

// Limits of one search. It also ends when it has found one page of names.
const (
	searchNamesMax  = 500_000  // names
	pendingBytesMax = 16 << 20 // bytes in the paths of directories that wait
	searchTimeout   = 10 * time.Second
)

// newMatcher returns a function that reports whether a name has all words of a text in it, whatever their case and
// accents. A word, or the whole text, may also be a pattern for the whole name, such as *.jpg.
func newMatcher(text string) func(name string) bool {
	words := strings.Fields(foldText(text))
	if len(words) == 0 {
		return func(string) bool { return true }
	}

	whole := foldText(strings.TrimSpace(text))
	return func(name string) bool {
		name = foldText(name)
		if fits, _ := glob.Match(whole, name); fits {
			return true
		}
		return !slices.ContainsFunc(words, func(word string) bool {
			fits, _ := glob.Match(word, name) // a bad pattern is a plain word
			return !fits && !strings.Contains(name, word)
		})
	}
}

// search sends the names in a directory and below it that match a text. It follows no links.
func (pr *pageRequest) search() error {
	ctx, cancel := context.WithTimeout(pr.r.Context(), searchTimeout)
	defer cancel()
	return pr.sendListing(pr.name, func(_ *os.Root, l *dirListing) error {
		search := nameSearch{
			RequestAccessScope: pr.RequestAccessScope,
			matches:            newMatcher(pr.query("find")),
			namesLeft:          pr.searchLimit,
			listing:            l,
		}
		err := search.walk(ctx, pr.name)
		if o := sortOrder(pr.query("sort")); !o.isByName() {
			slices.SortFunc(l.Entries, func(a, b dirEntry) int { return cmp.Compare(o.key(a), o.key(b)) })
		}
		return err
	})
}

// nameSearch is one search. It looks at the nearest directories first.
type nameSearch struct {
	RequestAccessScope
	matches      func(name string) bool
	listing      *dirListing
	namesLeft    int      // names at which it may still look
	pendingDirs  []string // directories
	pendingBytes int      // in pendingDirs
}

func (s *nameSearch) walk(ctx context.Context, top string) error {
	if err := s.searchDir(ctx, top); err != nil {
		return err
	}
	for len(s.pendingDirs) > 0 && !s.shouldStop(ctx) {
		dir := s.pendingDirs[0]
		s.pendingDirs = s.pendingDirs[1:]
		s.pendingBytes -= len(dir)
		if err := s.searchDir(ctx, dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.listing.Unread++
		}
	}
	s.listing.Total = len(s.listing.Entries)
	return nil
}

// shouldStop is called where there is more to look at, and reports whether a limit forbids that.
func (s *nameSearch) shouldStop(ctx context.Context) bool {
	s.listing.Stopped = s.listing.Stopped || s.namesLeft <= 0 || s.pendingBytes > pendingBytesMax || ctx.Err() != nil
	return s.listing.Stopped
}

// searchDir adds the matches in one directory, and notes its subdirectories.
func (s *nameSearch) searchDir(ctx context.Context, dir string) error {
	root, err := s.openDir(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	var matchKeys []naturalNameSortKey
	pendingBefore := len(s.pendingDirs)
	err = readNames(root, func(name string, kind fs.FileMode) bool {
		if s.shouldStop(ctx) {
			return false
		}
		if s.hidesName(name) {
			return true
		}

		s.namesLeft--
		if kind.IsDir() {
			below := path.Join(dir, name)
			s.pendingDirs = append(s.pendingDirs, below)
			s.pendingBytes += len(below)
		}
		if s.matches(name) {
			s.listing.Stopped = len(s.listing.Entries)+len(matchKeys) == pageSize
			if !s.listing.Stopped {
				matchKeys = append(matchKeys, nameKey(name, kind.IsDir()))
			}
		}
		return true
	})
	slices.SortFunc(s.pendingDirs[pendingBefore:], func(a, b string) int {
		return cmp.Compare(nameKey(a, true), nameKey(b, true))
	})
	slices.Sort(matchKeys)
	for _, key := range matchKeys {
		if e, ok := s.describeEntry(root, path.Join(dir, key.name())); ok {
			s.listing.Entries = append(s.listing.Entries, e)
		}
	}
	return err
}
