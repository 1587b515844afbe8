package dashboard

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"time"

	"dfs/cmd/internal/web/filepage"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// openDrive opens the mounted drive. No name leads out of it, also not by way of links.
func (s *Server) openDrive() (*os.Root, error) {
	point, err := s.opts.Mount()
	if err != nil {
		return nil, err
	}
	return os.OpenRoot(point + string(filepath.Separator)) // "X:" alone is where a program is on that drive
}

// requestPath returns the path of a request, relative to the drive.
func requestPath(r *http.Request) string { return filepage.CleanRelative(r.PathValue("path")) }

// commandPath returns how commands name a file. Its path is written as in a link, because JSON cannot carry all names.
func (s *Server) commandPath(link string) (string, error) {
	name, err := url.PathUnescape(link)
	if err != nil {
		return "", fault.WrapKind("open "+link, fault.Invalid, err)
	}
	point, err := s.opts.Mount()
	if errors.Is(err, ErrNoMount) {
		return path.Join("/", name), nil
	}
	return filepath.Join(point, filepath.FromSlash(filepage.CleanRelative(name))), err
}

// dirVersion returns a value that changes whenever the names in a directory change.
func (s *Server) dirVersion(link string) commandResult {
	name, err := url.PathUnescape(link)
	if err != nil {
		return commandResult{Code: 1, Err: err.Error()}
	}
	root, err := s.openDrive()
	if err != nil {
		return commandResult{Code: 1, Err: err.Error()}
	}
	defer root.Close()
	info, err := root.Stat(filepage.CleanRelative(name))
	if err != nil {
		return commandResult{Code: 1, Err: err.Error()}
	}
	return commandResult{Out: strconv.FormatInt(info.ModTime().UnixNano(), 10)}
}

// handleBrowse passes a request on to the page for files.
func (s *Server) handleBrowse(w http.ResponseWriter, r *http.Request) {
	root, err := s.openDrive()
	if err != nil {
		filepage.WriteError(w, err)
		return
	}
	defer root.Close()
	s.filePage.Serve(w, r, filepage.RequestAccessScope{
		Root:      root,
		Prefix:    "/",
		Title:     "Drive",
		History:   true,
		Dashboard: true,
	})
}

// handleUpload writes a file. Its name appears once all bytes are there. Without ?replace an existing file stays.
func (s *Server) handleUpload(w http.ResponseWriter, r *http.Request) {
	root, err := s.openDrive()
	if err != nil {
		filepage.WriteError(w, err)
		return
	}
	defer root.Close()

	s.uploadsMu.RLock()
	defer s.uploadsMu.RUnlock()

	name := filepage.MatchSpelling(root, requestPath(r))
	replace := r.URL.Query().Has("replace")
	old, err := root.Lstat(name)
	if err == nil && !replace {
		filepage.WriteError(w, fs.ErrExist)
		return
	}

	tempName := path.Join(path.Dir(name), cluster.UploadPrefix+rand.Text())
	err = receiveFile(root, tempName, r, old)
	switch {
	case err != nil:
	case replace:
		err = root.Rename(tempName, name)
	default: // unlike a rename, a link replaces nothing that was made meanwhile
		if err = root.Link(tempName, name); err == nil {
			err = root.Remove(tempName)
		}
	}
	if err != nil {
		_ = root.Remove(tempName)
		filepage.WriteError(w, err)
		return
	}
	w.WriteHeader(http.StatusCreated)
}

// mtimeOf returns the date that an uploaded file has on the browser's machine, or else the zero time.
func mtimeOf(r *http.Request) time.Time {
	seconds, err := strconv.ParseInt(r.Header.Get("X-OC-Mtime"), 10, 34) // the range of the drive's times
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}

// receiveFile writes a new file and makes it durable. If it is to replace the file old, it gets the mode of that file,
// and its owner as far as this user may give files away.
func receiveFile(root *os.Root, name string, r *http.Request, old fs.FileInfo) error {
	mode := fs.FileMode(0o666)
	inheritsMode := old != nil && old.Mode().IsRegular()
	if inheritsMode {
		mode = 0o600
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if inheritsMode {
		copyOwner(f, old)
		err = f.Chmod(old.Mode().Perm())
	}
	if err == nil {
		_, err = io.Copy(f, r.Body)
	}
	if err == nil {
		err = root.Chtimes(name, time.Time{}, mtimeOf(r))
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func (s *Server) handleMakeFolder(w http.ResponseWriter, r *http.Request) {
	root, err := s.openDrive()
	if err != nil {
		filepage.WriteError(w, err)
		return
	}
	defer root.Close()
	if err := root.Mkdir(filepage.MatchSpelling(root, requestPath(r)), 0o777); err != nil {
		filepage.WriteError(w, err)
		return
	}
	w.WriteHeader(http.StatusCreated)
}
