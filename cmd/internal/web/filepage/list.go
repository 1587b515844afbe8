package filepage

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
)

// pageSize is how many names of a directory are sent at once.
const pageSize = 500

// dirEntry is one name of a directory. Path is written for a link, so that names that are not UTF-8 survive.
type dirEntry struct {
	Name   string    `json:"name"`
	Path   string    `json:"path"`
	Kind   string    `json:"kind"`             // file, dir, link, other
	Dir    bool      `json:"dir"`              // also of a link to one
	File   bool      `json:"file"`             // it can be downloaded; also of a link to such a file
	Target string    `json:"target,omitempty"` // of a link
	Shows  string    `json:"shows,omitempty"`  // how a browser can show it: image, video, audio, text, pdf
	Size   int64     `json:"size"`
	Time   time.Time `json:"time"`

	Version string `json:"version,omitempty"` // of a file that a browser can show; it changes with the bytes
	Young   bool   `json:"young,omitempty"`   // the file has changed within youngAge, so it may be as new as that
}

type dirListing struct {
	Full    string     `json:"full,omitempty"` // for the command line
	Entries []dirEntry `json:"entries"`
	Total   int        `json:"total"`          // names that match
	More    string     `json:"more,omitempty"` // what to ask for the next ones

	Stopped bool `json:"stopped,omitempty"` // a search has reached one of its limits
	Unread  int  `json:"unread,omitempty"`  // directories that a search could not read
}

// describeEntry returns the entry of a name in the directory parent. ok is false if the scope has no such name.
func (s RequestAccessScope) describeEntry(parent *os.Root, name string) (entry dirEntry, ok bool) {
	base := path.Base(name)
	entry = dirEntry{Name: cli.Printable(base), Path: escapePath(name), Kind: "other"}
	info, err := parent.Lstat(base)
	if err != nil {
		return entry, !errors.Is(err, fs.ErrNotExist)
	}

	entry.Size = info.Size()
	entry.Time = info.ModTime()
	switch {
	case info.IsDir():
		entry.Kind = "dir"
		entry.Dir = true
	case info.Mode().IsRegular():
		entry.Kind = "file"
		entry.File = true
		entry.Young = time.Since(changeTime(info)) < youngAge
	case info.Mode()&fs.ModeSymlink != 0:
		entry.Kind = "link"
		if s.Dashboard {
			target, _ := parent.Readlink(base)
			entry.Target = cli.Printable(target)
		}
		if to, err := s.Root.Stat(name); err == nil && s.checkInScope(name) == nil {
			entry.Dir = to.IsDir()
			entry.File = to.Mode().IsRegular()
			info = to
			if !s.Dashboard { // as in WebDAV, a link appears as its target
				entry.Size = to.Size()
				entry.Time = to.ModTime()
			}
		}
	}

	if entry.File && !isAppleDouble(base) {
		entry.Shows, _, _ = strings.Cut(strings.TrimPrefix(s.inlineType(name), "application/"), "/")
	}
	if entry.Shows != "" {
		times := changeStamp(info)
		entry.Version = strconv.FormatUint(uint64((times[0]*31+times[1])*31+info.Size()), 36)
	}
	return entry, s.Dashboard || entry.Dir || entry.File
}

// isAppleDouble reports whether a Mac keeps the attributes of another file under this name. "._a.jpg" is no photo.
func isAppleDouble(base string) bool { return strings.HasPrefix(base, "._") }

// openDir opens a directory. The dot refuses all other files at once: opening a pipe would wait.
func (s RequestAccessScope) openDir(name string) (*os.Root, error) {
	dir, err := s.Root.OpenRoot(name + "/.")
	if err != nil || s.History {
		return dir, err
	}
	info, err := dir.Stat(".")
	if err == nil {
		err = s.checkOpenedInScope(info)
	}
	if err != nil {
		dir.Close()
		return nil, err
	}
	return dir, nil
}

// sendListing opens a directory, and answers with the document that fn makes of it.
func (pr *pageRequest) sendListing(dir string, fn func(parent *os.Root, l *dirListing) error) error {
	parent, err := pr.openDir(dir)
	if err != nil {
		return err
	}
	defer parent.Close()
	listing := dirListing{Entries: []dirEntry{}}
	if pr.Dashboard {
		listing.Full = filepath.Join(pr.Root.Name(), filepath.FromSlash(dir))
	}
	if err := fn(parent, &listing); err != nil {
		return err
	}
	return pr.sendJSON(listing)
}

// list sends one page of the names in a directory, in the order ?sort.
func (pr *pageRequest) list() error {
	return pr.sendListing(pr.name, func(dir *os.Root, l *dirListing) error { return pr.readPage(dir, l, pageSize) })
}

// readPage fills a listing with at most limit names behind ?after.
func (pr *pageRequest) readPage(dir *os.Root, listing *dirListing, limit int) error {
	after := naturalNameSortKey(pr.query("after"))
	view := listingQuery{pr.query("find"), sortOrder(pr.query("sort")),
		RequestAccessScope{History: pr.History, Dashboard: pr.Dashboard}}
	sorted, err := pr.windows.windowAfter(pr.r.Context(), dir, view, after, pr.sortLimit)
	if err != nil {
		return err
	}
	keys, more, _ := sorted.page(after, limit)
	listing.Total = sorted.matchCount
	if more {
		listing.More = "after=" + url.QueryEscape(string(keys[len(keys)-1]))
	}
	for _, key := range keys {
		if e, ok := pr.describeEntry(dir, path.Join(pr.name, key.name())); ok {
			listing.Entries = append(listing.Entries, e)
		}
	}
	return nil
}

// sendEntry sends a list that has only the entry of the request's path, or none.
func (pr *pageRequest) sendEntry() error {
	return pr.sendListing(path.Dir(pr.name), func(parent *os.Root, l *dirListing) error {
		if e, ok := pr.describeEntry(parent, pr.name); ok {
			l.Entries = append(l.Entries, e)
			l.Total = 1
		}
		return nil
	})
}
