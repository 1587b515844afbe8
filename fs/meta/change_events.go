package meta

import (
	"slices"

	"dfs/fs/acl"
)

// FileChangeEvent is one change of a file as programs see it. Unlike Change.Names, events say what has happened. They
// are not stored.
type FileChangeEvent struct {
	Kind FileChangeKind
	Type InodeType
	Ino  Ino
	From NameInDir // the name that it lost; Dir is 0 if there is none
	To   NameInDir // the name that it got
	Time Time      // by the clock of the peer that proposed the op
	// Was is set if a directory was changed or lost its name. It has the owner, mode and ACL before the event.
	Was *acl.FilePerms
}

// FileChangeKind says what has happened to the inode of a FileChangeEvent.
type FileChangeKind uint8

const (
	EventCreate  FileChangeKind = iota + 1 // it got a further name, or its first one
	EventChange                            // its bytes or attributes changed, but not by a change of its entries
	EventRemove                            // it lost a name
	EventRename                            // one of its names moved
	EventReplace                           // it lost a name to the rename that follows
	// one of its names moved, and the previous or next event has the opposite move
	EventExchange
)

// addEvent lists an event of n.
func (a *opApplier) addEvent(kind FileChangeKind, n *loadedInode, from, to NameInDir) {
	e := FileChangeEvent{Kind: kind, Type: n.Type, Ino: n.Ino, From: from, To: to, Time: Time(a.proposal.Time)}
	if to.Dir == 0 && from.Dir != 0 {
		e.Was = a.dirAccess(n)
	}
	a.change.Events = append(a.change.Events, e)
}

// dirAccess returns the present rights to n, or nil if it is no directory. Events must not make an op fail, so only
// root has rights to a directory whose ACL cannot be read.
func (a *opApplier) dirAccess(n *loadedInode) *acl.FilePerms {
	if n == nil || n.Type != Dir {
		return nil
	}
	f, err := accessOf(a.tx, &n.Inode)
	if err != nil {
		f = acl.FilePerms{}
	}
	return &f
}

// applyWithEvents applies op, and lists the events of changed bytes and attributes. The ops on names list their own.
func (a *opApplier) applyWithEvents(op Op) (Result, error) {
	desc := op.kind()
	if desc.Effect != Contents && desc.Effect != Xattrs {
		return desc.apply(a, op)
	}

	// The op may change the rights, and the event needs the earlier ones.
	var accessBefore *acl.FilePerms
	target := desc.touches(op).Overwrites
	if target != 0 {
		n, _ := a.loadInode(target) // the op meets the same error
		accessBefore = a.dirAccess(n)
	}

	r, err := desc.apply(a, op)
	if len(a.change.Events) > 0 { // it has changed several inodes, and has listed them
		return r, err
	}

	for _, n := range a.inodes {
		if slices.Contains(a.change.Attrs, n.Ino) && n.Nlink > 0 {
			a.addEvent(EventChange, n, NameInDir{}, NameInDir{})
			if n.Ino == target {
				a.change.Events[len(a.change.Events)-1].Was = accessBefore
			}
		}
	}
	return r, err
}
