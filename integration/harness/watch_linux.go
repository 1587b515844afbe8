package harness

import (
	"bytes"
	"context"
	"encoding/binary"
	"io/fs"
	"os"
	"path"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

var eventNames = map[uint32]string{
	unix.IN_CREATE:      "CREATE",
	unix.IN_DELETE:      "DELETE",
	unix.IN_MOVED_FROM:  "MOVED_FROM",
	unix.IN_MOVED_TO:    "MOVED_TO",
	unix.IN_ATTRIB:      "ATTRIB",
	unix.IN_MODIFY:      "MODIFY",
	unix.IN_CLOSE_WRITE: "CLOSE_WRITE",
}

// TreeWatch watches a tree with inotify, and its new directories too.
type TreeWatch struct {
	root string
	file *os.File
	dirs map[int]string // by watch descriptor

	mu     sync.Mutex
	events []string
}

// InotifyEnabled reports whether the peers inherit the setting "inotify watched". Each new mount then gets a TreeWatch.
func InotifyEnabled() bool { return os.Getenv("DFS_INOTIFY") == "watched" }

// WatchTree watches root until the test ends. It leaves out the directories that it cannot reach.
func WatchTree(t testing.TB, root string) *TreeWatch {
	t.Helper()
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	w := &TreeWatch{root: root, file: os.NewFile(uintptr(fd), "inotify"), dirs: map[int]string{}}
	context.AfterFunc(t.Context(), w.Close) // a cleanup could wait for a frozen mount
	w.add(".")
	go w.read()
	return w
}

// Close ends the watch early.
func (w *TreeWatch) Close() { w.file.Close() }

// Take returns the events since its last call, in the form "CREATE dir/file".
func (w *TreeWatch) Take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	events := w.events
	w.events = nil
	return events
}

func (w *TreeWatch) add(dir string) {
	var mask uint32
	for bit := range eventNames {
		mask |= bit
	}
	conn, _ := w.file.SyscallConn() // fails only for a nil file
	_ = fs.WalkDir(os.DirFS(w.root), dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return nil
		}
		return conn.Control(func(fd uintptr) {
			if wd, err := unix.InotifyAddWatch(int(fd), path.Join(w.root, name), mask); err == nil {
				w.dirs[wd] = name
			}
		})
	})
}

func (w *TreeWatch) read() {
	buf := make([]byte, 64<<10)
	for n, err := w.file.Read(buf); err == nil; n, err = w.file.Read(buf) {
		var e unix.InotifyEvent
		for b := bytes.NewBuffer(buf[:n]); binary.Read(b, binary.NativeEndian, &e) == nil; {
			name := path.Join(w.dirs[int(e.Wd)], unix.ByteSliceToString(b.Next(int(e.Len))))
			if e.Mask&unix.IN_ISDIR != 0 && e.Mask&(unix.IN_CREATE|unix.IN_MOVED_TO) != 0 {
				w.add(name)
			}
			if kind := eventNames[e.Mask&^unix.IN_ISDIR]; kind != "" {
				w.mu.Lock()
				w.events = append(w.events, kind+" "+name)
				w.mu.Unlock()
			}
		}
	}
}

// InotifyChanges returns the number of changes that the peer's present daemon has repeated for inotify.
func (p *Peer) InotifyChanges() uint64 {
	p.cluster.t.Helper()
	if in := p.Status().Self.Inotify; in != nil {
		return in.Changes
	}
	return 0
}
