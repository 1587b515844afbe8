package meta

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"dfs/cluster/level"
	"dfs/net/cluster"
	"dfs/net/wire"
)

// RemovalOrigin says how a name came into the trash. It is zero below level.Homes.
type RemovalOrigin struct {
	// Removal is a random number that all names of one removal share, such as those of one rm -r. The mount chooses it.
	Removal uint32
	Kind    RemovalKind
}

// RemovalKind distinguishes the removals of users from the housekeeping of programs. The numbers are stored.
type RemovalKind uint8

const (
	Unrecorded  RemovalKind = iota
	Deliberate              // none of the following
	OwnFile                 // its remover had just written it, and has never listed its directory: probably a lock
	SideFile                // its remover had just written it, and still writes to a file beside it: a journal
	Superseded              // a rename has replaced it
	Overwritten             // since level.NoSurprises: it is a clone of a file that was then truncated to size 0
)

// Replaced reports whether the entry has contents that a save has replaced.
func (o RemovalOrigin) Replaced() bool { return o.Kind == Superseded || o.Kind == Overwritten }

// Temporary reports whether a program has removed a file that it had just written.
func (o RemovalOrigin) Temporary() bool { return o.Kind == OwnFile || o.Kind == SideFile }

func (o RemovalOrigin) isRecorded() bool { return o != RemovalOrigin{} }

func (o *RemovalOrigin) fields(f *wire.FieldCodec) {
	wire.Uint32s(f, &o.Removal)
	wire.Byte(f, &o.Kind)
}

// trashRenameTarget takes a name in dir from n, and puts it into the trash, because op renames next over it. If both
// are files, that counts as a save: next inherits the document and the held versions of n. A symbolic link
// only inherits the document, which lets its place protect the earlier targets.
func (a *opApplier) trashRenameTarget(n, next, dir *loadedInode, name string, op Rename) error {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return err
	}

	e := TrashEntry{NameInDir: NameInDir{dir.Ino, name}, Time: op.Time, By: Remover{User: op.By}}
	e.byRestore = formatLevel >= level.Everyday && strings.HasPrefix(op.OldName, cluster.RestorePrefix)
	if formatLevel >= level.Homes {
		e.Origin.Kind = Superseded
	}
	if formatLevel >= level.NoSurprises && n.Type == File && next.Type == File {
		next.markSuccessorOf(&n.Inode, op.Time)
		e.TrashSuccessorLink = n.passDocument(&next.Inode)
		if err := a.passHold(&n.Inode, &next.Inode); err != nil {
			return err
		}
	}
	if formatLevel >= level.Cooperation && n.Type == Symlink && next.Type == Symlink {
		e.TrashSuccessorLink = n.passDocument(&next.Inode)
	}

	return a.dropNameToTrash(n, dir, e)
}

// DroppedNames counts the names of one removal that the trash has dropped from a directory, and from the dropped
// directories below it. With these counts, a restore can tell that a part of the removal is missing.
type DroppedNames struct {
	Removal uint32
	Names   uint64
	Last    TrashKey // of the name that was removed last
	Time    Time     // of that removal
	Born    Time     // since level.Everyday: none of the files or their predecessors is older; 0: unknown
}

// A directory remembers the DroppedNames of its newest removals. The limits are part of the format.
const (
	droppedNamesMax   = 32 // removals for each directory
	droppedNamesBytes = 32 // approximate stored size of one DroppedNames
	bornBytes         = 9  // further size of its field Born
)

func droppedNamesKey(dir Ino) []byte { return appendUint64(keyPrefix('Z'), uint64(dir)) }

// droppedNamesList is the stored DroppedNames of one directory, the oldest removal first.
type droppedNamesList []DroppedNames

func (l *droppedNamesList) fields(f *wire.FieldCodec) {
	wire.List(f, (*[]DroppedNames)(l), droppedNamesMax, func(x *DroppedNames) {
		wire.Uint32s(f, &x.Removal)
		wire.Uints(f, &x.Names)
		trashKeyFields(f, &x.Last)
		wire.Ints(f, &x.Time)
	})
	if f.More(slices.ContainsFunc(*l, func(x DroppedNames) bool { return x.Born != 0 })) {
		for i := range *l {
			wire.Ints(f, &(*l)[i].Born)
		}
	}
}

