package filepage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// outcome describes the inode or the cause of an error.
func outcome(info fs.FileInfo, err error) string {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err.Error()
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(info.Mode(), " ", info.Sys().(*syscall.Stat_t).Ino)
}

func outcomeOfOpen(f *os.File, err error) string {
	if err != nil {
		return outcome(nil, err)
	}
	defer f.Close()
	return outcome(f.Stat())
}

func TestWalkAnswersLikeRoot(t *testing.T) {
	p := newGuestFixture(t)
	p.createFiles("unlisted/b", "closed/b", "dir/dir/b")
	p.createSymlink("dir", "to-dir")
	for name, mode := range map[string]fs.FileMode{"unlisted": 0o111, "closed": 0o444} {
		if err := os.Chmod(path.Join(p.drive, name), mode); err != nil {
			t.Fatal(err)
		}
		defer os.Chmod(path.Join(p.drive, name), 0o755)
	}

	// Modes bind only a thread without capabilities. It ends with the test.
	runtime.LockOSThread()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capset(&header, &new([2]unix.CapUserData)[0]); err != nil {
		t.Fatal(err)
	}

	root := p.scope.Root
	const flag = os.O_RDONLY | syscall.O_NONBLOCK
	elements := strings.Split("a b dir to-dir to-a twice past out absolute loop pipe secret unlisted closed . .. ", " ")
	for _, first := range elements {
		for _, second := range elements {
			for _, third := range elements {
				for _, name := range []string{first + "/" + second, first + "/" + second + "/" + third} {
					got := [...]string{
						outcome(Lstat(root, name)),
						outcome(Stat(root, name)),
						outcomeOfOpen(Open(root, name, flag)),
						outcomeOfOpen(Locate(root, name)),
					}
					want := [...]string{
						outcome(root.Lstat(name)),
						outcome(root.Stat(name)),
						outcomeOfOpen(root.OpenFile(name, flag, 0)),
						outcomeOfOpen(root.Open(name + "/.")),
					}
					if got != want {
						t.Fatalf("%q: got %q, want %q", name, got, want)
					}
				}
			}
		}
	}
}

// interruptedResponse calls a function before its first bytes.
type interruptedResponse struct {
	http.ResponseWriter
	before func()
}

func (w *interruptedResponse) Write(b []byte) (int, error) {
	if w.before != nil {
		w.before()
		w.before = nil
	}
	return w.ResponseWriter.Write(b)
}

func TestZipNoticesSwapsAfterListing(t *testing.T) {
	names := []string{"top/dir/a", "top/dir/b"}
	for swap, change := range map[string]func(p pageFixture) error{
		"files become links to rescued files": func(p pageFixture) error {
			for _, name := range names {
				if err := os.Remove(path.Join(p.drive, name)); err != nil {
					return err
				}
				p.createSymlink("../../lost+found-1/a", name)
			}
			return nil
		},
		"the folder leaves the root": func(p pageFixture) error {
			return os.Rename(p.drive+"/top/dir", p.drive+"/../moved")
		},
		"a link follows the folder out of the root": func(p pageFixture) error {
			defer p.createSymlink("../../moved", "top/dir")
			return os.Rename(p.drive+"/top/dir", p.drive+"/../moved")
		},
	} {
		t.Run(swap, func(t *testing.T) {
			p := newPageFixture(t)
			p.scope = RequestAccessScope{Root: p.scope.Root, Prefix: "/", ReadOnly: true}
			p.createFiles(append(names, "lost+found-1/a")...)
			for _, name := range append(names, "lost+found-1/a") { // the answer begins during the first file
				if err := os.Truncate(path.Join(p.drive, name), 2*zipChunk); err != nil {
					t.Fatal(err)
				}
			}

			recorder := httptest.NewRecorder()
			w := &interruptedResponse{recorder, func() {
				if err := change(p); err != nil {
					t.Error(err)
				}
			}}
			func() {
				defer func() { // a download may also fail
					if v := recover(); v != nil && v != http.ErrAbortHandler {
						panic(v)
					}
				}()
				p.handler.Serve(w, httptest.NewRequest("GET", "/"+Routes+"zip/top", nil), p.scope)
			}()

			if begun := bytes.Count(recorder.Body.Bytes(), []byte("PK\x03\x04")); w.before != nil || begun < 2 {
				t.Fatalf("the answer has %d entries: %.100q", begun, recorder.Body)
			}
			if size := recorder.Body.Len(); size > 3*zipChunk {
				t.Errorf("the answer has %d bytes, so it has the second file too", size)
			}
		})
	}
}
