package control

import (
	"bytes"
	"context"
	"io"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

// unmountedFileClient is the way to the files of a peer without a mount.
type unmountedFileClient interface {
	PutFile(ctx context.Context, ask admin.FileAsk, src io.Reader) error
	FetchFile(ctx context.Context, ask admin.FileAsk, use func(admin.FileEntry, io.Reader) error) error
}

var _ unmountedFileClient = (*admin.Client)(nil)

// errOpenPort keeps the files of a peer without a mount from everybody who can log in to its machine.
var errOpenPort = fault.Advise(
	fault.New("plane file", fault.Permission, "a peer without a mount serves files only on a port with a token"),
	"dfsd config set plane-open false, or use dfsctl file")

// putUnmounted stores a file through the daemon. A client of the port need not be the peer's owner, so the daemon
// checks the rights as a kernel would.
func (d fileReadWriteJSONAPI) putUnmounted(ctx context.Context, name string, data []byte) error {
	if d.tokenOptional {
		return errOpenPort
	}

	req := admin.FileAsk{
		Path:        admin.Path("/" + name),
		Mode:        0o644,
		Umask:       0o022,
		Size:        int64(len(data)),
		Replace:     true,
		CheckRights: true,
	}
	return daemonFileError(name, d.daemon.PutFile(ctx, req, bytes.NewReader(data)))
}

// getUnmounted reads a file through the daemon, with the same rights as putUnmounted.
func (d fileReadWriteJSONAPI) getUnmounted(ctx context.Context, name string) (data []byte, err error) {
	if d.tokenOptional {
		return nil, errOpenPort
	}

	req := admin.FileAsk{Path: admin.Path("/" + name), CheckRights: true}
	err = d.daemon.FetchFile(ctx, req, func(file admin.FileEntry, content io.Reader) (err error) {
		if file.Size > FileMax {
			return tooBigError(name, file.Size)
		}
		data, err = io.ReadAll(content)
		return err
	})
	return data, daemonFileError(name, err)
}

// daemonFileError gives an error of the daemon the kind that fileError gives to the same error of a mount.
func daemonFileError(name string, err error) error {
	if err == nil {
		return nil
	}

	switch fault.KindOf(err) {
	case fault.NotExist:
		return fault.New("plane file", fault.NotExist, "%s", name)
	case fault.NoSpace, fault.Quota:
		return noRoomError(name, err)
	case fault.ReadOnly:
		return permissionError(name, err)
	case fault.IsDir, fault.NotDir, fault.NameTooLong, fault.Refused, fault.Other:
		return fault.New("plane file", fault.Invalid, "%s: %v", name, err)
	}
	return err
}
