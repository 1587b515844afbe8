package meta

import (
	"strings"

	"dfs/net/fault"
	"dfs/net/frozen"
	"dfs/net/wire"
)

// stateReader is the reading half of the key-value store. With it, views and ops share the same code for reads.
type stateReader interface {
	Get(key []byte) ([]byte, bool, error)
	Scan(prefix, from []byte, fn func(key, value []byte) bool) error
}

// scan is r.Scan with an fn that may fail. Its error ends the scan and is returned.
func scan(r stateReader, prefix, from []byte, fn func(key, value []byte) (more bool, err error)) error {
	var fnErr error
	err := r.Scan(prefix, from, func(k, v []byte) (more bool) {
		more, fnErr = fn(k, v)
		return more && fnErr == nil
	})
	if err != nil {
		return err
	}
	return fnErr
}

// getInode returns a stored inode, and whether it exists.
func getInode(r stateReader, ino Ino) (Inode, bool, error) {
	b, ok, err := r.Get(inodeKey(ino))
	if err != nil || !ok {
		return Inode{}, false, err
	}
	n, err := decodeInode(ino, b)
	return n, err == nil, err
}

// checkName returns fault.NameTooLong or Invalid for a name that no entry may have.
func checkName(name string) error {
	switch {
	case len(name) > NameMax:
		return fault.New("name", fault.NameTooLong, "%d bytes", len(name))
	case name == "" || name == "." || name == "..":
		return fault.New("name", fault.Invalid, "%q", name)
	case strings.ContainsAny(name, "/\x00"):
		return fault.New("name", fault.Invalid, "%q has a slash or a zero byte", name)
	}
	return nil
}

// storedDentry is a stored directory entry. ino 0 marks a removed entry, which keeps its place so that a look-up goes
// on to later names with the same hash.
type storedDentry struct {
	cursor DirCursor
	name   string
	ino    Ino
	typ    InodeType
}

func (d storedDentry) encode() []byte {
	if d.ino == 0 {
		return nil
	}
	b := append(make([]byte, 0, 8+len(d.name)), byte(d.typ))
	return append(wire.AppendUint(b, uint64(d.ino)), d.name...)
}

func decodeDent(cursor DirCursor, b []byte) (storedDentry, error) {
	if len(b) == 0 {
		return storedDentry{cursor: cursor}, nil
	}
	d := wire.NewReader(b)
	e := storedDentry{cursor: cursor, typ: InodeType(d.Byte()), ino: Ino(d.Uint()), name: string(d.Rest())}
	return e, wrapCorrupt("dentry", d.Err())
}

// findDent returns the entry of dir with a name. If ok is false, there is none, and e has the cursor at which to store
// a new one.
func findDent(r stateReader, dir *Inode, name string) (e storedDentry, ok bool, err error) {
	if e, ok, err = findMisfolded(r, dir, name); ok || err != nil {
		return e, ok, err
	}
	return probeDent(r, dir.Ino, firstCursor(dir.hasFoldedKeys, name), name)
}

// probeDent is findDent among the entries with one hash, which begin at first.
func probeDent(r stateReader, dir Ino, first DirCursor, name string) (e storedDentry, ok bool, err error) {
	freeCursor := DirCursor(0)
	for cursor := first; ; cursor++ {
		b, found, err := r.Get(dentKey(dir, cursor))
		if err != nil {
			return storedDentry{}, false, err
		}

		if !found {
			if freeCursor == 0 {
				freeCursor = cursor
			}
			return storedDentry{cursor: freeCursor, name: name}, false, nil
		}

		if e, err = decodeDent(cursor, b); err != nil {
			return storedDentry{}, false, err
		}

		// A new name takes the first place of a removed one, but the search must go on: the name may come later.
		if e.ino == 0 && freeCursor == 0 {
			freeCursor = cursor
		}
		if e.ino != 0 && e.name == name {
			return e, true, nil
		}

		if cursor&0xff == 0xff { // 256 names with one 54-bit hash are no accident
			if freeCursor != 0 {
				return storedDentry{cursor: freeCursor, name: name}, false, nil
			}
			return storedDentry{}, false, fault.New("name", fault.NoSpace, "%q: its hash is taken", name)
		}
	}
}

// findFolded returns the entry of a directory whose name equals name without regard to case. It prefers an exact match,
// and otherwise takes the first one.
func findFolded(r stateReader, dir *Inode, name string) (e storedDentry, ok bool, err error) {
	if e, ok, err = findDent(r, dir, name); ok || err != nil {
		return e, ok, err
	}
	fold := FoldCase(name)
	// An old release may have stored the name under another fold (name_case_misfolded.go).
	if frozen.FoldsDiffer(name) {
		if e, ok, err = findCaseVariant(r, dir, oldReleaseFold(name), fold); ok || err != nil {
			return e, ok, err
		}
	}
	return findCaseVariant(r, dir, fold, fold)
}

// findCaseVariant returns the first entry whose name has the given fold, among those whose keys were made from keyFold.
func findCaseVariant(r stateReader, dir *Inode, keyFold, fold string) (e storedDentry, ok bool, err error) {
	from, to := caseVariantRange(keyFold)
	if !dir.hasFoldedKeys { // an older directory, in which the name may be anywhere
		from = 0
		to = DirCursor(1) << 62
	}
	err = scan(r, dirPrefix(dir.Ino), dentKey(dir.Ino, from), func(k, b []byte) (more bool, err error) {
		cursor := DirCursor(uint64At(k, 10))
		if cursor >= to {
			return false, nil
		}
		e, err = decodeDent(cursor, b)
		ok = err == nil && e.ino != 0 && FoldCase(e.name) == fold
		return !ok, err
	})
	return e, ok, err
}
