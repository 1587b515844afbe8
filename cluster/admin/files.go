package admin

import (
	"context"
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"time"

	"dfs/net/bytetext"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// FileKeeper is a Node that stores and reads whole files without a mount.
type FileKeeper interface {
	// PutFile stores the bytes of t, and returns when they and their name are synced.
	PutFile(ctx context.Context, ask FileAsk, t Transfer) error
	// GetFile calls found, and then writes the file's bytes to t.
	GetFile(ctx context.Context, path string, t Transfer, found func(FileEntry) error) error
	// ListFiles returns the entries of a directory in any order, or the one of another file.
	ListFiles(ctx context.Context, path string) ([]FileEntry, error)
}

// Transfer is the connection that carries the bytes of a file.
type Transfer interface {
	io.ReadWriter
	Interrupt() // makes waiting reads and writes fail
}

// FileAsk names a file. The other fields are for PutFile.
type FileAsk struct {
	Path    Path        `json:"path"`
	Mode    fs.FileMode `json:"mode,omitempty"`  // of a file that replaces none
	Umask   fs.FileMode `json:"umask,omitempty"` // for missing directories
	Size    int64       `json:"size,omitempty"`  // the expected bytes; 0: unknown
	Replace bool        `json:"replace,omitempty"`
}

// FileEntry describes one name in a directory.
type FileEntry struct {
	Name  bytetext.Text `json:"name"`
	Mode  fs.FileMode   `json:"mode"` // type and permissions
	Size  int64         `json:"size"`
	Mtime time.Time     `json:"mtime"`
}

// withFiles adds the verbs of a FileKeeper to h. No kernel checks their rights, so only the owner's socket has them.
func withFiles(h http.Handler, n Node) http.Handler {
	k, ok := n.(FileKeeper)
	if !ok {
		return h
	}
	mux := http.NewServeMux()
	mux.Handle("/", h)
	serve := func(verb string, answer func(context.Context, FileAsk, Transfer) error) {
		mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, r *http.Request) {
			var ask FileAsk
			localrpc.ServeStream(w, r, askMax, &ask, func(s *localrpc.Stream) error {
				return answer(r.Context(), ask, s)
			})
		})
	}
	serve("file-put", k.PutFile)
	serve("file-get", func(ctx context.Context, ask FileAsk, t Transfer) error {
		return k.GetFile(ctx, string(ask.Path), t, func(e FileEntry) error {
			head, err := json.Marshal(e)
			if err == nil {
				_, err = t.Write(head)
			}
			return err
		})
	})
	serve("file-list", func(ctx context.Context, ask FileAsk, t Transfer) error {
		entries, err := k.ListFiles(ctx, string(ask.Path))
		if err != nil {
			return err
		}
		return json.NewEncoder(t).Encode(entries)
	})
	return mux
}

// PutFile stores src as a file, and returns when it is synced. After an error of src nothing is stored.
func (c *Client) PutFile(ctx context.Context, ask FileAsk, src io.Reader) error {
	answer, err := c.rpc.Stream(ctx, "file-put", ask, src)
	if err != nil {
		return err
	}
	return answer.Close()
}

// GetFile calls use with the description of a file and its bytes.
func (c *Client) GetFile(ctx context.Context, path string, use func(FileEntry, io.Reader) error) error {
	answer, err := c.rpc.Stream(ctx, "file-get", FileAsk{Path: Path(path)}, nil)
	if err != nil {
		return err
	}
	defer answer.Close()
	var e FileEntry
	rest, err := localrpc.ReadHead(answer, askMax, &e)
	if err != nil {
		return fault.Wrap("file get", err)
	}
	return use(e, rest)
}

// ListFiles implements the method of FileKeeper.
func (c *Client) ListFiles(ctx context.Context, path string) (entries []FileEntry, err error) {
	answer, err := c.rpc.Stream(ctx, "file-list", FileAsk{Path: Path(path)}, nil)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	err = json.NewDecoder(answer).Decode(&entries)
	return entries, fault.Wrap("file list", err)
}
