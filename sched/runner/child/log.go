package child

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"

	"dfs/net/fault/oserr"
	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
)

var errNotRegular = errors.New("it is not a regular file")

// appendLog appends the input to a file. It asks for input only when the file is open.
func appendLog(name string, tree *files.BindTree, input io.Reader) protocol.DoneReport {
	f, err := openLog(name, tree)
	if err == nil {
		_, err = io.Copy(f, input)
		err = cmp.Or(err, f.Close())
	}
	if err == nil {
		return protocol.DoneReport{End: protocol.Exited}
	}

	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // the runner names the file
		err = pathErr.Err
	}
	return protocol.DoneReport{End: protocol.Exited, ExitCode: 1, Err: err.Error()}
}

// openLog opens a regular file for appending. It creates the file and its directories if they are missing.
func openLog(name string, tree *files.BindTree) (*os.File, error) {
	p, err := tree.FindWritable(name)
	if err != nil {
		return nil, err
	}
	if err := p.Root.MkdirAll(path.Dir(p.Name), 0o777); err != nil {
		return nil, err
	}

	// Without O_NONBLOCK, the call would wait for the reader of a named pipe.
	f, err := p.Root.OpenFile(p.Name, os.O_WRONLY|os.O_APPEND|os.O_CREATE|syscall.O_NONBLOCK, 0o666)
	if oserr.Is(err, syscall.ENXIO) {
		return nil, errNotRegular
	}
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		f.Close()
		return nil, cmp.Or(err, errNotRegular)
	}
	return f, nil
}
