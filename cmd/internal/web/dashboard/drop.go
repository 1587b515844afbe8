package dashboard

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cmd/internal/web/filepage"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	dropExtentsMax = 4096 // of a dropped file, unless it has the largest unit; every peer keeps a record of each
	largestUnit    = blockstore.MaxBlocks * blockstore.Size
)

// handleDrop stores a file in a new private folder with the layout of ?policy, ?copies and ?unit. The header Drive-Path
// of the answer has its path, written as in a link.
func (s *Server) handleDrop(w http.ResponseWriter, r *http.Request, files FileTransfer) error {
	ctx := r.Context()
	name := r.PathValue("name")
	if name == "." || name == ".." || strings.ContainsAny(name, "/\x00"+string(filepath.Separator)) {
		return filepage.BadRequestError("that is no name of a file")
	}

	layout, err := dropLayout(r.URL.Query(), r.ContentLength)
	if err != nil {
		return err
	}
	dir, err := s.makeDropFolder(ctx, files)
	if err != nil {
		return err
	}

	file := path.Join(dir, name)
	_, err = s.runCommandAt(ctx, dir, "layout", "set", "{}", layout)
	if err == nil {
		req := admin.FileAsk{
			Path:  admin.Path(file),
			Mode:  0o600,
			Umask: 0o077,
			Size:  r.ContentLength,
			Mtime: mtimeOf(r),
		}
		err = files.PutFile(ctx, req, r.Body)
	}
	if err != nil {
		removeEmptyDir(ctx, files, dir)
		return err
	}

	w.Header().Set("Drive-Path", escapePath(file))
	w.WriteHeader(http.StatusCreated)
	return nil
}

// dropLayout returns the text for "layout set", which checks the rest.
func dropLayout(q url.Values, size int64) (string, error) {
	unit, unitErr := strconv.ParseInt(q.Get("unit"), 10, 32)
	copies, copiesErr := strconv.Atoi(q.Get("copies"))
	switch {
	case unitErr != nil || copiesErr != nil || strings.Contains(q.Get("policy"), "=") || size < 0:
		return "", filepage.BadRequestError("a drop needs a policy, copies, a unit and a length")
	case unit < largestUnit && size > unit*dropExtentsMax:
		return "", filepage.BadRequestError(fmt.Sprintf("that unit gives more than %d extents", dropExtentsMax))
	}
	return fmt.Sprintf("copies=%d,policy=%s,unit=%d", copies, q.Get("policy"), unit), nil
}

// makeDropFolder makes the folder of a drop at the top of the drive, or else in the one that setup gives each person.
func (s *Server) makeDropFolder(ctx context.Context, files FileTransfer) (string, error) {
	dir := time.Now().Format("/drop-20060102-150405-") + strings.ToLower(rand.Text()[:4])
	err := s.makePrivateDir(ctx, files, dir)
	if !errors.Is(err, fault.Permission) {
		return dir, err
	}
	if me, userErr := user.Current(); userErr == nil {
		if own := path.Join("/", me.Username, dir); s.makePrivateDir(ctx, files, own) == nil {
			return own, nil
		}
	}
	return "", fmt.Errorf("cannot make a private folder: %w", err)
}

// makePrivateDir makes a directory, and checks its mode, because a shared folder gives its group the owner's rights.
func (s *Server) makePrivateDir(ctx context.Context, files FileTransfer, dir string) error {
	if err := files.MakePrivateDir(ctx, dir); err != nil {
		return err
	}
	var st admin.FileStat
	out, err := s.runCommandAt(ctx, dir, "stat", "{}", "--json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &st)
	}
	if err == nil && !strings.HasSuffix(st.Mode, "00") {
		err = fault.New("drop", fault.Permission, "others could open a new folder in %q", path.Dir(dir))
	}
	if err != nil {
		removeEmptyDir(ctx, files, dir)
	}
	return err
}

// removeEmptyDir removes the folder of a failed drop, also after the browser has gone. A daemon may still be removing
// the draft in it. A folder with a file stays.
func removeEmptyDir(ctx context.Context, files FileTransfer, dir string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	for errors.Is(files.RemoveFile(ctx, dir), fault.NotEmpty) {
		if !clock.Sleep(ctx, time.Second) {
			return
		}
	}
}

// runCommandAt runs a command in which {} stands for a path in the drive, and returns its output.
func (s *Server) runCommandAt(ctx context.Context, name string, args ...string) (string, error) {
	fullPath, err := s.commandPath(escapePath(name))
	if err != nil {
		return "", err
	}
	args[slices.Index(args, "{}")] = fullPath
	result := s.runCommand(ctx, args, "")
	if result.Code != 0 {
		return "", filepage.BadRequestError(result.Err)
	}
	return result.Out, nil
}

// escapePath writes a path that begins with a slash as in a link.
func escapePath(name string) string { return (&url.URL{Path: name}).EscapedPath()[1:] }
