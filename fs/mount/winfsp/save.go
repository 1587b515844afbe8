package winfsp

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// Many programs save a document as a new file, and give that the document's name. On Windows they cannot copy the
// owner, the mode and the ACL, so the adapter does.

const (
	saveTime  = 15 * time.Second // a file that is created this long after a document has left is not its new version
	recentMax = 4096
)

// recent is a map that keeps its last recentMax entries, and at most twice as many. It is safe for concurrent use.
type recent[K comparable, V any] struct {
	mu       sync.Mutex
	new, old map[K]V
}

func (r *recent[K, V]) put(k K, v V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.new == nil || len(r.new) >= recentMax {
		r.old, r.new = r.new, map[K]V{}
	}
	r.new[k] = v
}

func (r *recent[K, V]) get(k K) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.new[k]; ok {
		return v
	}
	return r.old[k]
}

// foldedName is a name in a directory, in capitals.
type foldedName struct {
	dir  meta.Ino
	name string
}

func (p place) folded() foldedName { return foldedName{p.dir.Ino, strings.Map(upper, p.name)} }

// vacancy describes the file that has last left a name.
type vacancy struct {
	rights  *acl.File // nil: it passes none on
	since   time.Time
	renamed bool // and not deleted
	ino     meta.Ino
}

// newFile describes a file that this mount has created.
type newFile struct {
	rights  acl.File // its first ones
	usualIn meta.Ino // the directory that gave it these rights; 0 if a document did
	born    time.Time
}

// documentAt returns the rights that the file at p passes on. They are nil unless the caller could write it.
func (t *tree) documentAt(p place) (*acl.File, error) {
	if !t.windows || p.node.Type != meta.File || protected(&p.node) {
		return nil, nil
	}
	if err := t.permit(&p.node, mayWrite); errors.Is(err, fault.Permission) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	rights, err := t.rightsOf(&p.node)
	rights.Mode &= 0o777
	return &rights, err
}

// vacate calls remove, which takes the name of p from its file, and remembers the file's rights.
func (t *tree) vacate(p place, renamed bool, remove func() error) error {
	rights, err := t.documentAt(p)
	if err == nil {
		err = remove()
	}
	if err == nil {
		t.noteTwin(p)
		t.vacated.put(t.vacancyKey(p), vacancy{rights, time.Now(), renamed, p.node.Ino})
	}
	return err
}

// noteTwin records that the name of p, whose file has left, may now lead to another file.
func (t *tree) noteTwin(p place) {
	if !t.windows || p.node.Type == meta.Dir {
		return
	}
	other := place{dir: p.dir, name: p.name, asked: p.name}
	if t.find(&other) != nil || (other.name != p.name && (other.node.Ino != p.node.Ino || p.node.Nlink > 1)) {
		t.twins.Store(p.folded(), true)
	}
}

func (t *tree) hadTwin(p place) bool {
	_, had := t.twins.Load(p.folded())
	return had
}

// spareTwin makes p vacant if it has found a file in another spelling, and may mean one that has left.
func (t *tree) spareTwin(p *place) {
	if p.name != p.asked && p.node.Type != meta.Dir && t.hadTwin(*p) {
		p.name = p.asked
		p.node = meta.Inode{}
	}
}

// vacancyKey ignores case, unless that tells two files apart.
func (t *tree) vacancyKey(p place) foldedName {
	if t.hadTwin(p) {
		return foldedName{p.dir.Ino, p.name}
	}
	return p.folded()
}

// vacancyAt returns the zero value unless a file has left the name of p shortly before born, or since then.
func (t *tree) vacancyAt(p place, born time.Time) vacancy {
	if v := t.vacated.get(t.vacancyKey(p)); born.Sub(v.since) < saveTime {
		return v
	}
	return vacancy{}
}

// noteCreated remembers the first rights of a new file. If it takes the name of a document that was just renamed, it
// gets the rights of that document instead.
func (t *tree) noteCreated(p place, born time.Time) error {
	first, err := t.rightsOf(&p.node)
	if err != nil {
		return err
	}

	file := &newFile{first, p.dir.Ino, born}
	v := t.vacancyAt(p, born)
	follows := v.renamed && v.rights != nil
	if follows && !sameRights(first, *v.rights) {
		if err := t.setRights(p.node.Ino, first, *v.rights); err != nil {
			return err
		}
		st, list, err := t.fs.Access(t.ctx, p.node.Ino)
		if err != nil {
			return err
		}
		file = &newFile{acl.File{UID: st.UID, GID: st.GID, Mode: st.Mode, List: list}, 0, born}
	}

	if follows {
		t.addXattrs(p.node.Ino, t.userXattrs(v.ino))
	}

	t.created.put(p.node.Ino, file)
	return nil
}

