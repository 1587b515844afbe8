package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"dfs/blockstore/disk"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/pidlock"
	"dfs/net/fault"
)

const (
	fileName       = "access.json"
	schema         = 1
	linksMax       = 1000                // of one maker
	endedRetention = 30 * 24 * time.Hour // how long visitors are told that their link has ended
	lockTimeout    = time.Minute
)

// CredentialStore is the file of grants in a state directory.
type CredentialStore struct {
	Dir    string
	cached atomic.Pointer[cachedCredentialFile]
}

type credentialFileJSON struct {
	Schema int         `json:"schema"`
	Rows   Credentials `json:"rows"`
}

// cachedCredentialFile is one version of the file.
type cachedCredentialFile struct {
	grants Credentials
	info   fs.FileInfo
	file   *os.File // stays open, so that no later version gets its inode number
}

// Grants returns the present grants, which the caller must not change. A nil CredentialStore has none.
func (s *CredentialStore) Grants() (Credentials, error) {
	if s == nil {
		return nil, nil
	}
	name := filepath.Join(s.Dir, fileName)
	cached := s.cached.Load()
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && cached != nil && os.SameFile(info, cached.info) && info.Size() == cached.info.Size() &&
		info.ModTime().Equal(cached.info.ModTime()) && s.cached.Load() == cached:
		return cached.grants, nil
	}

	next, err := readCredentialFile(name)
	if err != nil {
		return nil, cli.Hint(fault.WrapKind("logins and links", fault.Other, err), "check %s", cli.Printable(name))
	}
	if old := s.cached.Swap(next); old != nil {
		old.file.Close()
	}
	return next.grants, nil
}

func readCredentialFile(name string) (*cachedCredentialFile, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	var doc credentialFileJSON
	info, err := f.Stat()
	if err == nil {
		err = json.NewDecoder(f).Decode(&doc)
	}
	if err == nil && doc.Schema != schema {
		err = errors.New("the file has the format of another version")
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return &cachedCredentialFile{doc.Rows, info, f}, nil
}

// update changes the grants durably.
func (s *CredentialStore) update(change func(Credentials) (Credentials, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), lockTimeout)
	defer cancel()
	lock, err := pidlock.TakeWithin(ctx, filepath.Join(s.Dir, "access.lock"))
	if err != nil {
		return err
	}
	defer lock.Release()

	grants, err := s.Grants()
	if err == nil {
		grants, err = change(slices.Clone(grants))
	}
	if err != nil {
		return err
	}

	text, err := json.MarshalIndent(credentialFileJSON{schema, grants}, "", "  ")
	if err != nil {
		return fault.WrapKind("logins and links", fault.Invalid, err)
	}
	return disk.Replace(s.Dir, fileName, append(text, '\n'))
}

// AddLogin stores a login, and returns its new password.
func (s *CredentialStore) AddLogin(login Credential) (password string, err error) {
	password = NewPassword()
	login.Hash = hashSecret(password)
	return password, s.update(func(grants Credentials) (Credentials, error) {
		if slices.ContainsFunc(grants, IsLoginNamed(login.Name)) {
			return nil, fault.New("login", fault.Exist, "%s", login.Name)
		}
		return append(grants, login), nil
	})
}

// RenewLogin stores the Folder and the History of a login. It fails with fault.NotExist if the login has been removed.
func (s *CredentialStore) RenewLogin(login Credential) error {
	return s.update(func(grants Credentials) (Credentials, error) {
		i := slices.IndexFunc(grants, IsLoginNamed(login.Name))
		if i < 0 || grants[i].Path != login.Path || grants[i].Account != login.Account {
			return nil, fault.New("login", fault.NotExist, "%s", login.Name)
		}
		grants[i].Folder = login.Folder
		grants[i].History = login.History
		return grants, nil
	})
}

// IsLoginNamed returns a test for the login with a name.
func IsLoginNamed(name string) func(Credential) bool {
	return func(r Credential) bool { return r.Kind.IsLogin() && strings.EqualFold(r.Name, name) }
}

// AddLink stores a link, and returns its new id and secret. maker is the login that asks for it, or the zero
// Credential. The password may be "".
func (s *CredentialStore) AddLink(
	link, maker Credential, password string, now time.Time,
) (id, secret string, err error) {
	if link.HasEnded(now) {
		return "", "", fault.New("link", fault.Invalid, "its end must be in the future")
	}

	secret = randomText(26)
	link.Hash, err = linkHash(secret, password)
	if err != nil {
		return "", "", err
	}

	link.Name = randomText(8)
	link.Maker = maker.Name
	return link.Name, secret, s.update(func(grants Credentials) (Credentials, error) {
		// The login may have been removed since it was authenticated, and its links must not outlive it.
		if link.Maker != "" && !slices.ContainsFunc(grants, func(o Credential) bool {
			return o.Hash == maker.Hash
		}) {
			return nil, fault.New("link", fault.Refused, "the login has been removed")
		}
		grants = slices.DeleteFunc(grants, func(o Credential) bool {
			return o.HasEnded(now.Add(-endedRetention))
		})
		isSameMaker := func(o Credential) bool { return o.Kind.IsLink() && o.Maker == link.Maker }

		// At the limit, the maker's ended links make room before their retention is over.
		if len(grants.Where(isSameMaker)) >= linksMax {
			grants = slices.DeleteFunc(grants, func(o Credential) bool {
				return isSameMaker(o) && o.HasEnded(now)
			})
		}
		if len(grants.Where(isSameMaker)) >= linksMax {
			return nil, fault.New("link", fault.Refused, "there are %d already; remove some", linksMax)
		}
		return append(grants, link), nil
	})
}

// Where returns the grants that match.
func (l Credentials) Where(match func(Credential) bool) Credentials {
	return slices.DeleteFunc(slices.Clone(l), func(r Credential) bool { return !match(r) })
}

// Remove removes the grants that match, and the links that such logins have made. It returns both.
func (s *CredentialStore) Remove(match func(Credential) bool) (removed Credentials, err error) {
	err = s.update(func(grants Credentials) (Credentials, error) {
		matched := grants.Where(match)
		isRemoved := func(r Credential) bool {
			return match(r) || slices.ContainsFunc(matched, IsLoginNamed(r.Maker))
		}
		removed = grants.Where(isRemoved)
		return slices.DeleteFunc(grants, isRemoved), nil
	})
	return removed, err
}

// Charge adds bytes, which may be negative, to the count of an upload link. It fails with fault.NotExist if the link
// has been removed.
func (s *CredentialStore) Charge(link Credential, bytes int64) error {
	return s.update(func(grants Credentials) (Credentials, error) {
		i := slices.IndexFunc(grants, func(r Credential) bool { return r.Hash == link.Hash })
		if i < 0 {
			return nil, fault.New("link", fault.NotExist, "%s", link.Name)
		}
		grants[i].Used += bytes
		return grants, nil
	})
}

// Bind gives unbound grants the identities of their files and folders, by their hashes. With the identity "", a link
// ends now, and a login opens nothing until it is renewed.
func (s *CredentialStore) Bind(identities map[string]string, now time.Time) error {
	return s.update(func(grants Credentials) (Credentials, error) {
		for i, r := range grants {
			switch identity, found := identities[r.Hash]; {
			case !found || !r.IsUnbound():
			case r.Kind.IsLogin():
				grants[i].Folder = cmp.Or(identity, NoFolder)
			case identity != "":
				grants[i].Object = identity
			default:
				grants[i].Until = now.UTC()
			}
		}
		return grants, nil
	})
}
