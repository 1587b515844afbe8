package watch

import (
	"errors"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// pastTree is the tree as it was before one of the events that have led to a state. It reads only the inodes that it is
// asked for.
type pastTree struct {
	view           *meta.StateView
	events         []LoggedEvent
	upcomingEvents map[meta.Ino][]int // positions of the events of an inode that have not been passed
	inodes         map[meta.Ino]*pastInode
}

// pastInode is an inode in the past.
type pastInode struct {
	names  []meta.NameInDir
	access []acl.FilePerms // of a directory: the rights to it at this point, and after each later change
}

// newPastTree returns the tree before events. v is the state after the last one.
func newPastTree(v *meta.StateView, events []LoggedEvent) *pastTree {
	p := &pastTree{view: v, events: events, upcomingEvents: map[meta.Ino][]int{}, inodes: map[meta.Ino]*pastInode{}}
	for i, e := range events {
		if e.Kind != meta.EventChange || e.PermsBefore != nil {
			p.upcomingEvents[e.Ino] = append(p.upcomingEvents[e.Ino], i)
		}
	}
	return p
}

// advance moves to the point after the next event, which has the position i.
func (p *pastTree) advance(i int) {
	e := p.events[i]
	if list := p.upcomingEvents[e.Ino]; len(list) > 0 && list[0] == i {
		p.upcomingEvents[e.Ino] = list[1:]
	}
	if n := p.inodes[e.Ino]; n != nil {
		n.rename(e.From, e.To)
		if e.PermsBefore != nil {
			n.access = n.access[1:]
		}
	}
}

func (p *pastInode) rename(from, to meta.NameInDir) {
	if i := slices.Index(p.names, from); i >= 0 {
		p.names = slices.Delete(p.names, i, i+1)
	}
	if to.Dir != 0 {
		p.names = append(p.names, to)
	}
}

// inode returns an inode at the present point.
func (p *pastTree) inode(ino meta.Ino) (*pastInode, error) {
	if n := p.inodes[ino]; n != nil {
		return n, nil
	}

	past := &pastInode{access: []acl.FilePerms{{}}}
	st, err := p.view.Stat(ino)
	if err == nil && st.Type == meta.Dir {
		past.access[0], err = p.view.Access(st)
	}
	if err == nil {
		past.names, _, err = p.view.Names(ino)
	}
	if err != nil && !errors.Is(err, fault.NotExist) {
		return nil, err
	}

	// Undo the later events, newest first.
	for _, i := range slices.Backward(p.upcomingEvents[ino]) {
		e := p.events[i]
		past.rename(e.To, e.From)
		if e.PermsBefore != nil {
			past.access = append(past.access, *e.PermsBefore)
		}
	}
	slices.Reverse(past.access)

	p.inodes[ino] = past
	return past, nil
}

// pathElem is a name in a path, with the rights to the directory that has the name.
type pathElem struct {
	name string
	dir  *acl.FilePerms
}

// depthMax limits the directories above an event. Deeper ones count as outside of every watched path.
const depthMax = 4096

// pathTo returns the path from the root to e, or nil if there is none.
func (p *pastTree) pathTo(e meta.NameInDir) (elems []pathElem, err error) {
	for e.Dir != 0 && len(elems) < depthMax {
		dir, err := p.inode(e.Dir)
		if err != nil {
			return nil, err
		}
		elems = append(elems, pathElem{e.Name, &dir.access[0]})
		if e.Dir == meta.Root {
			slices.Reverse(elems)
			return elems, nil
		}
		if len(dir.names) == 0 {
			break
		}
		e = dir.names[0]
	}
	return nil, nil
}