// save calls rename, which moves a file from one place to another. A file that this mount has created, and whose rights
// nobody has changed, first gets the rights of the document that it replaces.
func (t *tree) save(from, to place, rename func() error) error {
	first := t.created.get(from.node.Ino)
	if first == nil || from.node.Nlink != 1 {
		return rename()
	}

	present, err := t.rightsOf(&from.node)
	v := t.vacancyAt(to, first.born)
	document := v.ino
	wanted := v.rights
	if err == nil && to.node.Ino != 0 {
		document = to.node.Ino
		wanted, err = t.documentAt(to)
	}
	if err != nil {
		return err
	}

	if wanted == nil || !sameRights(present, first.rights) ||
		(first.usualIn != to.dir.Ino && !sameRights(present, *wanted) && mayAddReaders(present, *wanted)) {
		return rename()
	}

	xattrs := t.userXattrs(document)
	differ := !sameRights(present, *wanted)
	if differ {
		err = t.setRights(from.node.Ino, present, *wanted)
	}
	if err == nil {
		err = rename()
	}

	if err == nil {
		t.addXattrs(from.node.Ino, xattrs)
	} else if differ {
		t.undoSave(from, present)
	}
	return err
}

// userXattrs returns the attributes "user.*" of a document, as far as it still exists and the caller can read them.
func (t *tree) userXattrs(ino meta.Ino) (all []meta.SetXattr) {
	if a, err := t.fs.Getattr(t.ctx, ino); err != nil || a.Inode.Xattrs == 0 || t.permit(&a.Inode, mayRead) != nil {
		return nil
	}
	names, _ := t.fs.Listxattr(t.ctx, vfs.Caller{}, ino)
	for _, name := range names {
		if value, err := t.fs.Getxattr(t.ctx, ino, name); err == nil && strings.HasPrefix(name, "user.") {
			all = append(all, meta.SetXattr{Name: name, Value: value})
		}
	}
	return all
}

func (t *tree) addXattrs(ino meta.Ino, all []meta.SetXattr) {
	for _, x := range all {
		_ = t.fs.Setxattr(t.ctx, vfs.Caller{}, ino, x) // the file has its name, so the request has succeeded
	}
}

// undoSave gives a file its first rights back if it still has its name, so that the program can delete it or try again.
func (t *tree) undoSave(p place, first acl.File) {
	e, err := t.fs.Lookup(t.ctx, p.dir.Ino, p.name, nil)
	if err != nil || e.Inode.Ino != p.node.Ino {
		return
	}
	if present, err := t.rightsOf(&e.Inode); err == nil {
		_ = t.setRights(p.node.Ino, present, first) // the error of the save says more
	}
}

// mayAddReaders reports whether a change of rights could let somebody read a file who cannot read it yet.
func mayAddReaders(present, wanted acl.File) bool {
	denies := func(e acl.Entry) bool { return e.Perm&mayRead == 0 }
	public := !slices.ContainsFunc(listOf(present), denies)
	return !public && (wanted.UID != present.UID || wanted.Mode&0o044 != 0)
}

func sameRights(a, b acl.File) bool {
	return a.UID == b.UID && a.GID == b.GID && a.Mode == b.Mode && slices.Equal(a.List, b.List)
}

// setRights replaces the rights of a file.
func (t *tree) setRights(ino meta.Ino, present, wanted acl.File) error {
	if t.squashed() {
		wanted = withoutRoot(present, wanted)
	}

	s := meta.SetAttr{Mask: meta.SetUID | meta.SetGID | meta.SetMode, UID: wanted.UID, GID: wanted.GID,
		Mode: wanted.Mode, Time: now()}
	hasList := present.List != nil || wanted.List != nil
	if hasList {
		s.Mode &= 0o700 // with the wrong ACL, the other bits would let the wrong people in
	}

	if _, err := t.fs.Setattr(t.ctx, ino, s); err != nil || !hasList {
		return err
	}
	return t.fs.Setxattr(t.ctx, vfs.Caller{}, ino,
		meta.SetXattr{Name: meta.AccessACL, Value: listOf(wanted).Append(nil)})
}

// listOf returns the ACL of f, or the one that equals its mode.
func listOf(f acl.File) acl.ACL {
	if f.List != nil {
		return f.List
	}
	return acl.ACL{
		{Tag: acl.UserObj, ID: acl.NoID}, {Tag: acl.GroupObj, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID},
	}.Chmod(f.Mode)
}

// withoutRoot returns the rights nearest to wanted that a peer may set if it is no admin. It can neither change the
// owner nor choose root's group. So the document's owner gets an entry in the ACL.
func withoutRoot(present, wanted acl.File) acl.File {
	got := acl.File{UID: present.UID, GID: cmp.Or(wanted.GID, present.GID)}
	if got.UID == wanted.UID && got.GID == wanted.GID {
		return wanted
	}

	owner, mask, others := uint16(wanted.Mode>>6&7), uint16(wanted.Mode>>3&7), uint16(wanted.Mode&7)
	got.List = acl.ACL{{Tag: acl.User, ID: wanted.UID, Perm: owner}, {Tag: acl.Mask, ID: acl.NoID, Perm: mask | owner}}
	for _, e := range listOf(wanted) {
		switch {
		case e.Tag == acl.Mask, e.Tag == acl.User && e.ID == wanted.UID:
			continue
		case e.Tag == acl.GroupObj && got.GID != wanted.GID:
			e.Perm = others
		case e.Tag != acl.UserObj && e.Tag != acl.Other:
			e.Perm &= mask // the wider mask must give it nothing
		}
		got.List = append(got.List, e)
	}

	slices.SortFunc(got.List, func(a, b acl.Entry) int {
		return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID))
	})
	got.Mode = got.List.Mode()
	return got
}
