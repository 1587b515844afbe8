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
	saveWindow = 15 * time.Second // a file that is created this long after a document has left is not its new version
	recentMax  = 4096
)

// recentMap is a map that keeps its last recentMax entries, and at most twice as many. It is safe for concurrent use.
type recentMap[K comparable, V any] struct {
	mu                sync.Mutex
	current, previous map[K]V
}

func (r *recentMap[K, V]) put(k K, v V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil || len(r.current) >= recentMax {
		r.previous, r.current = r.current, map[K]V{}
	}
	r.current[k] = v
}

func (r *recentMap[K, V]) get(k K) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.current[k]; ok {
		return v
	}
	return r.previous[k]
}

// foldedName is a name in a directory, in capitals.
type foldedName struct {
	dir  meta.Ino
	name string
}

func (p resolvedPath) folded() foldedName { return foldedName{p.dir.Ino, strings.Map(upper, p.name)} }

// formerFilePerms describes the file that has last left a name.
type formerFilePerms struct {
	rights  *acl.FilePerms // nil: it passes none on
	leftAt  time.Time
	renamed bool // and not deleted
	ino     meta.Ino
}

// newFileInitialPerms describes a file that this mount has created.
type newFileInitialPerms struct {
	rights           acl.FilePerms // its first ones
	inheritedFromDir meta.Ino      // the directory that gave it these rights; 0 if a document did
	createdAt        time.Time
}

// inheritableRights returns the rights that the file at p passes on. They are nil unless the caller could write it.
func (pf *pathFS) inheritableRights(p resolvedPath) (*acl.FilePerms, error) {
	if !pf.usesWindowsRules || p.node.Type != meta.File || isWriteProtected(&p.node) {
		return nil, nil
	}
	if err := pf.checkAccess(&p.node, mayWrite); errors.Is(err, fault.Permission) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	rights, err := pf.rightsOf(&p.node)
	rights.Mode &= 0o777
	return &rights, err
}

// vacateName calls remove, which takes the name of p from its file, and remembers the file's rights.
func (pf *pathFS) vacateName(p resolvedPath, renamed bool, remove func() error) error {
	rights, err := pf.inheritableRights(p)
	if err == nil {
		err = remove()
	}
	if err == nil {
		pf.noteCaseConflict(p)
		pf.formerFiles.put(pf.formerFileKey(p), formerFilePerms{rights, time.Now(), renamed, p.node.Ino})
	}
	return err
}

// noteCaseConflict records that the name of p, whose file has left, may now lead to another file.
func (pf *pathFS) noteCaseConflict(p resolvedPath) {
	if !pf.usesWindowsRules || p.node.Type == meta.Dir {
		return
	}
	other := resolvedPath{dir: p.dir, name: p.name, requestedName: p.name}
	if pf.findChild(&other) != nil || (other.name != p.name && (other.node.Ino != p.node.Ino || p.node.Nlink > 1)) {
		pf.caseConflicts.Store(p.folded(), true)
	}
}

func (pf *pathFS) hadCaseConflict(p resolvedPath) bool {
	_, had := pf.caseConflicts.Load(p.folded())
	return had
}

// avoidCaseConflict makes p vacant if it has found a file in another spelling, and may mean one that has left.
func (pf *pathFS) avoidCaseConflict(p *resolvedPath) {
	if p.name != p.requestedName && p.node.Type != meta.Dir && pf.hadCaseConflict(*p) {
		p.name = p.requestedName
		p.node = meta.Inode{}
	}
}

// formerFileKey ignores case, unless that tells two files apart.
func (pf *pathFS) formerFileKey(p resolvedPath) foldedName {
	if pf.hadCaseConflict(p) {
		return foldedName{p.dir.Ino, p.name}
	}
	return p.folded()
}

// formerFileAt returns the zero value unless a file has left the name of p shortly before createdAt, or since then.
func (pf *pathFS) formerFileAt(p resolvedPath, createdAt time.Time) formerFilePerms {
	if v := pf.formerFiles.get(pf.formerFileKey(p)); createdAt.Sub(v.leftAt) < saveWindow {
		return v
	}
	return formerFilePerms{}
}

