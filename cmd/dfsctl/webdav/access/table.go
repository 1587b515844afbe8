package access

import (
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
	"dfs/cmd/internal/pidlock"
	"dfs/net/fault"
)

const (
	fileName       = "access.json"
	schema         = 1
	linksMax       = 1000                // of one maker
	endedRetention = 30 * 24 * time.Hour // how long visitors are told that their link has ended
	lockTimeout    = time.Minute
)

// GrantTable is the file of grants in a state directory.
type GrantTable struct {
	Dir  string
	last atomic.Pointer[cachedTable]
}

type tableFile struct {
	Schema int    `json:"schema"`
	Rows   Grants `json:"rows"`
}

// cachedTable is one version of the file.
type cachedTable struct {
	grants Grants
	info   fs.FileInfo
	file   *os.File // stays open, so that no later version gets its inode number
}

// Grants returns the present grants, which the caller must not change. A nil GrantTable has none.
func (t *GrantTable) Grants() (Grants, error) {
	if t == nil {
		return nil, nil
	}
	name := filepath.Join(t.Dir, fileName)
	last := t.last.Load()
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && last != nil && os.SameFile(info, last.info) && info.Size() == last.info.Size() &&
		info.ModTime().Equal(last.info.ModTime()) && t.last.Load() == last:
		return last.grants, nil
	}

	next, err := readTable(name)
	if err != nil {
		return nil, cli.Hint(fault.WrapKind("logins and links", fault.Other, err), "check %s", cli.Printable(name))
	}
	if old := t.last.Swap(next); old != nil {
		old.file.Close()
	}
	return next.grants, nil
}

func readTable(name string) (*cachedTable, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	var doc tableFile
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
	return &cachedTable{doc.Rows, info, f}, nil
}

// update changes the grants durably.
func (t *GrantTable) update(change func(Grants) (Grants, error)) error {
	ctx, cancel := context.WithTimeout(context.Background(), lockTimeout)
	defer cancel()
	lock, err := pidlock.TakeWithin(ctx, filepath.Join(t.Dir, "access.lock"))
	if err != nil {
		return err
	}
	defer lock.Release()

	grants, err := t.Grants()
	if err == nil {
		grants, err = change(slices.Clone(grants))
	}
	if err != nil {
		return err
	}

	text, err := json.MarshalIndent(tableFile{schema, grants}, "", "  ")
	if err != nil {
		return fault.WrapKind("logins and links", fault.Invalid, err)
	}
	return disk.Replace(t.Dir, fileName, append(text, '\n'))
}

// AddLogin stores a login, and returns its new password.
func (t *GrantTable) AddLogin(login Credential) (password string, err error) {
	password = NewPassword()
	login.Hash = hashSecret(password)
	return password, t.update(func(grants Grants) (Grants, error) {
		if slices.ContainsFunc(grants, IsLoginNamed(login.Name)) {
			return nil, fault.New("login", fault.Exist, "%s", login.Name)
		}
		return append(grants, login), nil
	})
}

// IsLoginNamed returns a test for the login with a name.
func IsLoginNamed(name string) func(Credential) bool {
	return func(r Credential) bool { return r.Kind.IsLogin() && strings.EqualFold(r.Name, name) }
}

// AddLink stores a link, and returns its new id and secret. maker is the login that asks for it, or the zero
// Credential. The password may be "".
func (t *GrantTable) AddLink(link, maker Credential, password string, now time.Time) (id, secret string, err error) {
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
	return link.Name, secret, t.update(func(grants Grants) (Grants, error) {
		// The login may have been removed since it was authenticated, and its links must not outlive it.
		if link.Maker != "" && !slices.ContainsFunc(grants, func(o Credential) bool { return o.Hash == maker.Hash }) {
			return nil, fault.New("link", fault.Refused, "the login has been removed")
		}
		grants = slices.DeleteFunc(grants, func(o Credential) bool { return o.HasEnded(now.Add(-endedRetention)) })
		sibling := func(o Credential) bool { return o.Kind.IsLink() && o.Maker == link.Maker }

		// At the limit, the maker's ended links make room before their retention is over.
		if len(grants.Where(sibling)) >= linksMax {
			grants = slices.DeleteFunc(grants, func(o Credential) bool { return sibling(o) && o.HasEnded(now) })
		}
		if len(grants.Where(sibling)) >= linksMax {
			return nil, fault.New("link", fault.Refused, "there are %d already; remove some", linksMax)
		}
		return append(grants, link), nil
	})
}

// Where returns the grants that match.
func (grants Grants) Where(match func(Credential) bool) Grants {
	return slices.DeleteFunc(slices.Clone(grants), func(r Credential) bool { return !match(r) })
}

// Remove removes the grants that match, and the links that such logins have made. It returns both.
func (t *GrantTable) Remove(match func(Credential) bool) (removed Grants, err error) {
	err = t.update(func(grants Grants) (Grants, error) {
		matched := grants.Where(match)
		isRemoved := func(r Credential) bool { return match(r) || slices.ContainsFunc(matched, IsLoginNamed(r.Maker)) }
		removed = grants.Where(isRemoved)
		return slices.DeleteFunc(grants, isRemoved), nil
	})
	return removed, err
}

// Charge adds bytes, which may be negative, to the count of an upload link. It fails with fault.NotExist if the link
// has been removed.
func (t *GrantTable) Charge(link Credential, bytes int64) error {
	return t.update(func(grants Grants) (Grants, error) {
		i := slices.IndexFunc(grants, func(r Credential) bool { return r.Hash == link.Hash })
		if i < 0 {
			return nil, fault.New("link", fault.NotExist, "%s", link.Name)
		}
		grants[i].Used += bytes
		return grants, nil
	})
}

// BindObjects gives links their objects, by their hashes. A link whose object is "" ends now.
func (t *GrantTable) BindObjects(objects map[string]string, now time.Time) error {
	return t.update(func(grants Grants) (Grants, error) {
		for i, r := range grants {
			if object, found := objects[r.Hash]; object != "" {
				grants[i].Object = object
			} else if found {
				grants[i].Until = now.UTC()
			}
		}
		return grants, nil
	})
}
