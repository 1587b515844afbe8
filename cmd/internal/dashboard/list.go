package dashboard

import (
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"time"

	"dfs/cmd/internal/cli"
)

// onePage is how many names of a directory are sent at once.
const onePage = 500

// entry is one name of a directory. Path is written for a link, so that names that are not UTF-8 survive.
type entry struct {
	Name   string    `json:"name"`
	Path   string    `json:"path"`
	Kind   string    `json:"kind"`             // file, dir, link, other
	Dir    bool      `json:"dir"`              // also of a link to one
	File   bool      `json:"file"`             // it can be downloaded; also of a link to such a file
	Target string    `json:"target,omitempty"` // of a link
	Size   int64     `json:"size"`
	Time   time.Time `json:"time"`
}

type listing struct {
	Full    string  `json:"full"` // for the command line
	Entries []entry `json:"entries"`
	Total   int     `json:"total"`          // names that match
	More    string  `json:"more,omitempty"` // what to ask for the next ones

	Stopped bool `json:"stopped,omitempty"` // a search has reached one of its limits
	Unread  int  `json:"unread,omitempty"`  // directories that a search could not read
}

// describe returns the entry of a name in the drive, whose directory is here. ok is false if there is no such name.
func describe(root, here *os.Root, name string) (e entry, ok bool) {
	base := path.Base(name)
	e = entry{Name: cli.Printable(base), Path: escaped(name), Kind: "other"}
	info, err := here.Lstat(base)
	if err != nil {
		return e, !errors.Is(err, fs.ErrNotExist)
	}
	e.Size, e.Time = info.Size(), info.ModTime()
	switch {
	case info.IsDir():
		e.Kind, e.Dir = "dir", true
	case info.Mode().IsRegular():
		e.Kind, e.File = "file", true
	case info.Mode()&fs.ModeSymlink != 0:
		target, _ := here.Readlink(base)
		e.Kind, e.Target = "link", cli.Printable(target)
		if to, err := root.Stat(name); err == nil {
			e.Dir, e.File = to.IsDir(), to.Mode().IsRegular()
		}
	}
	return e, true
}

// openDir opens a directory. The dot refuses all other files at once: opening a pipe would wait.
func openDir(root *os.Root, name string) (*os.Root, error) { return root.OpenRoot(name + "/.") }

// inDirectory opens a directory of the drive, and answers with the document that fn makes of it.
func (s *Server) inDirectory(w http.ResponseWriter, dir string, fn func(root, here *os.Root, l *listing) error) {
	root, point, err := s.drive()
	if err != nil {
		refuse(w, err)
		return
	}
	defer root.Close()
	here, err := openDir(root, dir)
	if err != nil {
		refuse(w, err)
		return
	}
	defer here.Close()
	l := listing{Full: filepath.Join(point, filepath.FromSlash(dir)), Entries: []entry{}}
	if err := fn(root, here, &l); err != nil {
		refuse(w, err)
		return
	}
	write(w, l)
}

// list sends one page of the names in a directory, in the order of their ranks.
func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	dir, q := inside(r), r.URL.Query()
	s.inDirectory(w, dir, func(root, here *os.Root, l *listing) error {
		after := rank(q.Get("after"))
		sorted, err := s.windows.at(r.Context(), here, q.Get("find"), after, s.sorted)
		if err != nil {
			return err
		}
		ranks, more, _ := sorted.page(after)
		if l.Total = sorted.total; more {
			l.More = "after=" + url.QueryEscape(string(ranks[len(ranks)-1]))
		}
		for _, r := range ranks {
			if e, ok := describe(root, here, path.Join(dir, r.name())); ok {
				l.Entries = append(l.Entries, e)
			}
		}
		return nil
	})
}

// one sends a list that has only the entry of the request's path, or none.
func (s *Server) one(w http.ResponseWriter, r *http.Request) {
	name := inside(r)
	s.inDirectory(w, path.Dir(name), func(root, here *os.Root, l *listing) error {
		if e, ok := describe(root, here, name); ok {
			l.Entries, l.Total = append(l.Entries, e), 1
		}
		return nil
	})
}
