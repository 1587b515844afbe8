package meta

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// An identity tells whether a path still leads to the file or directory that somebody has shared by a link. A
// directory's identity is its inode. A file's cannot be, because editors save a file as a new inode. So a file inherits
// the identity of the file that it replaces, and gets a new one when it moves to another name.

// IdentityXattr is the extended attribute with the identity of a file or directory, since level.Programs. It can only
// be read, and is not listed.
const IdentityXattr = ReservedXattrs + "identity"

const (
	refillWindow    = 5 * time.Second // time in which an editor that has moved a file aside fills its name again
	vacatedNamesMax = 4               // vacated names that one directory remembers
)

// fileIdentity is an identity: the inode that had it first, and how often that inode had moved by then.
type fileIdentity struct {
	ino   Ino
	moves uint32
	// wasHardLinked says that the identity has been at several names, and may have ended at one of them. So only a file
	// with a single name may inherit it.
	wasHardLinked bool
}

func (id fileIdentity) append(b []byte) []byte {
	return wire.AppendBool(appendUints(b, uint64(id.ino), uint64(id.moves)), id.wasHardLinked)
}

func readIdentity(d *wire.Reader) fileIdentity {
	return fileIdentity{Ino(d.Uint()), d.Uint32(), d.Bool()}
}

// fileLineage has the fields of an inode from which identities follow.
type fileLineage struct {
	moves        uint32       // of a file: its renames and restores
	inherited    fileIdentity // of a file that has replaced another one
	vacatedNames string       // of a directory, oldest first; encoded, so that inodes stay comparable
	lostHardLink bool         // of a file that has lost one of several names
}

// vacatedName is a name from which a file has just moved away. A file that takes the name within refillWindow inherits
// the identity.
type vacatedName struct {
	key      uint64 // see vacatedNameKey
	movedAt  Time
	identity fileIdentity // of the file before it moved
	movedIno Ino
}

func (l *fileLineage) append(b []byte) []byte {
	b = l.inherited.append(wire.AppendUint(b, uint64(l.moves)))
	return wire.AppendBool(wire.AppendString(b, l.vacatedNames), l.lostHardLink)
}

func readLineage(d *wire.Reader) fileLineage {
	return fileLineage{d.Uint32(), readIdentity(d), d.String(64 * vacatedNamesMax), d.Bool()}
}

// recentVacatedNames returns the directory's vacated names that are within refillWindow of now.
func (l *fileLineage) recentVacatedNames(now Time) []vacatedName {
	// This function is inlined, so the list stays on the caller's stack. passIdentities adds one name.
	return l.appendRecentVacatedNames(make([]vacatedName, 0, vacatedNamesMax+1), now)
}

func (l *fileLineage) appendRecentVacatedNames(list []vacatedName, now Time) []vacatedName {
	for d := wire.NewReader([]byte(l.vacatedNames)); d.Len() > 0 && d.Err() == nil; {
		v := vacatedName{d.Uint(), Time(d.Int()), readIdentity(d), Ino(d.Uint())}
		if time.Duration(now-v.movedAt).Abs() <= refillWindow {
			list = append(list, v)
		}
	}
	return list
}

// setVacatedNames stores the last vacatedNamesMax names of list.
func (l *fileLineage) setVacatedNames(list []vacatedName) {
	b := make([]byte, 0, 64*vacatedNamesMax)
	for _, v := range list[max(0, len(list)-vacatedNamesMax):] {
		b = wire.AppendInt(wire.AppendUint(b, v.key), int64(v.movedAt))
		b = wire.AppendUint(v.identity.append(b), uint64(v.movedIno))
	}
	if l.vacatedNames != string(b) { // the comparison allocates nothing
		l.vacatedNames = string(b)
	}
}

// identity returns the identity that n has inherited, or else its own.
func (n *Inode) identity() fileIdentity {
	id := n.lineage.inherited
	if id.ino == 0 {
		id = fileIdentity{ino: n.Ino, moves: n.lineage.moves + n.trash.restores}
	}
	id.wasHardLinked = id.wasHardLinked || n.lineage.lostHardLink || n.Nlink > 1
	return id
}

// takeIdentity gives n the identity of a file that it replaces. It does nothing if both have had several names, because
// the identity could come back at a name where it has ended.
func (n *Inode) takeIdentity(id fileIdentity) {
	if !id.wasHardLinked || n.Nlink == 1 {
		n.lineage.inherited = id
	}
}

// Identity returns the value of IdentityXattr. It includes the creation time of the root, which tells drives apart.
func (n *Inode) Identity(root *Inode) []byte {
	id := n.identity()
	return fmt.Appendf(nil, "%x-%d-%d", root.Btime, id.ino, id.moves)
}

// LastingIdentity returns the part of a directory's Identity that stays when it comes back from the trash.
func LastingIdentity(identity string) string {
	return identity[:max(0, strings.LastIndexByte(identity, '-'))]
}

