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

// FileStream is the connection that carries the bytes of a file.
type FileStream interface {
	io.ReadWriter
	Interrupt() // makes waiting reads and writes fail
}

// FileAsk names a file.
type FileAsk struct {
	Path Path `json:"path"`
	// CheckRights limits a put or a get to the rights that the caller would have on a mount.
	CheckRights bool `json:"check_rights,omitempty"`

	// For PutFile:
	Mode    fs.FileMode `json:"mode,omitempty"`  // of a file that replaces none
	Umask   fs.FileMode `json:"umask,omitempty"` // for missing directories
	Size    int64       `json:"size,omitempty"`  // the expected bytes; 0: unknown
	Replace bool        `json:"replace,omitempty"`
	Mtime   time.Time   `json:"mtime,omitzero"` // zero: the time of the last write
}

// FileEntry describes one name in a directory.
type FileEntry struct {
	Name  bytetext.Text `json:"name"`
	Mode  fs.FileMode   `json:"mode"` // type and permissions
	Size  int64         `json:"size"`
	Mtime time.Time     `json:"mtime"`
}

// FileHandler stores and reads whole files, without a mount.
type FileHandler interface {
	// PutFile stores the bytes of t, and returns when they and their name are synced.
	PutFile(ctx context.Context, ask FileAsk, t FileStream) error
	// GetFile calls found, and then writes the file's bytes to t.
	GetFile(ctx context.Context, ask FileAsk, t FileStream, found func(FileEntry) error) error
	// ListFiles returns the entries of a directory in any order, or the one of another file.
	ListFiles(ctx context.Context, path string) ([]FileEntry, error)
	// RemoveFile removes a file, a link or an empty directory.
	RemoveFile(ctx context.Context, path string) error
	// MakePrivateDir makes a directory with the mode 0700. It returns fault.Exist if the name is taken.
	MakePrivateDir(ctx context.Context, path string) error
}

// streamHandler returns the handler of a verb that takes over the connection. No kernel checks the rights to its files,
// so such a verb belongs on the private socket.
func streamHandler(answer func(FileHandler, context.Context, FileAsk, FileStream) error) serveFunc[FileHandler] {
	return func(_ *controlServer, h FileHandler, w http.ResponseWriter, r *http.Request) {
		var ask FileAsk
		localrpc.ServeStream(w, r, requestBytesMax, &ask, func(s *localrpc.Stream) error {
			return answer(h, r.Context(), ask, s)
		})
	}
}

var putFileVerb = registerVerb(verbSpec[FileHandler, noReply]{
	name:   "file-put",
	access: privateSocket,
	serve:  streamHandler(FileHandler.PutFile),
})

// PutFile stores src as a file, and returns when it is synced. After an error of src nothing is stored.
func (c *Client) PutFile(ctx context.Context, ask FileAsk, src io.Reader) error {
	answer, err := c.rpc.Stream(ctx, putFileVerb.name, ask, src)
	if err != nil {
		return err
	}
	return answer.Close()
}

var getFileVerb = registerVerb(verbSpec[FileHandler, FileEntry]{
	name:   "file-get",
	access: privateSocket,
	serve: streamHandler(func(h FileHandler, ctx context.Context, ask FileAsk, stream FileStream) error {
		return h.GetFile(ctx, ask, stream, func(e FileEntry) error {
			head, err := json.Marshal(e)
			if err == nil {
				_, err = stream.Write(head)
			}
			return err
		})
	}),
})

// GetFile calls use with the description of a file and its bytes.
func (c *Client) GetFile(ctx context.Context, path string, use func(FileEntry, io.Reader) error) error {
	return c.FetchFile(ctx, FileAsk{Path: Path(path)}, use)
}

// FetchFile is GetFile for a whole question.
func (c *Client) FetchFile(ctx context.Context, ask FileAsk, use func(FileEntry, io.Reader) error) error {
	answer, err := c.rpc.Stream(ctx, getFileVerb.name, ask, nil)
	if err != nil {
		return err
	}
	defer answer.Close()
	var entry FileEntry
	rest, err := localrpc.ReadHead(answer, requestBytesMax, &entry)
	if err != nil {
		return fault.Wrap("file get", err)
	}
	return use(entry, rest)
}

var listFilesVerb = registerVerb(verbSpec[FileHandler, []FileEntry]{
	name:   "file-list",
	access: privateSocket,
	serve: streamHandler(func(h FileHandler, ctx context.Context, ask FileAsk, stream FileStream) error {
		entries, err := h.ListFiles(ctx, string(ask.Path))
		if err != nil {
			return err
		}
		return json.NewEncoder(stream).Encode(entries)
	}),
})

func (c *Client) ListFiles(ctx context.Context, path string) (entries []FileEntry, err error) {
	answer, err := c.rpc.Stream(ctx, listFilesVerb.name, FileAsk{Path: Path(path)}, nil)
	if err != nil {
		return nil, err
	}
	defer answer.Close()
	err = json.NewDecoder(answer).Decode(&entries)
	return entries, fault.Wrap("file list", err)
}

// nameVerb describes a verb that changes one name.
func nameVerb(name string, change func(FileHandler, context.Context, string) error) *verbSpec[FileHandler, noReply] {
	return registerVerb(verbSpec[FileHandler, noReply]{
		name:   name,
		access: privateSocket,
		answer: func(h FileHandler, r verbCall) (noReply, error) {
			return nil, change(h, r.ctx, r.path())
		},
	})
}

var removeFileVerb = nameVerb("file-remove", FileHandler.RemoveFile)

func (c *Client) RemoveFile(ctx context.Context, path string) error {
	return removeFileVerb.send(ctx, c, verbArgs{Path: Path(path)}, nil)
}

var makePrivateDirVerb = nameVerb("file-mkdir", FileHandler.MakePrivateDir)

func (c *Client) MakePrivateDir(ctx context.Context, path string) error {
	return makePrivateDirVerb.send(ctx, c, verbArgs{Path: Path(path)}, nil)
}
