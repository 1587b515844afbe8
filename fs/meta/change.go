package meta

import (
	"dfs/blockstore"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// Change is the effect of one applied log entry. Code that must react to the log subscribes to the Changes. After the
// installation of a snapshot there are no Changes for the skipped entries, and subscribers are only told the index of
// the snapshot.
type Change struct {
	Index     uint64
	Session   uint64            // the proposer; 0 if the entry has ops of several sessions
	Attrs     []Ino             // inodes with changed attributes, parents included
	Data      []DataChange      // files with changed bytes
	Writes    []WrittenRanges   // the bytes that programs have replaced
	Names     []NameChange      // names that were created or removed, or now refer to another inode
	Events    []FileChangeEvent // what programs have done, in order
	Orphaned  []Ino             // inodes that lost their last name
	Trashed   []Ino             // those of them that the trash keeps
	Gone      []Ino             // deleted inodes
	Delegated []Ino             // new inodes that are delegated to Session
	Acquired  []AcquiredInode   // existing inodes that are delegated to Session from now on
	Ended     []Ino             // inodes whose delegation ended
	Freed     []FreedSpan       // blocks that no map names any more
	Added     []InodeExtentPair // new records of maps, and records with changed peers
	Remapped  []Ino             // files whose maps got records, also by rewriting that programs do not see
	Locked    []Ino             // inodes with changed locks or waiting requests
	Contested []Ino             // those of them that now have an exclusive lock or a waiting request
	Woken     []GrantedLockWait // waiting requests for locks that were granted
	Members   bool              // the list of members, or the data about a member, changed
	NewLayout bool              // an inode may have got another layout
	Local     bool              // the entry touched only inodes delegated to Session
	Batched   bool              // the entry is a Batch, whose mount has already shown its ops to programs
	// ShowsEarlier is set if an op of the entry failed, was repeated or changed nothing. The reply to such an op may
	// reveal any earlier change. For example, fault.Exist reveals that a name was created.
	ShowsEarlier bool

	NewWriteBackRule bool // a rule was set, or a directory has got another parent or owner

	QuotaChanged []Ino // delegated inodes that now count for another quota
	// UsesQuota says that the op takes room that a quota limits. OpsThatFit is the number of such ops, this one
	// included, for which the quotas had room, or 0 if ops of this type differ in size. A mount reads both after
	// Overlay.Try, to decide whether the op must go through the log.
	UsesQuota  bool
	OpsThatFit int64
	// KeepsVersion says that the log will keep a version of the file that the op empties. It is set only by
	// Overlay.Try, and only in write-back trees.
	KeepsVersion bool
}

// DataChange says that the bytes of a file changed. Normally the writer's kernel may keep its cached pages, because
// they contain the write. If the field Merged is set, that kernel must drop its pages like all others. This has two
// causes: another session has written to the file since the writer's previous write, or an append has put the bytes at
// an offset that the writer's kernel did not expect.
type DataChange struct {
	Ino    Ino
	Merged bool
}

// NameChange is a changed name. Child is the inode to which the name referred before the change. For a new name, Child
// is the new inode.
type NameChange struct {
	Dir   Ino
	Name  string
	Child Ino
}

// FreedSpan is a run of blocks that no file uses any more. The listed peers must delete their replicas of it.
type FreedSpan struct {
	Span  blockstore.Span
	Peers []cluster.PeerID

	shared bool // other records may use the same blocks, so the blocks have reference counts
}

// ChangeOf returns the effect of one log entry on the metadata as one Change. If the entry has ops of several sessions,
// Session is 0 and every DataChange is Merged, so that all kernels drop their pages.
func ChangeOf(e state.AppliedEntry) Change {
	c := Change{Index: e.Index, ShowsEarlier: e.ShowsEarlier}
	first := true
	for _, ch := range e.Changes {
		switch what := ch.What.(type) {
		case *state.ClusterChangeSummary:
			c.Members = c.Members || what.Members
		case *Change:
			if first {
				c.Session = what.Session
				c.Local = what.Local
				first = false
			} else if c.Session != what.Session {
				c.Session = 0
			}
			c.Local = c.Local && what.Local
			c.merge(what)
		}
	}

	if c.Session == 0 {
		for i := range c.Data {
			c.Data[i].Merged = true
		}
	}
	return c
}

// merge adds the lists and the flags Members, NewLayout and NewWriteBackRule of o to c. The caller combines the other
// fields.
func (c *Change) merge(o *Change) {
	c.Attrs = append(c.Attrs, o.Attrs...)
	c.Data = append(c.Data, o.Data...)
	c.Writes = append(c.Writes, o.Writes...)
	c.Names = append(c.Names, o.Names...)
	c.Events = append(c.Events, o.Events...)
	c.Orphaned = append(c.Orphaned, o.Orphaned...)
	c.Trashed = append(c.Trashed, o.Trashed...)
	c.Gone = append(c.Gone, o.Gone...)
	c.Delegated = append(c.Delegated, o.Delegated...)
	c.Acquired = append(c.Acquired, o.Acquired...)
	c.Ended = append(c.Ended, o.Ended...)
	c.Freed = append(c.Freed, o.Freed...)
	c.Added = append(c.Added, o.Added...)
	c.Remapped = append(c.Remapped, o.Remapped...)
	c.Locked = append(c.Locked, o.Locked...)
	c.Contested = append(c.Contested, o.Contested...)
	c.Woken = append(c.Woken, o.Woken...)
	c.QuotaChanged = append(c.QuotaChanged, o.QuotaChanged...)
	c.Members = c.Members || o.Members
	c.NewLayout = c.NewLayout || o.NewLayout
	c.NewWriteBackRule = c.NewWriteBackRule || o.NewWriteBackRule
}

// orNil returns c as the state machine reports it: an untyped nil if nothing has changed.
func (c *Change) orNil() any {
	if len(c.Attrs)+len(c.Data)+len(c.Names)+len(c.Orphaned)+len(c.Gone)+len(c.Delegated)+len(c.Acquired)+
		len(c.Ended)+len(c.Freed)+len(c.Added)+len(c.Locked)+len(c.QuotaChanged) == 0 && !c.Members &&
		!c.NewWriteBackRule {
		return nil
	}
	return c
}
