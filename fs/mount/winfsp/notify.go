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

// seenMax is the size of one generation of remembered paths; there are at most two.
const seenMax = 4096

// seen remembers the paths of inodes. It is safe for concurrent use.
type seen struct {
	mu       sync.Mutex
	new, old map[meta.Ino]string // when new is full, it replaces old
	pins     map[meta.Ino]pin    // open files and directories, which a program may watch for days
}

type pin struct {
	path  string
	opens int
}

func newSeen() *seen { return &seen{new: map[meta.Ino]string{}, pins: map[meta.Ino]pin{}} }

// pin remembers a path until unpin has been called as often.
func (s *seen) pin(ino meta.Ino, path string) {
	s.add(ino, path)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pins[ino] = pin{path, s.pins[ino].opens + 1}
}

func (s *seen) unpin(ino meta.Ino) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pins[ino]; p.opens > 1 {
		s.pins[ino] = pin{p.path, p.opens - 1}
	} else {
		delete(s.pins, ino)
	}
}

func (s *seen) add(ino meta.Ino, path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.new) >= seenMax {
		s.old, s.new = s.new, map[meta.Ino]string{}
	}
	s.new[ino] = path
}

func (s *seen) path(ino meta.Ino) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, ok := s.new[ino]
	if !ok {
		p, ok = s.old[ino]
	}
	if pinned, open := s.pins[ino]; !ok && open {
		return pinned.path, true
	}
	return p, ok
}

func (s *seen) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.new)
	for ino := range s.old {
		if _, again := s.new[ino]; !again {
			n++
		}
	}
	return n
}

// eventKind is the kind of a notification about a path.
type eventKind uint8

const (
	changed eventKind = iota
	fileMade
	dirMade
	fileGone
	dirGone
)

// event is a change of an inode's attributes, or of a name in a directory.
type event struct {
	ino  meta.Ino
	name string // "" for the attributes of ino
}

// eventsMax is the most events that wait. Further ones are dropped: with so many changes, programs look again anyway.
const eventsMax = 1024

// notifier sends notifications about changes.
type notifier struct {
	tree   *tree
	events chan event
	tell   func(path string, what eventKind)
}

func newNotifier(t *tree, tell func(string, eventKind)) *notifier {
	return &notifier{tree: t, events: make(chan event, eventsMax), tell: tell}
}

// changed queues the events of a change.
func (t *notifier) changed(c *meta.Change) {
	for _, n := range c.Names {
		t.enqueue(event{ino: n.Dir, name: n.Name})
	}
	for _, ino := range c.Attrs {
		t.enqueue(event{ino: ino})
	}
}

// enqueue queues an event, or drops it if its path is unknown or the queue is full. It never blocks.
func (t *notifier) enqueue(e event) {
	if _, known := t.tree.seen.path(e.ino); !known {
		return
	}
	select {
	case t.events <- e:
	default:
	}
}

// run sends notifications until ctx ends.
func (t *notifier) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-t.events:
			t.handle(ctx, e)
		}
	}
}

func (t *notifier) handle(ctx context.Context, e event) {
	at, ok := t.tree.seen.path(e.ino)
	if !ok {
		return
	}

	if e.name == "" {
		t.tell(at, changed)
		return
	}
	if t.tree.mayList(e.ino) != nil { // a watcher of a directory above would learn the name
		return
	}

	at = path.Join(at, t.tree.shown(e.name))
	now, err := t.tree.fs.Lookup(ctx, e.ino, e.name, nil)
	switch {
	case err != nil:
	case now.Inode.Ino == 0: // the type of the deleted file is unknown
		t.tell(at, fileGone)
		t.tell(at, dirGone)
	case now.Inode.Type == meta.Dir:
		t.tell(at, dirMade)
	default:
		t.tell(at, fileMade)
	}
}
