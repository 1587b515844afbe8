package syncer

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/clock"
	"dfs/net/fspath"
)

const (
	nameEvents = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE
	selfEvents = unix.IN_DELETE_SELF | unix.IN_MOVE_SELF | unix.IN_UNMOUNT
	watchMask  = nameEvents | selfEvents | unix.IN_MODIFY | unix.IN_CLOSE_WRITE | unix.IN_ATTRIB |
		unix.IN_ONLYDIR | unix.IN_DONT_FOLLOW | unix.IN_EXCL_UNLINK

	readPause = 10 * time.Millisecond // lets the kernel merge the events of a program's many writes
)

// treeWatcher reports the changes in a local tree. A directory is reported after it has got its watch, so no change
// falls between the two. Directories for which the kernel has no watch left are reported at intervals.
type treeWatcher struct {
	root         string
	isIgnored    func(dir string) bool
	listener     pathChangeListener
	fd           int
	inotifyFile  *os.File // nil if the kernel has refused it
	atWatchLimit atomic.Bool

	mu               sync.Mutex
	dev, ino         uint64         // of the root; zero while it is missing
	dirByWatch       map[int]string // by watch descriptor
	unwatchedDirs    map[string]bool
	sawUnreadableDir bool // some directory was unreadable
}

// newTreeWatcher returns a watch that begins with checkRoot.
func newTreeWatcher(root string, ignores func(string) bool, listener pathChangeListener) *treeWatcher {
	w := &treeWatcher{
		root:          root,
		isIgnored:     ignores,
		listener:      listener,
		dirByWatch:    map[int]string{},
		unwatchedDirs: map[string]bool{},
	}
	var err error
	w.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		w.inotifyFile = os.NewFile(uintptr(w.fd), "inotify")
	}
	return w
}

// limitNote tells people why changes are noticed late, or is empty.
func (w *treeWatcher) limitNote() string {
	if !w.atWatchLimit.Load() {
		return ""
	}
	advice := "sudo sysctl fs.inotify.max_user_watches=1000000"
	if w.inotifyFile == nil {
		advice = "sudo sysctl fs.inotify.max_user_instances=1024, and a restart of the sync service"
	}
	return fmt.Sprintf("inotify is at its limit, so some changes are noticed only once a minute; the cure: %s", advice)
}

// run reports events until ctx ends.
func (w *treeWatcher) run(ctx context.Context) {
	var readerWG sync.WaitGroup
	if w.inotifyFile != nil {
		readerWG.Go(func() { w.readEvents(ctx) })
	}

	for clock.Sleep(ctx, pollInterval) {
		w.pollUnwatched()
	}

	w.mu.Lock()
	w.fd = -1
	w.mu.Unlock()
	w.inotifyFile.Close()
	readerWG.Wait()
}

func (w *treeWatcher) readEvents(ctx context.Context) {
	buffer := make([]byte, 256<<10)
	for clock.Sleep(ctx, readPause) {
		n, err := w.inotifyFile.Read(buffer)
		if err != nil { // it is closed
			return
		}
		for b, word := buffer[:n], binary.NativeEndian.Uint32; len(b) > 0; { // the kernel returns whole events
			end := unix.SizeofInotifyEvent + word(b[12:])
			w.handleEvent(int(int32(word(b))), word(b[4:]),
				string(bytes.TrimRight(b[unix.SizeofInotifyEvent:end], "\x00")))
			b = b[end:]
		}
	}
}

func (w *treeWatcher) handleEvent(wd int, mask uint32, name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	dir, known := w.dirByWatch[wd]
	name = path.Join(dir, name)

	switch {
	case mask&unix.IN_Q_OVERFLOW != 0: // not rewatchTree, whose own events could fill the queue again
		w.watchTree(".")
		w.listener.pathChanged(".")
	case !known:
	case mask&unix.IN_IGNORED != 0:
		delete(w.dirByWatch, wd)
	case mask&selfEvents != 0:
		if dir == "." {
			w.dev, w.ino = 0, 0
			w.listener.pathChanged(".")
		}
	case mask&unix.IN_ISDIR == 0 || mask&unix.IN_DELETE != 0:
		w.listener.pathChanged(name)
	case mask&unix.IN_MOVE != 0: // also for the old name, which an exchange gives another directory
		w.rewatchTree(name)
	case mask&unix.IN_CREATE != 0:
		w.watchTree(name)
		w.listener.pathChanged(name)
	default:
		if w.sawUnreadableDir {
			w.watchTree(name)
		}
		w.listener.rightsChanged(name)
	}
}

// checkRoot starts again if the path leads to another directory than before. No event tells of a disk that is mounted.
func (w *treeWatcher) checkRoot() {
	w.mu.Lock()
	defer w.mu.Unlock()
	var st unix.Stat_t
	_ = unix.Stat(w.root, &st) // a missing root has zeros
	if uint64(st.Dev) != w.dev || st.Ino != w.ino {
		w.dev, w.ino = uint64(st.Dev), st.Ino
		w.rewatchTree(".")
	}
}

// pollUnwatched reports the directories without a watch, and tries to give them one.
func (w *treeWatcher) pollUnwatched() {
	w.checkRoot()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dir := range slices.Collect(maps.Keys(w.unwatchedDirs)) {
		delete(w.unwatchedDirs, dir)
		w.watchTree(dir)
		w.listener.pathChanged(dir)
	}
	w.atWatchLimit.Store(len(w.unwatchedDirs) > 0)
}

// rewatchTree replaces the watches of a tree, and reports it.
func (w *treeWatcher) rewatchTree(top string) {
	for wd, dir := range w.dirByWatch {
		if fspath.IsWithin(dir, top) {
			_, _ = unix.InotifyRmWatch(w.fd, uint32(wd)) // it may be gone with its directory
			delete(w.dirByWatch, wd)
		}
	}
	w.watchTree(top)
	w.listener.pathChanged(top)
}

// watchTree watches a tree, without the file systems that are mounted in it.
func (w *treeWatcher) watchTree(dir string) {
	var st unix.Stat_t
	fullPath := w.root + "/" + dir
	if w.isIgnored(dir) || (unix.Lstat(fullPath, &st) == nil && uint64(st.Dev) != w.dev) {
		return
	}

	var entries []os.DirEntry
	wd, err := unix.InotifyAddWatch(w.fd, fullPath, watchMask)
	if err == nil {
		w.dirByWatch[wd] = dir
		entries, err = os.ReadDir(fullPath)
	}

	switch {
	case err == nil, errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR): // an event follows
	case errors.Is(err, unix.EACCES):
		w.sawUnreadableDir = true
	default:
		w.unwatchedDirs[dir] = true
		if errors.Is(err, unix.ENOSPC) || w.inotifyFile == nil {
			w.atWatchLimit.Store(true)
		}
	}

	for _, e := range entries {
		if e.IsDir() {
			w.watchTree(path.Join(dir, e.Name()))
		}
	}
}
