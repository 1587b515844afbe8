package meta

import (
	"slices"

	"dfs/fs/acl"
)

// FileChangeEvent is one change of a file as programs see it. Change.Names only says which names have changed; an event
// also says how, such as by a rename. Events are not stored.
type FileChangeEvent struct {
	Kind FileChangeKind
	Type InodeType
	Ino  Ino
	From NameInDir // the name that the inode lost; Dir is 0 if there is none
	To   NameInDir // the name that it got; likewise
	Time Time      // by the clock of the peer that proposed the op
	// PermsBefore is set if a directory was changed or lost its name. It has the owner, mode and ACL before the event.
	PermsBefore *acl.FilePerms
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

// addEvent adds an event of n to the op's Change. If a directory loses its name, the event keeps its permissions in
// PermsBefore.
func (a *opApplier) addEvent(kind FileChangeKind, n *loadedInode, from, to NameInDir) {
	e := FileChangeEvent{Kind: kind, Type: n.Type, Ino: n.Ino, From: from, To: to, Time: Time(a.proposal.Time)}
	if to.Dir == 0 && from.Dir != 0 {
		e.PermsBefore = a.dirPerms(n)
	}
	a.change.Events = append(a.change.Events, e)
}

// dirPerms returns the owner, mode and ACL of n, or nil if n is no directory. If the ACL cannot be read, the result
// gives rights only to root, because an event must not make its op fail.
func (a *opApplier) dirPerms(n *loadedInode) *acl.FilePerms {
	if n == nil || n.Type != Dir {
		return nil
	}
	perms, err := accessOf(a.tx, &n.Inode)
	if err != nil {
		perms = acl.FilePerms{}
	}
	return &perms
}

// applyWithEvents applies op, and adds an EventChange for each named inode whose bytes or attributes it has changed.
// Ops on names add their events themselves.
func (a *opApplier) applyWithEvents(op Op) (Result, error) {
	desc := op.kind()
	if desc.Effect != Contents && desc.Effect != Xattrs {
		return desc.apply(a, op)
	}

	// The op may change the permissions, and the event needs the earlier ones.
	var permsBefore *acl.FilePerms
	target := desc.touches(op).Overwrites
	if target != 0 {
		n, _ := a.loadInode(target) // the op reports this error itself
		permsBefore = a.dirPerms(n)
	}

	r, err := desc.apply(a, op)
	if len(a.change.Events) > 0 { // the op has changed several inodes, and has added their events itself
		return r, err
	}

	for _, n := range a.inodes {
		if slices.Contains(a.change.Attrs, n.Ino) && n.Nlink > 0 {
			a.addEvent(EventChange, n, NameInDir{}, NameInDir{})
			if n.Ino == target {
				a.change.Events[len(a.change.Events)-1].PermsBefore = permsBefore
			}
		}
	}
	return r, err
}
