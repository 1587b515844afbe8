package webdav

import (
	"cmp"
	"io/fs"
	"os"
	"syscall"

	"dfs/cmd/internal/web/webdav/access"
)

// A link works while its path has the object that was shared. The drive decides that (meta.IdentityXattr).

// objectAt returns the identity and the attributes of the file or folder at a name. Both are zero if there is none.
func objectAt(root *os.Root, name string) (string, fs.FileInfo, error) {
	var f *os.File
	info, err := root.Lstat(name)
	if err == nil && isServable(info) {
		f, err = root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	}

	if isMissing(err) {
		return "", nil, nil
	} else if f == nil {
		return "", nil, err
	}
	defer f.Close()
	if info, err = f.Stat(); err != nil {
		return "", nil, err
	}
	object, err := identityOf(f)
	return object, info, err
}

// checkObject fails if the visitor's link has lost its object. The request may then open no other file under that name.
func (q *request) checkObject() error {
	if q.credential.Object == "" {
		return nil
	}
	object, info, err := objectAt(q.root, cmp.Or(q.sharedFile, "."))
	q.sharedInfo = info
	if err == nil && object != q.credential.Object {
		return errLinkEnded
	}
	return err
}

// IsObjectGone reports whether a link has certainly lost its object. root is the open directory dir.
func IsObjectGone(root *os.Root, dir string, link access.Credential) bool {
	name, inside := link.NameWithin(dir)
	if !inside || link.Object == "" || !hasIdentities(root) {
		return false
	}
	object, _, err := objectAt(root, name)
	return err == nil && object != link.Object
}

// hasIdentities is false while the drive has older peers, or is not mounted.
func hasIdentities(root *os.Root) bool {
	object, _, _ := objectAt(root, ".")
	return object != ""
}

// bindLinksToObjects gives the links from before an update their present objects. After a failure the next call tries
// again.
func (s *Server) bindLinksToObjects() {
	unboundLinks, _ := s.opts.Table.Grants()
	unboundLinks = unboundLinks.Where(func(r access.Credential) bool {
		return r.Kind.IsLink() && r.Object == "" && !r.HasEnded(s.opts.Now())
	})
	if len(unboundLinks) == 0 {
		return
	}

	servedRoot, err := s.opts.Open()
	if err != nil {
		return
	}
	defer servedRoot.Close()
	if !hasIdentities(servedRoot) {
		return
	}

	objects := map[string]string{}
	for _, r := range unboundLinks {
		if name, inside := r.NameWithin(s.opts.Path); inside {
			if object, _, err := objectAt(servedRoot, name); err == nil {
				objects[r.Hash] = object
			}
		}
	}

	if len(objects) == 0 {
		return
	}
	if err := s.opts.Table.BindObjects(objects, s.opts.Now()); err != nil {
		s.opts.Log.Warn("cannot bind older links to their files", "error", err)
	}
}
