package control

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"dfs/net/drafts"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/guest"
)

// fileReadWriteJSONAPI reads and writes files of the drive.
type fileReadWriteJSONAPI struct {
	mount         func() string // where the drive is mounted, "" if it is not
	daemon        unmountedFileClient
	tokenOptional bool // clients need no token
}

func (d fileReadWriteJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{"PUT_FILE": d.put, "GET_FILE": d.get}
}

// fileName returns the path of a message within the drive.
func fileName(f *jsonRequestFieldReader) (string, error) {
	name := strings.TrimPrefix(path.Clean("/"+f.firstText("path", "filename")), "/")
	if f.err != nil {
		return "", f.err
	}
	if name == "" {
		return "", fault.New("plane file", fault.Invalid, "the field path names no file")
	}
	return name, nil
}

// fileError gives an error of the mount one of the kinds that the protocol documents.
func fileError(name string, err error) error {
	for errors.Unwrap(err) != nil { // the paths in it are those of this machine, not the client's
		err = errors.Unwrap(err)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fault.New("plane file", fault.NotExist, "%s", name)
	case errors.Is(err, fs.ErrPermission), oserr.Is(err, syscall.EROFS):
		return permissionError(name, err)
	case oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT):
		return noRoomError(name, err)
	case oserr.Is(err, syscall.EIO, syscall.ENOTCONN, syscall.ETIMEDOUT, syscall.EHOSTUNREACH):
		return fault.New("plane file", fault.Unreachable, "%s: %v", name, err)
	}
	return fault.New("plane file", fault.Invalid, "%s: %v", name, err)
}

func permissionError(name string, cause error) error {
	err := fault.New("plane file", fault.Permission, "%s: %v", name, cause)
	return fault.Advise(err, "use a path for which the daemon's user has the right")
}

func noRoomError(name string, cause error) error {
	err := fault.New("plane file", fault.Quota, "%s: %v", name, cause)
	return fault.Advise(err, "delete files, or see dfsctl status")
}

func tooBigError(name string, size int64) error {
	return fault.New("plane file", fault.TooBig,
		"%s has %d bytes, at most %d fit into a message: read it on a mount", name, size, FileMax)
}

// put replaces a whole file at once, and answers after the sync.
func (d fileReadWriteJSONAPI) put(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	data, err := base64.StdEncoding.DecodeString(f.text("data"))
	if err != nil {
		return nil, fault.New("plane file", fault.Invalid, "data is not base64")
	}
	if len(data) > FileMax {
		return nil, fault.New("plane file", fault.TooBig,
			"%d bytes, at most %d in a message: write it on a mount", len(data), FileMax)
	}

	name, err := fileName(f)
	if err != nil {
		return nil, err
	}

	ctx = context.WithoutCancel(ctx) // all bytes have arrived, so they are stored even if the client leaves
	if mount := d.mount(); mount != "" {
		err = guest.Do(func() error { return putMounted(ctx, mount, name, data) })
	} else {
		err = d.putUnmounted(ctx, name, data)
	}
	if err != nil {
		return nil, err
	}
	return map[string]any{"type": "FILE_RESPONSE", "path": "/" + name, "size": len(data)}, nil
}

func putMounted(ctx context.Context, mount, name string, data []byte) error {
	root, err := os.OpenRoot(mount)
	if err != nil {
		return fault.WrapKind("plane file", fault.Unreachable, err)
	}
	defer root.Close()

	if dir := path.Dir(name); dir != "." {
		if err := root.MkdirAll(dir, 0o755); err != nil {
			return fileError(name, err)
		}
	}
	if info, err := root.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fault.New("plane file", fault.Invalid, "%s exists and is not a regular file", name)
	}

	opts := drafts.AtomicWriteOptions{
		Mode:       0o644,
		Size:       int64(len(data)),
		Replace:    true,
		BestEffort: true,
		UseUmask:   true,
	}
	if _, err := drafts.Store(ctx, root, name, bytes.NewReader(data), opts); err != nil {
		return fileError(name, err)
	}
	return nil
}

func (d fileReadWriteJSONAPI) get(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	name, err := fileName(f)
	if err != nil {
		return nil, err
	}

	var data []byte
	if mount := d.mount(); mount != "" {
		data, err = getMounted(mount, name)
	} else {
		data, err = d.getUnmounted(ctx, name)
	}
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"type": "FILE_RESPONSE",
		"path": "/" + name,
		"size": len(data),
		"data": base64.StdEncoding.EncodeToString(data),
	}, nil
}

func getMounted(mount, name string) ([]byte, error) {
	root, err := os.OpenRoot(mount)
	if err != nil {
		return nil, fault.WrapKind("plane file", fault.Unreachable, err)
	}
	defer root.Close()

	info, err := root.Stat(name)
	if err != nil {
		return nil, fileError(name, err)
	}
	if !info.Mode().IsRegular() {
		return nil, fault.New("plane file", fault.Invalid, "%s is not a regular file", name)
	}
	if info.Size() > FileMax {
		return nil, tooBigError(name, info.Size())
	}

	data, err := root.ReadFile(name)
	if err != nil {
		return nil, fileError(name, err)
	}
	return data, nil
}