// noteCreated remembers the first rights of a new file. If it takes the name of a document that was just renamed, it
// gets the rights of that document instead.
func (pf *pathFS) noteCreated(p resolvedPath, createdAt time.Time) error {
	initialRights, err := pf.rightsOf(&p.node)
	if err != nil {
		return err
	}

	file := &newFileInitialPerms{initialRights, p.dir.Ino, createdAt}
	formerFile := pf.formerFileAt(p, createdAt)
	replacesRenamed := formerFile.renamed && formerFile.rights != nil
	if replacesRenamed && !sameRights(initialRights, *formerFile.rights) {
		if err := pf.setRights(p.node.Ino, initialRights, *formerFile.rights); err != nil {
			return err
		}
		st, list, err := pf.fs.Access(pf.ctx, p.node.Ino)
		if err != nil {
			return err
		}
		file = &newFileInitialPerms{acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode, List: list}, 0, createdAt}
	}

	if replacesRenamed {
		pf.addXattrs(p.node.Ino, pf.userXattrs(formerFile.ino))
	}

	pf.createdFiles.put(p.node.Ino, file)
	return nil
}

// renameKeepingRights calls rename, which moves a file from one place to another. A file that this mount has created,
// and whose rights nobody has changed, first gets the rights of the document that it replaces.
func (pf *pathFS) renameKeepingRights(from, to resolvedPath, rename func() error) error {
	initial := pf.createdFiles.get(from.node.Ino)
	if initial == nil || from.node.Nlink != 1 {
		return rename()
	}

	currentRights, err := pf.rightsOf(&from.node)
	formerFile := pf.formerFileAt(to, initial.createdAt)
	document := formerFile.ino
	wantedRights := formerFile.rights
	if err == nil && to.node.Ino != 0 {
		document = to.node.Ino
		wantedRights, err = pf.inheritableRights(to)
	}
	if err != nil {
		return err
	}

	// The file keeps its rights if there are none to inherit, or if they were changed. A file from another directory
	// also keeps them if the new ones could add readers.
	if wantedRights == nil || !sameRights(currentRights, initial.rights) ||
		(initial.inheritedFromDir != to.dir.Ino && !sameRights(currentRights, *wantedRights) &&
			mayAddReaders(currentRights, *wantedRights)) {
		return rename()
	}

	xattrs := pf.userXattrs(document)
	rightsDiffer := !sameRights(currentRights, *wantedRights)
	if rightsDiffer {
		err = pf.setRights(from.node.Ino, currentRights, *wantedRights)
	}
	if err == nil {
		err = rename()
	}

	if err == nil {
		pf.addXattrs(from.node.Ino, xattrs)
	} else if rightsDiffer {
		pf.restoreRights(from, currentRights)
	}
	return err
}

// userXattrs returns the attributes "user.*" of a document, as far as it still exists and the caller can read them.
func (pf *pathFS) userXattrs(ino meta.Ino) (xattrs []meta.SetXattr) {
	if a, err := pf.fs.Getattr(pf.ctx, ino); err != nil || a.Inode.Xattrs == 0 ||
		pf.checkAccess(&a.Inode, mayRead) != nil {
		return nil
	}
	names, _ := pf.fs.Listxattr(pf.ctx, vfs.Caller{}, ino)
	for _, name := range names {
		if value, err := pf.fs.Getxattr(pf.ctx, ino, name); err == nil && strings.HasPrefix(name, "user.") {
			xattrs = append(xattrs, meta.SetXattr{Name: name, Value: value})
		}
	}
	return xattrs
}

func (pf *pathFS) addXattrs(ino meta.Ino, xattrs []meta.SetXattr) {
	for _, x := range xattrs {
		_ = pf.fs.Setxattr(pf.ctx, vfs.Caller{}, ino, x) // the file has its name, so the request has succeeded
	}
}

