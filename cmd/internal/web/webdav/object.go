package webdav

import (
	"cmp"
	"io/fs"
	"net/http"
	"os"
	"syscall"

	"dfs/cmd/internal/web/webdav/access"
	"dfs/fs/meta"
)

// A link works while its path has the object that was shared. The drive decides that (meta.IdentityXattr). So
// does a login that borrows its account, but its folder may also come back from the trash.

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

// FolderOf returns the identity by which a login is bound to an open folder, or "" if the drive has no identities yet.
func FolderOf(dir *os.File) (string, error) {
	object, err := identityOf(dir)
	return meta.LastingIdentity(object), err
}

// errOtherFolder is not 404 or 410, which would tell programs that synchronise to delete their files.
var errOtherFolder = statusError{http.StatusServiceUnavailable,
	"another folder has replaced that of this login; the server's owner can allow it with dfsctl serve user renew"}

// checkFolder fails if the visitor's login is bound to another folder than its root.
func (q *request) checkFolder() error {
	if q.credential.Folder == "" {
		return nil
	}
	object, _, err := objectAt(q.root, ".")
	if err != nil {
		return errRootUnavailable(err)
	}
	if !q.credential.Opens(meta.LastingIdentity(object)) {
		return errOtherFolder
	}
	return nil
}

// checkObject fails if the visitor's link has lost its object. The request may then open no other file under that name.
func (q *request) checkObject() error {
	if q.credential.Object == "" {
		return nil
	}
	object, info, err := objectAt(q.root, cmp.Or(q.sharedFile, "."))
	q.sharedInfo = info
	if err != nil {
		return err
	}
	return linkErrorFor(q.credential, object)
}

// linkErrorFor returns the answer of a link whose path has this object, or nil if the link works. Only a folder that is
// moved back revives its link. One that has come back from the trash never will.
func linkErrorFor(link access.Credential, object string) error {
	switch {
	case object == link.Object:
		return nil
	case link.Kind == access.File, meta.LastingIdentity(object) == meta.LastingIdentity(link.Object):
		return errLinkEnded
	}
	return errLinkPaused
}

// checkLink returns errLinkEnded or errLinkPaused if a link has certainly lost its object. root is the open directory
// dir.
func checkLink(root *os.Root, dir string, link access.Credential) error {
	name, inside := link.NameWithin(dir)
	if !inside || link.Object == "" || !hasIdentities(root) {
		return nil
	}
	object, _, err := objectAt(root, name)
	if err != nil {
		return nil
	}
	return linkErrorFor(link, object)
}

// IsObjectGone reports whether a link has certainly lost its object. root is the open directory dir.
func IsObjectGone(root *os.Root, dir string, link access.Credential) bool {
	return checkLink(root, dir, link) != nil
}

// hasIdentities is false while the drive is not mounted.
func hasIdentities(root *os.Root) bool {
	object, _, _ := objectAt(root, ".")
	return object != ""
}

// bindCredentials gives the logins and links from before an update their present objects. After a failure the next
// call tries again.
func (s *Server) bindCredentials() {
	unbound, _ := s.opts.Table.Grants()
	unbound = unbound.Where(func(r access.Credential) bool {
		return r.IsUnbound() && !r.HasEnded(s.opts.Now())
	})
	if len(unbound) == 0 {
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
	for _, r := range unbound {
		name, inside := r.NameWithin(s.opts.Path)
		if !inside {
			continue
		}
		object, _, err := objectAt(servedRoot, name)
		if err != nil {
			continue
		}
		if r.Kind.IsLogin() {
			object = meta.LastingIdentity(object)
		}
		objects[r.Hash] = object
	}

	if len(objects) == 0 {
		return
	}
	if err := s.opts.Table.Bind(objects, s.opts.Now()); err != nil {
		s.opts.Log.Warn("cannot bind older logins and links to their files", "error", err)
	}
}
