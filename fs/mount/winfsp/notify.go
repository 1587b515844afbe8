package winfsp

import (
	"context"
	"path"
	"sync"

	"dfs/fs/meta"
)

// Notifications. Windows identifies a changed file by its path, the drive by its inode. So this package remembers the
// last known path of a few thousand recently used inodes, and reports changes under that path. The path may be old by
// then, or the inode forgotten. Then a program looks in vain, or sees the change when it next looks. Nothing waits for
// these notifications, and nothing relies on them.

// pathCacheMax is the size of one generation of remembered paths; there are at most two.
const pathCacheMax = 4096

// inodeToPathCache remembers the paths of inodes. It is safe for concurrent use.
type inodeToPathCache struct {
	mu                sync.Mutex
	current, previous map[meta.Ino]string             // when current is full, it replaces previous
	openPaths         map[meta.Ino]refCountedOpenPath // open files and directories, which a program may watch for days
}

type refCountedOpenPath struct {
	path  string
	opens int
}

func newPathCache() *inodeToPathCache {
	return &inodeToPathCache{current: map[meta.Ino]string{}, openPaths: map[meta.Ino]refCountedOpenPath{}}
}

// pin remembers a path until unpin has been called as often.
func (c *inodeToPathCache) pin(ino meta.Ino, path string) {
	c.add(ino, path)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.openPaths[ino] = refCountedOpenPath{path, c.openPaths[ino].opens + 1}
}

func (c *inodeToPathCache) unpin(ino meta.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.openPaths[ino]; p.opens > 1 {
		c.openPaths[ino] = refCountedOpenPath{p.path, p.opens - 1}
	} else {
		delete(c.openPaths, ino)
	}
}

func (c *inodeToPathCache) add(ino meta.Ino, path string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.current) >= pathCacheMax {
		c.previous, c.current = c.current, map[meta.Ino]string{}
	}
	c.current[ino] = path
}

func (c *inodeToPathCache) path(ino meta.Ino) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.current[ino]
	if !ok {
		p, ok = c.previous[ino]
	}
	if pinned, open := c.openPaths[ino]; !ok && open {
		return pinned.path, true
	}
	return p, ok
}

func (c *inodeToPathCache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.current)
	for ino := range c.previous {
		if _, again := c.current[ino]; !again {
			n++
		}
	}
	return n
}

// eventKind is the kind of a notification about a path.
type eventKind uint8

const (
	eventChanged eventKind = iota
	eventFileCreated
	eventDirCreated
	eventFileRemoved
	eventDirRemoved
)

// changeEvent is a change of an inode's attributes, or of a name in a directory.
type changeEvent struct {
	ino  meta.Ino
	name string // "" for the attributes of ino
}

// eventsMax is the most events that wait. Further ones are dropped: with so many changes, programs look again anyway.
const eventsMax = 1024

// changeNotifier sends notifications about changes.
type changeNotifier struct {
	fs     *pathFS
	events chan changeEvent
	notify func(path string, what eventKind)
}

func newChangeNotifier(t *pathFS, notify func(string, eventKind)) *changeNotifier {
	return &changeNotifier{fs: t, events: make(chan changeEvent, eventsMax), notify: notify}
}

// enqueueChange queues the events of a change.
func (cn *changeNotifier) enqueueChange(c *meta.Change) {
	for _, n := range c.Names {
		cn.enqueue(changeEvent{ino: n.Dir, name: n.Name})
	}
	for _, ino := range c.Attrs {
		cn.enqueue(changeEvent{ino: ino})
	}
}

// enqueue queues an event, or drops it if its path is unknown or the queue is full. It never blocks.
func (cn *changeNotifier) enqueue(e changeEvent) {
	if _, known := cn.fs.paths.path(e.ino); !known {
		return
	}
	select {
	case cn.events <- e:
	default:
	}
}

// run sends notifications until ctx ends.
func (cn *changeNotifier) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-cn.events:
			cn.handle(ctx, e)
		}
	}
}

func (cn *changeNotifier) handle(ctx context.Context, e changeEvent) {
	target, ok := cn.fs.paths.path(e.ino)
	if !ok {
		return
	}

	if e.name == "" {
		cn.notify(target, eventChanged)
		return
	}
	if cn.fs.checkList(e.ino) != nil { // a watcher of a directory above would learn the name
		return
	}

	target = path.Join(target, cn.fs.shownName(e.name))
	entry, err := cn.fs.fs.Lookup(ctx, e.ino, e.name, nil)
	switch {
	case err != nil:
	case entry.Inode.Ino == 0: // the type of the deleted file is unknown
		cn.notify(target, eventFileRemoved)
		cn.notify(target, eventDirRemoved)
	case entry.Inode.Type == meta.Dir:
		cn.notify(target, eventDirCreated)
	default:
		cn.notify(target, eventFileCreated)
	}
}
