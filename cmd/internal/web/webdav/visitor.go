package webdav

import (
	"cmp"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path"
	"strings"

	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/fs/meta"
)

// authenticatedClient is the sender of a request. The zero value has given the server's own password.
type authenticatedClient struct {
	credential  access.Credential
	account     *access.UnixAccount
	urlPrefix   string      // of a link's URLs, without the last slash
	rootDir     string      // the visitor's root, below the served directory
	sharedFile  string      // for a link to a file: the only name in that root
	sharedInfo  fs.FileInfo // the object of a link, if it is bound to one
	seesHistory bool        // snapshots, versions, the trash and rescued files
}

func (c *authenticatedClient) isOwner() bool { return c.credential.Kind == "" }

// isGuest reports whether the visitor only borrows the server's account. Many people may know the server's password.
func (c *authenticatedClient) isGuest() bool {
	return c.account == nil && !c.credential.IsPersonal()
}

// servedPath returns the name by which all visitors know a name in this visitor's root.
func (c *authenticatedClient) servedPath(name string) string { return path.Join(c.rootDir, name) }

var (
	errNoLink     = statusError{http.StatusNotFound, "this link does not exist; ask its sender for a new one"}
	errLinkEnded  = statusError{http.StatusGone, "this link has ended; ask its sender for a new one"}
	errLinkPaused = statusError{http.StatusGone,
		"this link is paused, because its folder was moved or deleted; ask its sender"}
)

// unavailableError logs an error whose text is not for clients.
func (q *request) unavailableError(err error) error {
	q.opts.Log.Warn("cannot use logins or links", "row", q.credential.Name, "error", err)
	return statusError{http.StatusServiceUnavailable, "this does not work now; the server's log has the cause"}
}

// identifyClient finds the visitor. Links bypass the authenticator: their secrets cannot be guessed, and earn an
// address no trust.
func (q *request) identifyClient() error {
	secret := access.SecretOf(q.r.URL.Path)
	if secret == "" {
		return q.authenticate()
	}

	q.w.Header().Set("X-Robots-Tag", "noindex, nofollow")
	credentials, err := q.opts.Table.Grants()
	link, found := credentials.FindLink(secret)
	switch {
	case err != nil:
		return q.unavailableError(err)
	case !found:
		return errNoLink
	case link.HasEnded(q.opts.Now()):
		return errLinkEnded
	}

	q.urlPrefix = strings.TrimSuffix(access.LinkPath(secret), "/")
	if link.IsProtected() {
		if err := q.requirePassword(q.linkAuth.forLink(link, credentials), link, secret); err != nil {
			return err
		}
	}
	return q.useCredential(link)
}

// useCredential makes a login or link the visitor. Its account is looked up each time, so that a change of its groups
// counts at once.
func (q *request) useCredential(credential access.Credential) (err error) {
	dir, inside := credential.NameWithin(q.opts.Path)
	if !inside {
		return statusError{http.StatusForbidden, "the server now serves another directory"}
	}

	q.credential = credential
	q.rootDir = dir
	if credential.Kind == access.File {
		q.rootDir = path.Dir(dir)
		q.sharedFile = path.Base(dir)
	}
	q.account, err = access.Lookup(credential.Account)
	if err != nil {
		return q.unavailableError(err)
	}
	return nil
}

// runAsVisitor calls handle in the visitor's root, with the visitor's rights.
func (q *request) runAsVisitor(handle func(*request) error) error {
	servedRoot, err := q.opts.Open()
	if err != nil {
		return errRootUnavailable(err)
	}
	defer servedRoot.Close()
	if q.isOwner() {
		return q.runInRoot(servedRoot, handle)
	}

	err = withRootAs(servedRoot, q.rootDir, q.account, func(root *os.Root) error {
		if _, err := os.Stat(q.opts.Path); err != nil { // the account must also get through the folders above
			return errRootUnavailable(err)
		}
		return q.runInRoot(root, handle)
	})

	if q.root == nil {
		return cmp.Or(checkLink(servedRoot, q.opts.Path, q.credential), err)
	}
	return err
}

// runInRoot calls handle if the visitor may have this root, and decides whether the visitor sees its history.
func (q *request) runInRoot(root *os.Root, handle func(*request) error) error {
	q.root = root
	if err := cmp.Or(q.checkObject(), q.checkFolder()); err != nil {
		return err
	}

	info, err := root.Stat(".")
	if err != nil {
		return errRootUnavailable(err)
	}
	if q.isOwner() {
		q.seesHistory = q.canWrite() || isInSnapshot(info) // the served directory may itself be a snapshot
	} else {
		q.seesHistory = q.canWrite() && q.credential.SeesHistory(info)
	}
	return handle(q)
}

// errRootUnavailable is not 404, which would tell programs that synchronise to delete their files.
func errRootUnavailable(err error) error {
	return statusError{http.StatusServiceUnavailable,
		"the served directory cannot be opened: " + filepage.ErrorText(err)}
}

// withRootAs opens a folder below servedRoot as an account, and calls use as that account. It follows no symbolic link,
// because the owner of a folder on the way could point it anywhere.
func withRootAs(servedRoot *os.Root, name string, account *access.UnixAccount, use func(*os.Root) error) error {
	start, err := servedRoot.Open(".")
	if err != nil {
		return errRootUnavailable(err)
	}
	defer start.Close()
	return account.Do(func() error {
		dir, _, err := mounttab.OpenInDrive(pathOf(start), name, false)
		if err != nil {
			return errRootUnavailable(err)
		}
		defer dir.Close()
		root, err := os.OpenRoot(pathOf(dir))
		if err != nil {
			return errRootUnavailable(err)
		}
		defer root.Close()
		return use(root)
	})
}

// canWrite reports whether the visitor may use all methods.
func (q *request) canWrite() bool {
	return !q.opts.ReadOnly && (q.isOwner() || q.credential.Kind == access.Writer)
}

func (q *request) title() string {
	if q.isOwner() {
		return q.opts.Title
	}
	return path.Base(string(q.credential.Path))
}

// checkReachable fails if a name leads into history that the visitor must not see. The answer is the same whether or
// not the snapshot has that name.
func (q *request) checkReachable(name string) error {
	if q.seesHistory {
		return nil
	}
	real, err := filepage.Resolve(q.root, name)
	switch {
	case filepage.InHistory(name), filepage.InHistory(real):
		return fs.ErrNotExist
	case err == nil, isMissing(err):
		return nil
	case statusOf(err) < 500 && !q.isOwner() && q.credential.Kind != access.Writer:
		return fs.ErrNotExist // those who only look learn no names that the lists hide
	}
	return err
}

// checkChangeable is checkReachable for a name that is to be created or changed.
func (q *request) checkChangeable(name string) error {
	err := q.checkReachable(name)
	if errors.Is(err, fs.ErrNotExist) {
		return statusError{http.StatusForbidden, "dfs uses this name for earlier files, which this login does not see"}
	}
	return err
}

// isHidden reports whether the visitor must not see a file. Unlike checkReachable, it holds while symbolic links are
// changed.
func (q *request) isHidden(info fs.FileInfo) bool {
	if q.sharedFile != "" {
		if q.sharedInfo != nil && !os.SameFile(q.sharedInfo, info) {
			return true
		}
		if shared, err := q.root.Lstat(q.sharedFile); err != nil || info.IsDir() || !os.SameFile(shared, info) {
			return true
		}
	}
	return !q.seesHistory && isInSnapshot(info)
}

func isInSnapshot(info fs.FileInfo) bool { return meta.Ino(versionOf(info).inode).InSnapshot() }