// mergeCount returns l with count added to the element of the same removal, or as a new element. If l is full, a new
// element displaces the oldest.
func (l droppedNamesList) mergeCount(count DroppedNames) droppedNamesList {
	if i := slices.IndexFunc(l, func(y DroppedNames) bool { return y.Removal == count.Removal }); i >= 0 {
		count.Names += l[i].Names
		count.Born = min(count.Born, l[i].Born)
		if l[i].Last.Compare(count.Last) > 0 {
			count.Last = l[i].Last
			count.Time = l[i].Time
		}
		l = slices.Delete(l, i, i+1)
	} else if len(l) == droppedNamesMax {
		l = l[1:]
	}
	i, _ := slices.BinarySearchFunc(l, count, func(a, b DroppedNames) int { return a.Last.Compare(b.Last) })
	return slices.Insert(l, i, count)
}

// EachDroppedNames calls fn for each DroppedNames of each directory.
func (v *StateView) EachDroppedNames(fn func(dir Ino, names DroppedNames)) error {
	return scan(v.r, keyPrefix('Z'), nil, func(k, b []byte) (bool, error) {
		var list droppedNamesList
		err := wrapCorrupt("losses", wire.ReadFields(b, list.fields))
		for _, names := range list {
			fn(Ino(uint64At(k, 2)), names)
		}
		return true, err
	})
}

// droppedNamesByDir has the lists that one op has changed, by directory. A nil list will be deleted.
type droppedNamesByDir map[Ino]droppedNamesList

// load returns the list of a directory, including the changes in d.
func (d droppedNamesByDir) load(r stateReader, dir Ino) (droppedNamesList, error) {
	list, changed := d[dir]
	if changed {
		return list, nil
	}
	b, ok, err := r.Get(droppedNamesKey(dir))
	if err == nil && ok {
		err = wrapCorrupt("losses", wire.ReadFields(b, list.fields))
	}
	return list, err
}

// add counts the dropped entry e of the inode n for its directory, and returns about how many more bytes the op will
// write. Only deliberate removals are counted.
//
// If n is a directory, its own list is merged into that of its parent, and deleted. No list is left behind, because a
// directory that had entries in the trash goes there itself.
func (d droppedNamesByDir) add(a *opApplier, e TrashEntry, n *Inode) (bytes int, err error) {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil {
		return 0, err
	}

	entryCount := DroppedNames{Removal: e.Origin.Removal, Names: 1, Last: e.Key, Time: e.Time}
	size := droppedNamesBytes
	if formatLevel >= level.Everyday {
		entryCount.Born = n.FirstBirth()
		size = droppedNamesBytes + bornBytes
	}

	var counts droppedNamesList
	if e.Type == Dir {
		if counts, err = d.load(a.tx, e.Ino); len(counts) > 0 {
			d[e.Ino] = nil
		}
	}
	if e.Origin.Kind == Deliberate {
		counts = append(counts, entryCount)
	}
	if err != nil || len(counts) == 0 {
		return 0, err
	}

	before := len(d[e.Dir])

	// An orphaned directory cannot be restored, so nobody needs its counts.
	if before == 0 {
		if dir, err := a.peekInode(e.Dir); err != nil || dir.IsOrphan() {
			return 0, err
		}
	}

	list, err := d.load(a.tx, e.Dir)
	for _, count := range counts {
		list = list.mergeCount(count)
	}
	d[e.Dir] = list
	return (len(list) - before) * size, err
}

// write stores or deletes the changed lists.
func (d droppedNamesByDir) write(a *opApplier) (err error) {
	for _, dir := range slices.Sorted(maps.Keys(d)) {
		if list := d[dir]; list == nil {
			err = cmp.Or(err, a.tx.Delete(droppedNamesKey(dir)))
		} else {
			err = cmp.Or(err, a.tx.Set(droppedNamesKey(dir), wire.AppendFields(nil, list.fields)))
		}
	}
	return err
}
