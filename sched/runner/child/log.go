package child

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"

	"dfs/net/fault/oserr"
	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
)

// The log outlives an outage of the drive by two promises of the mount. Bytes that a write has accepted reach their
// file later, also if an fsync has failed meanwhile. And if they never will, the handles that were open fail for good.
// So the writer repeats only the bytes that a write has refused, and asks its old handle whether the others are safe.
// It never compares contents or sizes, because other tasks may append to the same file.

// oldHandleTries is how often the old handle may fail beside a new one that works. It reports each failed flush once.
const oldHandleTries = 3

var (
	errNotRegular = errors.New("it is not a regular file")
	errReplaced   = errors.New("its name leads to another file")
	errBytesLost  = errors.New("the drive has lost some of it, or has put it into a conflict copy")
)

// logInput is the writer's connection to the runner.
type logInput interface {
	io.Reader
	Ask(name string, args json.RawMessage) (json.RawMessage, error)
}

// logHandle is an open log. *os.File is one.
type logHandle interface {
	io.WriteCloser
	Sync() error
}

// logWriter appends to a log. All its calls to the drive are made by the caller's goroutine.
type logWriter struct {
	open  func(flags int) (logHandle, fs.FileInfo, error)
	pause func() error // waits before a retry; an error: give up

	handle logHandle
	file   fs.FileInfo
}

// appendLog is the main function of a protocol.LogWriter. It asks for input only when the file is open.
func appendLog(command []string, tree *files.BindTree, input logInput) protocol.DoneReport {
	name := command[0]
	flags := os.O_CREATE
	if slices.Contains(command[1:], protocol.EmptyLog) {
		flags |= os.O_TRUNC
	}

	w := logWriter{
		open: func(flags int) (logHandle, fs.FileInfo, error) { return openLog(name, tree, flags) },
		pause: func() error {
			_, err := input.Ask(protocol.AwaitRetry, nil)
			return err
		},
	}

	err := w.appendAll(flags, input)
	if err == nil {
		return protocol.DoneReport{End: protocol.Exited}
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // the runner names the file
		err = pathErr.Err
	}
	return protocol.DoneReport{End: protocol.Exited, ExitCode: 1, Err: err.Error()}
}

// appendAll opens the file with flags, and returns nil when it has all of the input.
func (w *logWriter) appendAll(flags int, input io.Reader) (err error) {
	w.handle, w.file, err = w.open(flags)
	if err != nil {
		return err
	}
	defer func() { w.handle.Close() }()

	if _, err := io.Copy(w, input); err != nil {
		return err
	}

	// A close that fails would leave no handle to ask.
	err = w.handle.Sync()
	if isOutage(err) {
		return w.reopen(err)
	}
	return err
}

// Write implements io.Writer. It waits during an outage.
func (w *logWriter) Write(b []byte) (written int, err error) {
	for {
		n, err := w.handle.Write(b[written:])
		written += n
		if !isOutage(err) {
			return written, err
		}
		if err := w.reopen(err); err != nil {
			return written, err
		}
	}
}

// isOutage reports whether err may come from a mount that is cut off. A write with such an error has had no effect.
// That is unknown after other errors, such as that of a crashed daemon.
func isOutage(err error) bool { return oserr.Is(err, syscall.EIO, syscall.EROFS) }

// reopen replaces the handle, which has failed with err. It returns nil when the file has all accepted bytes.
//
// If the name no longer leads to the file, as after a rotation, the handle stays. Then no second handle can tell lost
// bytes from an outage that goes on, so only pause ends the wait.
func (w *logWriter) reopen(err error) error {
	oldFailures := 0
	for isOutage(err) && w.pause() == nil {
		var fresh logHandle
		fresh, err = w.openAgain()
		if isOutage(err) {
			continue
		}

		err = w.handle.Sync()
		if fresh == nil {
			continue
		}
		if err == nil {
			w.handle.Close()
			w.handle = fresh
			return nil
		}

		fresh.Close()
		oldFailures++
		if oldFailures == oldHandleTries {
			return errBytesLost
		}
	}
	return err
}

// openAgain returns another handle of the same file, with which an fsync has succeeded.
func (w *logWriter) openAgain() (logHandle, error) {
	handle, file, err := w.open(0)
	if err != nil {
		return nil, err
	}

	err = errReplaced
	if os.SameFile(file, w.file) {
		err = handle.Sync()
	}
	if err != nil {
		handle.Close()
		return nil, err
	}
	return handle, nil
}

// openLog opens a regular file for appending. With os.O_CREATE, it creates the file and its directories.
func openLog(name string, tree *files.BindTree, flags int) (*os.File, fs.FileInfo, error) {
	p, err := tree.FindWritable(name)
	if err != nil {
		return nil, nil, err
	}
	if flags&os.O_CREATE != 0 {
		if err := p.Root.MkdirAll(path.Dir(p.Name), 0o777); err != nil {
			return nil, nil, err
		}
	}

	// Without O_NONBLOCK, the call would wait for the reader of a named pipe.
	f, err := p.Root.OpenFile(p.Name, flags|os.O_WRONLY|os.O_APPEND|syscall.O_NONBLOCK, 0o666)
	if oserr.Is(err, syscall.ENXIO) {
		return nil, nil, errNotRegular
	}
	if err != nil {
		return nil, nil, err
	}

	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		f.Close()
		return nil, nil, cmp.Or(err, errNotRegular)
	}
	return f, info, nil
}
