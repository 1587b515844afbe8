package meta

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// An identity tells whether a path still has the object that somebody has shared. That of a directory is its inode. But
// editors save a file as a new inode, so a file takes the identity of the one that it replaces.

// IdentityXattr can only be read, and is not listed. It has the identity of a file or directory, since level.Programs.
const IdentityXattr = ReservedXattrs + "identity"

const (
	refillWindow    = 5 * time.Second // an editor that has moved a file aside fills its name again
	vacatedNamesMax = 4               // in one directory
)

// fileIdentity is an inode, and the number of moves after which it had the name.
type fileIdentity struct {
	ino   Ino
	moves uint32
	// It has had several names, and may have ended at one of them. So a file inherits it only for a single name.
	wasHardLinked bool
}

func (id fileIdentity) append(b []byte) []byte {
	return wire.AppendBool(appendUints(b, uint64(id.ino), uint64(id.moves)), id.wasHardLinked)
}

func readIdentity(d *wire.Reader) fileIdentity {
	return fileIdentity{Ino(d.Uint()), d.Uint32(), d.Bool()}
}

// fileLineage is the part of an inode from which identities follow.
type fileLineage struct {
	moves        uint32       // of a file: its renames and restores
	inherited    fileIdentity // of a file that has replaced another one
	vacatedNames string       // of a directory, the oldest first; encoded, so that inodes can be compared
	lostHardLink bool         // of a file that has lost one of several names
}

// vacatedName is a name from which a file has just moved away.
type vacatedName struct {
	key      uint64 // see vacatedNameKey
	movedAt  Time
	identity fileIdentity
	movedIno Ino
}

func (l *fileLineage) append(b []byte) []byte {
	b = l.inherited.append(wire.AppendUint(b, uint64(l.moves)))
	return wire.AppendBool(wire.AppendString(b, l.vacatedNames), l.lostHardLink)
}

func readLineage(d *wire.Reader) fileLineage {
	return fileLineage{d.Uint32(), readIdentity(d), d.String(64 * vacatedNamesMax), d.Bool()}
}

// recentVacatedNames returns the vacancies that can still be filled.
func (l *fileLineage) recentVacatedNames(now Time) (list []vacatedName) {
	for d := wire.NewReader([]byte(l.vacatedNames)); d.Len() > 0 && d.Err() == nil; {
		v := vacatedName{d.Uint(), Time(d.Int()), readIdentity(d), Ino(d.Uint())}
		if time.Duration(now-v.movedAt).Abs() <= refillWindow {
			list = append(list, v)
		}
	}
	return list
}

func (l *fileLineage) setVacatedNames(list []vacatedName) {
	b := make([]byte, 0, 64*vacatedNamesMax)
	for _, v := range list[max(0, len(list)-vacatedNamesMax):] {
		b = wire.AppendInt(wire.AppendUint(b, v.key), int64(v.movedAt))
		b = wire.AppendUint(v.identity.append(b), uint64(v.movedIno))
	}
	l.vacatedNames = string(b)
}

func (n *Inode) identity() fileIdentity {
	id := n.lineage.inherited
	if id.ino == 0 {
		id = fileIdentity{ino: n.Ino, moves: n.lineage.moves + n.trash.restores}
	}
	id.wasHardLinked = id.wasHardLinked || n.lineage.lostHardLink || n.Nlink > 1
	return id
}

// takeIdentity gives n the identity of a file that it replaces, unless that could revive it at another name of n.
func (n *Inode) takeIdentity(id fileIdentity) {
	if !id.wasHardLinked || n.Nlink == 1 {
		n.lineage.inherited = id
	}
}

// Identity returns the value of IdentityXattr. The root tells drives apart.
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

// hasLineage reports whether ops maintain the identity of n.
func (a *opApplier) hasLineage(n *loadedInode) (bool, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	return n.Type == File && formatLevel >= level.Programs, err
}

func (d storedDentry) nameHash() uint64 { return uint64(d.cursor >> 8) }

// vacatedNameKey mixes the hash of a name with its mover, which is a user on one mount.
func (a *opApplier) vacatedNameKey(entry storedDentry, uid uint32) uint64 {
	const odd = 0x9e3779b97f4a7c15
	return (entry.nameHash()*odd+a.proposal.Session)*odd + uint64(uid)
}

// knownMover is flipped in the key of a vacancy whose user is the rename's Actor. Otherwise that number may be only the
// owner whom a mount gives to new files.
const knownMover = 1 << 63

// inheritVacatedName gives n the identity of the file that the same mover has just moved away from its new name, unless
// that file has been removed since. An editor keeps it until the new one is written. After a removal, n gets only a
// mark.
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

// renewIdentity gives a file with a new name an identity that it never had. One with further names keeps theirs,
// unless it has inherited that for a single name.
func (a *opApplier) renewIdentity(n *loadedInode) error {
	has, err := a.hasLineage(n)
	if has && (n.Nlink == 1 || n.lineage.inherited.wasHardLinked) {
		n.lineage = fileLineage{moves: n.lineage.moves + 1}
	}
	return err
}

// passIdentities leaves the identities of files with their names, before a rename. target may be nil.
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
