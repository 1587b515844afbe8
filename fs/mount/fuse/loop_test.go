//go:build linux

package fuse

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

func TestNameOfThePhantomFileIsOrdinary(t *testing.T) {
	var squashed atomic.Bool
	s, _ := mountDrive(t, Options{Squash: squashed.Load})
	phantomPath, otherPath := filepath.Join(s.Point(), phantomName), filepath.Join(s.Point(), "other")
	err := errors.Join(os.Chmod(s.Point(), 0o777), os.WriteFile(otherPath, nil, 0o666), os.Chmod(otherPath, 0o666))
	if err != nil {
		t.Fatal(err)
	}

	for _, squash := range []bool{false, true} {
		squashed.Store(squash)
		for call, create := range map[string]func() error{
			"create":  func() error { return os.WriteFile(phantomPath, []byte("x"), 0o644) },
			"mkdir":   func() error { return os.Mkdir(phantomPath, 0o755) },
			"mknod":   func() error { return unix.Mkfifo(phantomPath, 0o644) },
			"symlink": func() error { return os.Symlink("other", phantomPath) },
			"link":    func() error { return os.Link(otherPath, phantomPath) },
		} {
			if _, err := os.Lstat(phantomPath); !errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("before %s: %v", call, err)
			}
			err := errors.Join(create(), os.Rename(phantomPath, phantomPath+"2"),
				unix.Renameat2(unix.AT_FDCWD, phantomPath+"2", unix.AT_FDCWD, phantomPath, unix.RENAME_NOREPLACE),
				os.Remove(phantomPath))
			if err != nil {
				t.Fatalf("%s: %v", call, err)
			}
		}
	}
}

func TestAbortDuringAReadEndsTheConnection(t *testing.T) {
	for errno, want := range map[unix.Errno]bool{unix.ENODEV: true, unix.ECONNABORTED: true, unix.EINVAL: false} {
		ended := false
		l := &requestLoop{
			workers: newWorkerScheduler(1),
			log:     slog.New(slog.DiscardHandler),
			onEnded: func() {
				ended = true
			},
			done: make(chan struct{}),
		}
		l.failWorker(errno)
		if ended != want {
			t.Errorf("%v: ended is %v", errno, ended)
		}
	}
}

func TestRefusedReplyIsLoggedOnceForEachKind(t *testing.T) {
	s, _ := mountDrive(t, Options{})
	var log bytes.Buffer
	l := &requestLoop{device: s.deviceFD, log: slog.New(slog.NewTextHandler(&log, nil))}
	l.logRefusedReply(opRead, unix.ENOENT)
	l.logRefusedReply(opLookup, unix.EINVAL)
	l.logRefusedReply(opLookup, unix.EINVAL)
	l.logRefusedReply(opCreate, unix.EINVAL)

	if got := log.String(); strings.Count(got, "level=ERROR") != 2 || !strings.Contains(got, "opcode=35") {
		t.Errorf("the log has:\n%s", got)
	}
}
