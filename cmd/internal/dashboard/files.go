package dashboard

import (
	"cmp"
	"container/heap"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cmd/internal/cli"
)

// onePage is how many names of a directory are sent at once.
const onePage = 500

// entry is one name of a directory. Path is written for a link, so that names that are not UTF-8 survive.
type entry struct {
	Name string    `json:"name"`
	Path string    `json:"path"`
	Kind string    `json:"kind"` // file, dir, link, other
	Dir  bool      `json:"dir"`  // also of a link to one
	Size int64     `json:"size"`
	Time time.Time `json:"time"`
}

type listing struct {
	Full    string  `json:"full"` // for the command line
	Entries []entry `json:"entries"`
	Total   int     `json:"total"`          // names that match; 0: too many to count
	More    string  `json:"more,omitempty"` // what to ask for the next ones
}

// drive opens the mounted drive. No name leads out of it, also not by way of links.
func (s *Server) drive() (root *os.Root, point string, err error) {
	if point, err = s.o.Mount(); err != nil {
		return nil, "", err
	}
	root, err = os.OpenRoot(point + string(filepath.Separator)) // "X:" alone is where a program is on that drive
	return root, point, err
}

// inside returns the path of a request, relative to the drive.
func inside(r *http.Request) string { return relative(r.PathValue("path")) }

func relative(name string) string {
	if p := strings.TrimPrefix(path.Clean("/"+name), "/"); p != "" {
		return p
	}
	return "."
}

// full returns where a file is on this machine. Its path is written as in a link, because JSON cannot carry all names.
func (s *Server) full(link string) (string, error) {
	name, err := url.PathUnescape(link)
	if err != nil {
		return "", fault.Because("open "+link, fault.Invalid, err)
	}
	point, err := s.o.Mount()
	return filepath.Join(point, filepath.FromSlash(relative(name))), err
}

// namesIn returns a value that changes whenever the names in a directory change.
func (s *Server) namesIn(link string) answer {
	name, err := url.PathUnescape(link)
	if err != nil {
		return answer{Code: 1, Err: err.Error()}
	}
	root, _, err := s.drive()
	if err != nil {
		return answer{Code: 1, Err: err.Error()}
	}
	defer root.Close()
	info, err := root.Stat(relative(name))
	if err != nil {
		return answer{Code: 1, Err: err.Error()}
	}
	return answer{Out: strconv.FormatInt(info.ModTime().UnixNano(), 10)}
}

// refuse answers with the cause of err and a fitting status.
func refuse(w http.ResponseWriter, err error) {
	code := http.StatusInternalServerError
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fault.NotExist):
		code = http.StatusNotFound
	case errors.Is(err, fs.ErrPermission):
		code = http.StatusForbidden
	case errors.Is(err, fs.ErrExist):
		code = http.StatusConflict
	}
	text := err.Error()
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		text = at.Err.Error()
	}
	http.Error(w, text, code)
}

// list sends one page of the names in a directory, and never has more than one page in memory. It sorts the names,
// except in a very large directory, which it would have to read to its end for each page.
func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	root, point, err := s.drive()
	if err != nil {
		refuse(w, err)
		return
	}
	defer root.Close()
	dir := inside(r)
	here, err := root.OpenRoot(dir)
	if err != nil {
		refuse(w, err)
		return
	}
	defer here.Close()
	l := listing{Full: filepath.Join(point, filepath.FromSlash(dir)), Entries: []entry{}}
	names, err := s.names(r, here, &l)
	if err != nil {
		refuse(w, err)
		return
	}
	for _, name := range names {
		e := entry{Name: cli.Printable(name), Path: escaped(path.Join(dir, name)), Kind: "other"}
		if info, err := here.Lstat(name); err == nil {
			e.Size, e.Time = info.Size(), info.ModTime()
			switch {
			case info.IsDir():
				e.Kind, e.Dir = "dir", true
			case info.Mode().IsRegular():
				e.Kind = "file"
			case info.Mode()&fs.ModeSymlink != 0:
				e.Kind = "link"
				to, err := root.Stat(path.Join(dir, name))
				e.Dir = err == nil && to.IsDir()
			}
		} else if errors.Is(err, fs.ErrNotExist) {
			continue // deleted meanwhile
		}
		l.Entries = append(l.Entries, e)
	}
	write(w, l)
}

// names returns the page of names that r asks for, and writes into l how to go on.
func (s *Server) names(r *http.Request, here *os.Root, l *listing) (names []string, err error) {
	d, err := here.Open(".")
	if err != nil {
		return nil, err
	}
	defer d.Close()
	q := r.URL.Query()
	find := strings.ToLower(q.Get("find"))
	matches := func(name string) bool { return strings.Contains(strings.ToLower(name), find) }
	from, err := strconv.ParseInt(cmp.Or(q.Get("from"), "0"), 10, 64)
	if err != nil {
		return nil, fault.Because("list", fault.Invalid, err)
	}
	if from == 0 {
		sorted, total, whole, err := firstNames(r.Context(), d, q.Get("after"), matches, s.sorted)
		if err != nil {
			return nil, err
		}
		if whole {
			if l.Total = total; total > len(sorted) {
				l.More = "after=" + url.QueryEscape(sorted[len(sorted)-1])
			}
			return sorted, nil
		}
	}
	looked := 0
	err = readNames(d, from, func(name string, next int64) bool {
		if matches(name) {
			names = append(names, name)
		}
		if looked++; len(names) == onePage || looked == mostLooked || r.Context().Err() != nil {
			l.More = "from=" + strconv.FormatInt(next, 10)
			return false
		}
		return true
	})
	return names, err
}

const (
	mostSorted = 20_000  // names in a directory that is shown in the order of its names
	mostLooked = 200_000 // names that one request looks at in a larger one
)

