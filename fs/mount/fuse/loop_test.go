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
	name, other := filepath.Join(s.Point(), phantomName), filepath.Join(s.Point(), "other")
	err := errors.Join(os.Chmod(s.Point(), 0o777), os.WriteFile(other, nil, 0o666), os.Chmod(other, 0o666))
	if err != nil {
		t.Fatal(err)
	}

	for _, squash := range []bool{false, true} {
		squashed.Store(squash)
		for what, create := range map[string]func() error{
			"create":  func() error { return os.WriteFile(name, []byte("x"), 0o644) },
			"mkdir":   func() error { return os.Mkdir(name, 0o755) },
			"mknod":   func() error { return unix.Mkfifo(name, 0o644) },
			"symlink": func() error { return os.Symlink("other", name) },
			"link":    func() error { return os.Link(other, name) },
		} {
			if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("before %s: %v", what, err)
			}
			err := errors.Join(create(), os.Rename(name, name+"2"),
				unix.Renameat2(unix.AT_FDCWD, name+"2", unix.AT_FDCWD, name, unix.RENAME_NOREPLACE), os.Remove(name))
			if err != nil {
				t.Fatalf("%s: %v", what, err)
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
