package dashboard

import (
	"context"
	"io"
	"net/http"
	"path"
	"strconv"

	"dfs/cluster/admin"
	"dfs/cmd/internal/web/filepage"
)

// FileTransfer is the route of "dfsctl file", which carries whole files with or without a mount. Paths begin with a
// slash.
type FileTransfer interface {
	PutFile(ctx context.Context, req admin.FileAsk, src io.Reader) error
	GetFile(ctx context.Context, path string, use func(admin.FileEntry, io.Reader) error) error
	RemoveFile(ctx context.Context, path string) error
	MakePrivateDir(ctx context.Context, path string) error
}

// withFiles returns the handler of a route that needs a session and a FileTransfer.
func (s *Server) withFiles(handle func(http.ResponseWriter, *http.Request, FileTransfer) error) http.Handler {
	return s.requireSession(func(w http.ResponseWriter, r *http.Request) {
		s.uploadsMu.RLock()
		defer s.uploadsMu.RUnlock()
		files, err := s.opts.Files(r.Context())
		if err == nil {
			err = handle(w, r, files)
		}
		if err != nil {
			filepage.WriteError(w, err)
		}
	})
}

// handleGetFile sends a file as a download.
func handleGetFile(w http.ResponseWriter, r *http.Request, files FileTransfer) error {
	name := path.Join("/", requestPath(r))
	return files.GetFile(r.Context(), name, func(e admin.FileEntry, src io.Reader) error {
		filepage.SetFileHeaders(w, "application/octet-stream", "attachment", path.Base(name))
		w.Header().Set("Content-Length", strconv.FormatInt(e.Size, 10))
		if _, err := io.CopyN(w, src, e.Size); err != nil {
			panic(http.ErrAbortHandler) // the text of an error would become a part of the file
		}
		return nil
	})
}

// handlePutFile stores a file, unless its name is taken.
func (s *Server) handlePutFile(w http.ResponseWriter, r *http.Request, files FileTransfer) error {
	req := admin.FileAsk{
		Path:  admin.Path(path.Join("/", requestPath(r))),
		Mode:  0o666 &^ s.opts.Umask,
		Umask: s.opts.Umask,
		Size:  max(r.ContentLength, 0),
		Mtime: mtimeOf(r),
	}
	if err := files.PutFile(r.Context(), req, r.Body); err != nil {
		return err
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}
