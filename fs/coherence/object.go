package coherence

import (
	"fmt"

	"dfs/fs/meta"
)

// CachedObject is the smallest unit of coherence. Each object is linearizable by itself, and every answer of a mount is
// about one object.
type CachedObject struct {
	kind           objectKind
	ino            meta.Ino
	name           string
	firstPartIndex uint64 // for ListRest: the index at which the first part of the listing was read
}

type objectKind uint8

const (
	kindAttr objectKind = iota
	kindEntry
	kindList
	kindBytes
	kindListRest
	kindAllNames
)

// Attr is the attributes of an inode.
func Attr(ino meta.Ino) CachedObject { return CachedObject{kind: kindAttr, ino: ino} }

// Entry is the inode under a name in a directory, or its absence.
func Entry(dir meta.Ino, name string) CachedObject {
	return CachedObject{kind: kindEntry, ino: dir, name: name}
}

// List is the set of names in a directory.
func List(dir meta.Ino) CachedObject { return CachedObject{kind: kindList, ino: dir} }

// ListRest is the remainder of a listing whose first part was read at the index seen. The remainder may lack later
// changes, so it does not wait for their release. But it is never read from a state before seen. Otherwise a renamed
// file could be missing under both names.
func ListRest(dir meta.Ino, seen uint64) CachedObject {
	return CachedObject{kind: kindListRest, ino: dir, firstPartIndex: seen}
}

// Bytes is the content of a file.
func Bytes(ino meta.Ino) CachedObject { return CachedObject{kind: kindBytes, ino: ino} }

// Ino returns the inode of the object; for a name, the directory.
func (o CachedObject) Ino() meta.Ino { return o.ino }

// changeKey returns the object under which changes are recorded.
func (o CachedObject) changeKey() CachedObject {
	if o.kind == kindListRest {
		o.kind = kindList
		o.firstPartIndex = 0
	}
	return o
}

// IsAttr reports whether the object is the attributes of an inode.
func (o CachedObject) IsAttr() bool { return o.kind == kindAttr }

func (o CachedObject) String() string {
	switch o.kind {
	case kindAttr:
		return fmt.Sprintf("attr(%d)", o.ino)
	case kindEntry:
		return fmt.Sprintf("entry(%d,%q)", o.ino, o.name)
	case kindList:
		return fmt.Sprintf("list(%d)", o.ino)
	case kindListRest:
		return fmt.Sprintf("rest of list(%d)", o.ino)
	case kindAllNames:
		return fmt.Sprintf("names(%d)", o.ino)
	}
	return fmt.Sprintf("bytes(%d)", o.ino)
}
