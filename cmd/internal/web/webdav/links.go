package webdav

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
	"dfs/net/fault"
)

// getFileLink answers at a link to one file. Its top gives browsers the page, and other programs the bytes.
func (q *request) getFileLink() error {
	if q.name != "." && q.name != q.sharedFile {
		return fs.ErrNotExist
	}
	q.w.Header().Set("Vary", "Accept")
	if q.name == "." && strings.Contains(q.r.Header.Get("Accept"), "text/html") {
		return q.servePage()
	}
	q.name = q.sharedFile
	return q.get()
}

// userShareLinkStore holds the links of a visitor, behind the page's share button.
type userShareLinkStore struct{ q *request }

var _ filepage.LinkStore = userShareLinkStore{}

func (l userShareLinkStore) owns(r access.Credential) bool {
	return r.Kind.IsLink() && r.Maker == l.q.credential.Name
}

// withCredentials calls fn with the server's rights.
func (l userShareLinkStore) withCredentials(fn func(*access.CredentialStore) error) error {
	err := access.AsProcess(func() error { return fn(l.q.opts.Table) })
	if err != nil && !errors.Is(err, fault.Invalid) && !errors.Is(err, fault.Refused) {
		return l.q.unavailableError(err)
	}
	return err
}

// LinkTo sets the kind and the object of a link to an open file or folder. It checks the calling goroutine's rights.
func LinkTo(link *access.Credential, f *os.File, upload bool) (err error) {
	link.Kind, err = linkKind(f, upload)
	if err == nil {
		link.Object, err = identityOf(f)
	}
	return err
}

func linkKind(f *os.File, upload bool) (access.GrantKind, error) {
	info, err := f.Stat()
	switch {
	case err != nil:
		return "", err
	case !isServable(info):
		return "", fault.New("link", fault.Invalid, "only a file or a folder can be shared")
	case upload && !info.IsDir():
		return "", fault.New("link", fault.Invalid, "only a folder can collect uploads")
	case upload:
		return access.Upload, access.CheckWritable(f)
	case info.IsDir():
		return access.Folder, nil
	}
	return access.File, nil
}

func (l userShareLinkStore) Add(
	name string, until time.Time, upload bool, password string,
) (filepage.ShareLink, error) {
	q := l.q
	link := filepage.ShareLink{Name: name, Until: until, Upload: upload, Protected: password != ""}
	if err := access.CheckPassword(password); link.Protected && err != nil {
		return link, filepage.BadRequestError(fmt.Sprintf("a password has %d to %d characters", access.PasswordMin,
			access.PasswordMax))
	}

	credential := access.Credential{
		Path:    admin.Path(path.Join(q.opts.Path, q.servedPath(name))),
		Account: q.credential.Account,
		Until:   until.UTC(),
	}
	if q.isOwner() {
		credential.Account = access.CurrentAccount()
	}
	if upload {
		credential.Limit = access.DefaultLimit
	}

	f, _, err := q.open(name, os.O_RDONLY)
	if err != nil {
		return link, err
	}
	defer f.Close()
	if err = LinkTo(&credential, f, upload); err != nil {
		return link, err
	}

	err = l.withCredentials(func(t *access.CredentialStore) error {
		id, secret, err := t.AddLink(credential, q.credential, password, q.opts.Now())
		link.ID = id
		link.URL = access.LinkPath(secret)
		return err
	})
	return link, err
}

// List leaves out the links that can never open anything again. That of a folder works again if the folder moves back.
func (l userShareLinkStore) List() (links []filepage.ShareLink, err error) {
	q := l.q
	dir := path.Join(q.opts.Path, q.rootDir)
	err = l.withCredentials(func(t *access.CredentialStore) error {
		credentials, err := t.Grants()
		for _, r := range credentials.Where(l.owns) {
			name, inside := r.NameWithin(dir)
			if !inside || r.HasEnded(q.opts.Now()) {
				continue
			}
			state := checkLink(q.root, dir, r)
			if state == errLinkEnded {
				continue
			}

			links = append(links, filepage.ShareLink{
				ID:        r.Name,
				Name:      name,
				Until:     r.Until,
				Upload:    r.Kind == access.Upload,
				Protected: r.IsProtected(),
				Paused:    state == errLinkPaused,
			})
		}
		return err
	})
	return links, err
}

func (l userShareLinkStore) Remove(id string) error {
	var removed access.Credentials
	err := l.withCredentials(func(t *access.CredentialStore) (err error) {
		removed, err = t.Remove(func(r access.Credential) bool { return l.owns(r) && r.Name == id })
		return err
	})
	if err == nil && len(removed) == 0 {
		return fault.New("link", fault.NotExist, "you have none with this id")
	}
	return err
}