// firstNames returns one page of the matching names that sort after the name "after", and the total number of such
// names. If the directory has more than most names, firstNames stops early and returns whole as false. It does so only
// on systems where readNames can resume (canGoOn).
func firstNames(ctx context.Context, d *os.File, after string, matches func(string) bool, most int) (
	names []string, total int, whole bool, err error) {
	kept, looked := &largestFirst{}, 0
	err = readNames(d, 0, func(name string, _ int64) bool {
		if looked++; canGoOn && looked > most || ctx.Err() != nil {
			return false
		}
		if name <= after || !matches(name) {
			return true
		}
		total++
		if kept.Len() < onePage {
			heap.Push(kept, name)
		} else if name < (*kept)[0] {
			(*kept)[0] = name
			heap.Fix(kept, 0)
		}
		return true
	})
	if err == nil {
		err = ctx.Err()
	}
	slices.Sort(*kept)
	return *kept, total, !canGoOn || looked <= most, err
}

// largestFirst is a heap with the last name on top.
type largestFirst []string

func (l largestFirst) Len() int           { return len(l) }
func (l largestFirst) Less(i, j int) bool { return l[i] > l[j] }
func (l largestFirst) Swap(i, j int)      { l[i], l[j] = l[j], l[i] }
func (l *largestFirst) Push(x any)        { *l = append(*l, x.(string)) }
func (l *largestFirst) Pop() any {
	old := *l
	x := old[len(old)-1]
	*l = old[:len(old)-1]
	return x
}

// escaped writes a path for a link, element by element.
func escaped(name string) string {
	parts := strings.Split(name, "/")
	for i, p := range parts {
		parts[i] = url.PathEscape(p)
	}
	return strings.Join(parts, "/")
}

// seen lists the types that browsers show by themselves and that cannot carry scripts.
var seen = []string{"image/png", "image/jpeg", "image/gif", "image/webp", "image/avif", "video/mp4", "video/webm",
	"audio/mpeg", "audio/ogg", "audio/wav", "audio/flac", "text/plain"}

// texts lists the extensions of text files that not every machine knows as such.
var texts = []string{"", ".txt", ".md", ".log", ".go", ".toml"}

// download sends a file, or a part of one. With ?show it is shown in the browser, if it is of a kind without scripts.
func (s *Server) download(w http.ResponseWriter, r *http.Request) {
	root, _, err := s.drive()
	if err != nil {
		refuse(w, err)
		return
	}
	defer root.Close()
	name := inside(r)
	if info, err := root.Stat(name); err != nil || !info.Mode().IsRegular() { // opening a pipe would wait
		if err == nil {
			err = fault.New("download", fault.NotExist, "this is no file")
		}
		refuse(w, err)
		return
	}
	f, err := root.Open(name)
	if err != nil {
		refuse(w, err)
		return
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		refuse(w, err)
		return
	}
	kind, _, _ := mime.ParseMediaType(mime.TypeByExtension(path.Ext(name)))
	if strings.HasPrefix(kind, "text/") || kind == "application/json" || slices.Contains(texts, path.Ext(name)) {
		kind = "text/plain"
	}
	h := w.Header()
	h.Set("Content-Security-Policy",
		"sandbox; default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'")
	h.Set("Content-Type", "application/octet-stream")
	how := "attachment"
	if r.URL.Query().Has("show") && slices.Contains(seen, kind) {
		how = "inline"
		h.Set("Content-Type", kind)
		if kind == "text/plain" {
			h.Set("Content-Type", "text/plain; charset=utf-8")
		}
	}
	h.Set("Content-Disposition", how+"; filename*=UTF-8''"+url.PathEscape(path.Base(name)))
	http.ServeContent(w, r, "", info.ModTime(), f)
}

// upload writes a file. Its name appears once all bytes are there. Without ?replace an existing file stays.
func (s *Server) upload(w http.ResponseWriter, r *http.Request) {
	root, _, err := s.drive()
	if err != nil {
		refuse(w, err)
		return
	}
	defer root.Close()
	s.uploads.RLock()
	defer s.uploads.RUnlock()
	name := inside(r)
	replace := r.URL.Query().Has("replace")
	old, err := root.Lstat(name)
	if err == nil && !replace {
		refuse(w, fs.ErrExist)
		return
	}
	part := path.Join(path.Dir(name), cluster.UploadPrefix+rand.Text())
	err = receive(root, part, r.Body, old)
	switch {
	case err != nil:
	case replace:
		err = root.Rename(part, name)
	default: // unlike a rename, a link replaces nothing that was made meanwhile
		if err = root.Link(part, name); err == nil {
			err = root.Remove(part)
		}
	}
	if err != nil {
		_ = root.Remove(part)
		refuse(w, err)
		return
	}
	w.WriteHeader(http.StatusCreated)
}

// receive writes a new file and makes it durable. If it is to replace the file old, it gets the mode of that file, and
// its owner as far as this user may give files away.
func receive(root *os.Root, name string, from io.Reader, old fs.FileInfo) error {
	mode, inherits := fs.FileMode(0o666), old != nil && old.Mode().IsRegular()
	if inherits {
		mode = 0o600
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if inherits {
		copyOwner(f, old)
		err = f.Chmod(old.Mode().Perm())
	}
	if err == nil {
		_, err = io.Copy(f, from)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (s *Server) makeFolder(w http.ResponseWriter, r *http.Request) {
	root, _, err := s.drive()
	if err != nil {
		refuse(w, err)
		return
	}
	defer root.Close()
	if err := root.Mkdir(inside(r), 0o777); err != nil {
		refuse(w, err)
		return
	}
	w.WriteHeader(http.StatusCreated)
}
