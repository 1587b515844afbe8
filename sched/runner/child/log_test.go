package child

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// faultyDrive makes the calls to a real file fail as those of a mount do.
type faultyDrive struct {
	path         string
	cutAfter     int    // accepted bytes after which the outage begins
	errno        error  // of calls during the outage
	pausesLeft   int    // until the outage ends
	duringOutage func() // may be nil
	losesBytes   bool   // the outage breaks the open handles

	isCutOff bool
	accepted int
	handles  []*faultyHandle
}

type faultyHandle struct {
	*os.File
	drive           *faultyDrive
	hasPendingError bool
	isBroken        bool
	closeCalls      int
}

func (d *faultyDrive) open(flags int) (logHandle, fs.FileInfo, error) {
	if d.isCutOff {
		return nil, nil, d.errno
	}
	f, err := os.OpenFile(d.path, flags|os.O_WRONLY|os.O_APPEND, 0o666)
	if err != nil {
		return nil, nil, err
	}

	handle := &faultyHandle{File: f, drive: d}
	d.handles = append(d.handles, handle)
	info, err := f.Stat()
	return handle, info, err
}

func (d *faultyDrive) pause() error {
	if d.pausesLeft < -10 {
		return errors.New("out of patience")
	}
	d.pausesLeft--
	if d.pausesLeft == 0 {
		d.isCutOff = false
		if d.duringOutage != nil {
			d.duringOutage()
		}
	}
	return nil
}

func (h *faultyHandle) Write(b []byte) (int, error) {
	d := h.drive
	if d.isCutOff || h.isBroken {
		return 0, d.errno
	}
	if d.accepted >= d.cutAfter || d.accepted+len(b) < d.cutAfter {
		d.accepted += len(b)
		return h.File.Write(b)
	}

	n, err := h.File.Write(b[:d.cutAfter-d.accepted])
	d.accepted += n
	d.isCutOff = true
	h.hasPendingError = true
	h.isBroken = d.losesBytes
	if err == nil && n < len(b) {
		err = d.errno
	}
	return n, err
}

func (h *faultyHandle) Sync() error {
	switch {
	case h.drive.isCutOff:
		return h.drive.errno
	case h.hasPendingError, h.isBroken:
		h.hasPendingError = false
		return syscall.EIO
	}
	return nil
}

func (h *faultyHandle) Close() error {
	h.closeCalls++
	return h.File.Close()
}

const logText = "one\ntwo\nthree\n"

// writeLogText writes logText, and returns the file's contents.
func writeLogText(t *testing.T, d *faultyDrive) (string, error) {
	t.Helper()
	w := logWriter{open: d.open, pause: d.pause}
	err := w.appendAll(os.O_CREATE, strings.NewReader(logText))

	for i, h := range d.handles {
		if h.closeCalls != 1 {
			t.Errorf("handle %d was closed %d times", i, h.closeCalls)
		}
	}
	text, _ := os.ReadFile(d.path) // a missing file is empty
	return string(text), err
}

func TestLogHasEachByteOnceAfterAnOutage(t *testing.T) {
	for _, errno := range []error{syscall.EIO, syscall.EROFS} {
		for cutAfter := 1; cutAfter <= len(logText); cutAfter++ {
			d := &faultyDrive{path: filepath.Join(t.TempDir(), "log"), cutAfter: cutAfter, errno: errno, pausesLeft: 3}

			text, err := writeLogText(t, d)

			if text != logText || err != nil {
				t.Errorf("%v after %d bytes: %q, %v", errno, cutAfter, text, err)
			}
		}
	}
}

func TestLogWhoseNameIsGoneKeepsItsFile(t *testing.T) {
	for name, tc := range map[string]struct{ from, to, successor, movedLog string }{
		"renamed":        {from: "logs/job", to: "logs/job.1", movedLog: "logs/job.1"},
		"rotated":        {from: "logs/job", to: "logs/job.1", successor: "logs/job", movedLog: "logs/job.1"},
		"folder renamed": {from: "logs", to: "old", movedLog: "old/job"},
		"folder is file": {from: "logs", to: "old", successor: "logs", movedLog: "old/job"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := os.Mkdir("logs", 0o777); err != nil {
				t.Fatal(err)
			}
			d := &faultyDrive{path: "logs/job", cutAfter: 5, errno: syscall.EIO, pausesLeft: 2}
			d.duringOutage = func() {
				os.Rename(tc.from, tc.to)
				if tc.successor != "" {
					os.WriteFile(tc.successor, nil, 0o666)
				}
			}

			atOldName, err := writeLogText(t, d)

			if moved, _ := os.ReadFile(tc.movedLog); string(moved) != logText || atOldName != "" || err != nil {
				t.Errorf("the log has %q, and its old name %q: %v", moved, atOldName, err)
			}
		})
	}
}

func TestIncompleteLogIsAnError(t *testing.T) {
	dir := t.TempDir()
	removeFile := func() { os.Remove(filepath.Join(dir, "lost, no name")) }

	for name, tc := range map[string]struct {
		drive faultyDrive
		want  error
	}{
		"lost bytes":     {faultyDrive{errno: syscall.EIO, pausesLeft: 1, losesBytes: true}, errBytesLost},
		"endless outage": {faultyDrive{errno: syscall.EIO}, syscall.EIO},
		"crashed daemon": {faultyDrive{errno: syscall.ECONNABORTED, pausesLeft: 1}, syscall.ECONNABORTED},
		"full drive":     {faultyDrive{errno: syscall.ENOSPC, pausesLeft: 1}, syscall.ENOSPC},
		"lost, no name": {
			faultyDrive{errno: syscall.EIO, pausesLeft: 1, losesBytes: true, duringOutage: removeFile},
			syscall.EIO,
		},
	} {
		tc.drive.path = filepath.Join(dir, name)
		tc.drive.cutAfter = 5

		text, err := writeLogText(t, &tc.drive)

		if !errors.Is(err, tc.want) || !strings.HasPrefix(logText[:5], text) {
			t.Errorf("%s: %q, %v; want %v", name, text, err, tc.want)
		}
	}
}