// WasMoved reports whether a file has been renamed.
func (n *Inode) WasMoved() bool { return n.lineage.moves > 0 }

// HasReplaced reports whether a file got its name from another one, as in an editor's save.
func (n *Inode) HasReplaced() bool { return n.lineage.inherited.ino != 0 }

// hasLineage reports whether ops maintain the lineage of n: it must be a file, and the level at least level.Programs.
func (a *opApplier) hasLineage(n *loadedInode) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return n.Type == File && formatLevel >= level.Programs, err
}

// nameHash returns the part of the entry's cursor that comes from its name.
func (d storedDentry) nameHash() uint64 { return uint64(d.cursor >> 8) }

// vacatedNameKey returns a hash of a name, the op's session and a user. So only the same user on the same mount can
// refill a vacated name.
func (a *opApplier) vacatedNameKey(entry storedDentry, uid uint32) uint64 {
	const odd = 0x9e3779b97f4a7c15
	return (entry.nameHash()*odd+a.proposal.Session)*odd + uint64(uid)
}

// knownMover is a bit that is flipped in vacatedName.key if the user in the key is the rename's Actor. Otherwise that
// user may be only the owner whom a mount gives to new files.
const knownMover = 1 << 63

// inheritVacatedName gives n, which gets the name entry in dir, the identity of the file that the same user has just
// moved away from that name. That file must still have a name, because an editor keeps it until the new one is written.
// If the name's last file was removed instead, n is only marked as its replacement.
func (a *opApplier) inheritVacatedName(dir, n *loadedInode, entry storedDentry, uid uint32, at Time) error {
	if n.Type == File && dir.saveTracking.justRemoved(entry, at) {
		n.saveTracking.replacedAnother = true
	}

	if dir.lineage.vacatedNames == "" {
		return nil
	}

	key := a.vacatedNameKey(entry, uid)
	var refilledName vacatedName
	dir.lineage.setVacatedNames(slices.DeleteFunc(dir.lineage.recentVacatedNames(at), func(v vacatedName) bool {
		fills := v.key == key || v.key == key^knownMover
		if fills {
			refilledName = v
		}
		return fills
	}))
	if refilledName.movedIno == 0 || n.Type != File {
		return nil
	}

	moved, exists, err := getInode(a.tx, refilledName.movedIno)
	if !exists || moved.Nlink == 0 {
		return err
	}
	n.takeIdentity(refilledName.identity)

	var mover Actor
	if refilledName.key != key {
		mover = ActorOf(uid)
	}
	return a.recordMovedAside(&moved, n, NameInDir{dir.Ino, entry.name}, at, mover)
}

// renewIdentity gives a file that moves to a new name an identity that it never had. A file with further names keeps
// its identity, which these names still need, unless it has inherited that for a single name.
func (a *opApplier) renewIdentity(n *loadedInode) error {
	has, err := a.hasLineage(n)
	if has && (n.Nlink == 1 || n.lineage.inherited.wasHardLinked) {
		n.lineage = fileLineage{moves: n.lineage.moves + 1}
	}
	return err
}

// passIdentities updates the identities for a rename of n, so that they stay with the names: n takes that of its new
// name, and the old name remembers n's former one. target is the inode that has the new name, or nil. Call it before
// the entries change.
func (a *opApplier) passIdentities(
	op Rename, oldDir, newDir *loadedInode, old, newEntry storedDentry, n, target *loadedInode,
) error {
	if has, err := a.hasLineage(n); !has {
		if err == nil && op.Flags == RenameExchange {
			target.Aside = MovedAside{}
			err = a.renewIdentity(target)
		}
		return err
	}

	oldIdentity := n.identity()
	n.saveTracking.successor = 0
	from := NameInDir{oldDir.Ino, old.name}
	to := NameInDir{newDir.Ino, newEntry.name}
	n.Aside.followRename(from, to)

	if err := a.renewIdentity(n); err != nil {
		return err
	}
	if err := a.inheritVacatedName(newDir, n, newEntry, op.UID, op.Time); err != nil {
		return err
	}

	if target != nil && target.Type == File {
		n.takeIdentity(target.identity())
		if op.Flags == RenameExchange {
			target.takeIdentity(oldIdentity)
			target.Aside = MovedAside{}
			if err := a.passHoldInExchange(&n.Inode, &target.Inode); err != nil {
				return err
			}
			return a.recordExchangeAsSave(n, target, to, op.Time, op.By)
		}
	}

	// The old name is free now. An editor may be about to fill it with the new version.
	if op.Flags != RenameExchange {
		vacated := vacatedName{a.vacatedNameKey(old, op.UID), op.Time, oldIdentity, n.Ino}
		if op.By != 0 && op.By == ActorOf(op.UID) {
			vacated.key ^= knownMover
		}
		oldDir.lineage.setVacatedNames(append(oldDir.lineage.recentVacatedNames(op.Time), vacated))
	}
	return nil
}
