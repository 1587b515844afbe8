package dashboard

import (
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
	"syscall"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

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
	case errors.Is(err, fs.ErrPermission), oserr.Is(err, syscall.EROFS):
		code = http.StatusForbidden
	case errors.Is(err, fs.ErrExist):
		code = http.StatusConflict
	}
	text := err.Error()
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		text = at.Err.Error()
	} else if at, ok := errors.AsType[*os.LinkError](err); ok {
		text = at.Err.Error()
	} else if _, ok := errors.AsType[refusal](err); ok {
		code = http.StatusBadRequest
	}
	http.Error(w, text, code)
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
