package dashboard

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"dfs/cmd/internal/copying/carry"
	"dfs/cmd/internal/web/filepage"
	"dfs/net/cluster"
	"dfs/net/fault/oserr"
)

// changePath answers a request that changes the name in its path.
func (s *Server) changePath(w http.ResponseWriter, r *http.Request, fn func(root *os.Root, name string) error) {
	root, err := s.openDrive()
	if err != nil {
		filepage.WriteError(w, err)
		return
	}
	defer root.Close()
	if name := requestPath(r); name == "." {
		err = filepage.BadRequestError("that is the whole drive")
	} else {
		err = fn(root, name)
	}
	if err != nil {
		filepage.WriteError(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// handleMove gives a name the path ?to. Only with ?replace does it take the place of a file, and never that of a
// directory.
func (s *Server) handleMove(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	s.changePath(w, r, func(root *os.Root, from string) error {
		to := filepage.MatchTargetSpelling(root, from, filepage.CleanRelative(q.Get("to")))
		switch {
		case to == ".":
			return filepage.BadRequestError("the new name is missing")
		case strings.HasPrefix(to, from+"/"):
			return filepage.BadRequestError("a folder cannot be moved into itself")
		case to == from:
			return nil
		}

		err := rename(root, from, to, q.Has("replace"))
		if !oserr.Is(err, syscall.EXDEV) {
			return err
		}

		// A rename cannot cross the border of a quota or of a shared folder, so the tree is copied.
		tempPath := path.Join(path.Dir(to), cluster.UploadPrefix+rand.Text())
		defer root.RemoveAll(tempPath)
		err = carry.Move(r.Context(), root, from, tempPath, func() error {
			return rename(root, tempPath, to, q.Has("replace"))
		})
		if why, ok := errors.AsType[carry.MoveRefusedError](err); ok {
			return filepage.BadRequestError(why)
		}
		return err
	})
}

func rename(root *os.Root, from, to string, replace bool) error {
	switch err := renameNoReplace(root, from, to); {
	case !errors.Is(err, fs.ErrExist):
		return err
	case isDir(root, from) || isDir(root, to):
		return filepage.BadRequestError("the name is taken, and folders are neither replaced nor merged")
	case isSameFile(root, from, to):
		return filepage.BadRequestError("both names are the same file")
	case !replace:
		return err
	}
	return root.Rename(from, to)
}

func isDir(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	return err == nil && info.IsDir()
}

// isSameFile reports whether from is another name of the file to, or a symbolic link to it. Such a link would take the
// place of the only name that has the bytes.
func isSameFile(root *os.Root, from, to string) bool {
	source, err := os.Stat(filepath.Join(root.Name(), filepath.FromSlash(from))) // a root follows no absolute link
	target, terr := root.Lstat(to)
	return err == nil && terr == nil && os.SameFile(source, target)
}

// handleRemove deletes a name. Only with ?all does it delete a directory that is not empty. It follows no links.
func (s *Server) handleRemove(w http.ResponseWriter, r *http.Request) {
	s.changePath(w, r, func(root *os.Root, name string) error {
		if _, err := root.Lstat(name); err != nil || !r.URL.Query().Has("all") {
			return root.Remove(name) // unlike RemoveTree, it reports a missing name
		}
		return filepage.RemoveTree(root, name)
	})
}