// restoreRights gives a file its first rights back if it still has its name, so that the program can delete it or try
// again.
func (pf *pathFS) restoreRights(p resolvedPath, initialRights acl.FilePerms) {
	e, err := pf.fs.Lookup(pf.ctx, p.dir.Ino, p.name, nil)
	if err != nil || e.Inode.Ino != p.node.Ino {
		return
	}
	if present, err := pf.rightsOf(&e.Inode); err == nil {
		_ = pf.setRights(p.node.Ino, present, initialRights) // the error of the save says more
	}
}

// mayAddReaders reports whether a change of rights could let somebody read a file who cannot read it yet.
func mayAddReaders(present, wanted acl.FilePerms) bool {
	denies := func(e acl.Entry) bool { return e.Perm&mayRead == 0 }
	public := !slices.ContainsFunc(aclOf(present), denies)
	return !public && (wanted.UID != present.UID || wanted.Mode&0o044 != 0)
}

func sameRights(a, b acl.FilePerms) bool {
	return a.UID == b.UID && a.GID == b.GID && a.Mode == b.Mode && slices.Equal(a.List, b.List)
}

// setRights replaces the rights of a file.
func (pf *pathFS) setRights(ino meta.Ino, present, wanted acl.FilePerms) error {
	if pf.isSquashed() {
		wanted = withoutRoot(present, wanted)
	}

	s := meta.SetAttr{
		Mask: meta.SetUID | meta.SetGID | meta.SetMode,
		UID:  wanted.UID,
		GID:  wanted.GID,
		Mode: wanted.Mode,
		Time: now(),
	}
	hasList := present.List != nil || wanted.List != nil
	if hasList {
		s.Mode &= 0o700 // with the wrong ACL, the other bits would let the wrong people in
	}

	if _, err := pf.fs.Setattr(pf.ctx, ino, s); err != nil || !hasList {
		return err
	}
	return pf.fs.Setxattr(pf.ctx, vfs.Caller{}, ino,
		meta.SetXattr{Name: meta.AccessACL, Value: aclOf(wanted).Append(nil)})
}

// aclOf returns the ACL of f, or the one that equals its mode.
func aclOf(f acl.FilePerms) acl.ACL {
	if f.List != nil {
		return f.List
	}
	return acl.ACL{
		{Tag: acl.UserObj, ID: acl.NoID}, {Tag: acl.GroupObj, ID: acl.NoID}, {Tag: acl.Other, ID: acl.NoID},
	}.Chmod(f.Mode)
}

// withoutRoot returns the rights nearest to wanted that a peer may set if it is no admin. It can neither change the
// owner nor choose root's group. So the document's owner gets an entry in the ACL.
func withoutRoot(present, wanted acl.FilePerms) acl.FilePerms {
	result := acl.FilePerms{UID: present.UID, GID: cmp.Or(wanted.GID, present.GID)}
	if result.UID == wanted.UID && result.GID == wanted.GID {
		return wanted
	}

	owner, mask, others := uint16(wanted.Mode>>6&7), uint16(wanted.Mode>>3&7), uint16(wanted.Mode&7)
	result.List = acl.ACL{{Tag: acl.User, ID: wanted.UID, Perm: owner},
		{Tag: acl.Mask, ID: acl.NoID, Perm: mask | owner}}
	for _, e := range aclOf(wanted) {
		switch {
		case e.Tag == acl.Mask, e.Tag == acl.User && e.ID == wanted.UID:
			continue
		case e.Tag == acl.GroupObj && result.GID != wanted.GID:
			e.Perm = others
		case e.Tag != acl.UserObj && e.Tag != acl.Other:
			e.Perm &= mask // the wider mask must give it nothing
		}
		result.List = append(result.List, e)
	}

	slices.SortFunc(result.List, func(a, b acl.Entry) int {
		return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID))
	})
	result.Mode = result.List.Mode()
	return result
}
