package meta

import (
	"crypto/sha256"
	"slices"

	"dfs/cluster/level"
	"dfs/fs/acl"
	"dfs/net/wire"
)

// The search for predecessors reads every deleted copy of a directory, and usually changes nothing: no deleted inode
// had the name, or all of them had the permissions of the heir. An index tells that without a search. Since
// level.Level28, it lists each tombstone under the names that its inode has in snapshots, and by its last permissions.

// tombstoneNamesMax is the most names under which a tombstone is listed. It is part of the format.
const tombstoneNamesMax = 256

func namesakePrefix(typ InodeType, nameHash DirCursor) []byte {
	return appendUint64(append(keyPrefix('I'), namesakeKind, byte(typ)), uint64(nameHash))
}

// hashPerms returns a number that identifies the permissions. It is below 2^63, so it can be incremented.
func hashPerms(perms acl.FilePerms) uint64 {
	state := lastState{perms: perms}
	sum := sha256.Sum256(wire.AppendFields(nil, state.fields))
	return uint64At(sum[:], 0) >> 1
}

// namesakeKeys returns the keys of the index for t, the tombstone of ino. t may be nil.
func (t *tombstone) namesakeKeys(ino Ino) (keys [][]byte) {
	if t == nil || len(t.names) == 0 {
		return nil
	}
	perms := hashPerms(t.lastStates[0].perms)
	for _, name := range t.names {
		keys = append(keys, appendUint64(appendUint64(namesakePrefix(t.typ, name), perms), uint64(ino)))
	}
	return keys
}

// indexNames updates the index for a change of the tombstone of ino from old to t, of which either may be nil.
func (a *opApplier) indexNames(ino Ino, old, t *tombstone) error {
	before, after := old.namesakeKeys(ino), t.namesakeKeys(ino)
	if slices.EqualFunc(before, after, slices.Equal) {
		return nil
	}

	a.history.bytesWritten += keyBytes * (len(before) + len(after))
	for _, key := range before {
		if err := a.tx.Delete(key); err != nil {
			return err
		}
	}
	for _, key := range after {
		if err := a.tx.Set(key, nil); err != nil {
			return err
		}
	}
	return nil
}

// mayChangePredecessors reports whether a tombstone may lack the rights to heir, which has the given permissions and
// leaves a name. The number of reads does not depend on the number of tombstones.
func (a *opApplier) mayChangePredecessors(heir *Inode, perms acl.FilePerms, name string) (bool, error) {
	root, err := a.peekInode(Root)
	if err != nil {
		return false, err
	}
	hashes := []DirCursor{firstCursor(true, name)}
	if !root.hasFoldedKeys {
		hashes = append(hashes, firstCursor(false, name))
	}

	for _, hash := range hashes {
		prefix := namesakePrefix(heir.Type, hash)
		lowest, found, err := a.nextPermsHash(prefix, 0)

		// A deleted heir leaves only its permissions, which add nothing to a tombstone that begins with the same.
		if found && heir.Nlink == 0 && lowest == hashPerms(perms) {
			_, found, err = a.nextPermsHash(prefix, lowest+1)
		}
		if err != nil || found {
			return found, err
		}
	}
	return false, nil
}

// nextPermsHash returns the lowest hash of permissions, from a given one on, that the index has under a prefix.
func (a *opApplier) nextPermsHash(prefix []byte, from uint64) (hash uint64, found bool, err error) {
	err = a.tx.Scan(prefix, appendUint64(slices.Clip(prefix), from), func(k, _ []byte) bool {
		hash = uint64At(k, len(prefix))
		found = true
		return false
	})
	return hash, found, err
}

// namesInSnapshots returns the hashes of the names that snapshots have for an inode which is losing its last name. The
// list begins with the hash of that name, last. It is empty if no snapshot has the inode, and below level.Level28.
func (a *opApplier) namesInSnapshots(ino Ino, last DirCursor) ([]DirCursor, error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.Level28 {
		return nil, err
	}
	links, err := a.backlinksInHistory(ino)
	if err != nil {
		return nil, err
	}

	// An inode that is unchanged since the last snapshot gets its version only when this op finishes.
	if len(links) == 0 {
		stored, found, err := getInode(a.tx, ino)
		if err != nil || !found || stored.Changed > a.history.snapshotInfo.lastIndex {
			return nil, err
		}
	}

	names := []DirCursor{last}
	for _, l := range links {
		cursors, err := a.formerCursors(l, ino)
		if err != nil {
			return nil, err
		}
		for _, cursor := range cursors {
			if hash := cursor &^ 0xff; len(names) < tombstoneNamesMax && !slices.Contains(names, hash) {
				names = append(names, hash)
			}
		}
	}
	return names, nil
}

// backlinksInHistory returns the backlinks that the history has of an inode. A version without one adds the zero value.
func (a *opApplier) backlinksInHistory(ino Ino) (links []backlink, _ error) {
	hadKeys := false // some names had backlinks outside of the inode
	err := scan(a.tx, versionPrefix(inodeKey(ino)), nil, func(k, b []byte) (bool, error) {
		version, err := decodeVersion(a.tx, k, b)
		if err != nil {
			return false, err
		}
		n, err := decodeInode(ino, version.value)
		links = append(links, n.backlink)
		hadKeys = hadKeys || n.nameCount() > 1 || n.backlink == (backlink{})
		return err == nil, err
	})
	if err == nil && hadKeys {
		prefix := historyKey(backlinkPrefix(ino))
		err = a.tx.Scan(prefix, nil, func(k, _ []byte) bool {
			links = append(links, backlink{Ino(uint64At(k, len(prefix))), DirCursor(uint64At(k, len(prefix)+8))})
			return true
		})
	}
	return slices.Compact(links), err
}

// formerCursors returns the whole cursors of the entries to which l, a former backlink of ino, may have led.
func (a *opApplier) formerCursors(l backlink, ino Ino) (cursors []DirCursor, _ error) {
	if l == (backlink{}) {
		return nil, nil
	}
	if !l.isTruncated() {
		return []DirCursor{l.cursor}, nil
	}

	err := a.eachFormerEntry(l.truncatedPrefix(), func(e storedDentry) {
		if e.ino == ino {
			cursors = append(cursors, e.cursor)
		}
	})
	return cursors, err
}
