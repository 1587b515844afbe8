package webdav

import (
	"maps"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"dfs/net/fspath"
)

const locksMax = 4096 // of one holder

// davLock is a write lock of WebDAV. It binds only the clients of this server.
type davLock struct {
	token             string
	name              string // below the served directory
	holder            string // a login; "": the server's own password
	ownerXML          string // XML
	recursive, shared bool
	expires           time.Time
}

func (l davLock) covers(name string) bool {
	return l.name == name || (l.recursive && fspath.IsWithin(name, l.name))
}

// hasLockToken reports whether one of the locks has one of the tokens.
func hasLockToken(locks []davLock, tokens []string) bool {
	return slices.ContainsFunc(locks, func(l davLock) bool { return slices.Contains(tokens, l.token) })
}

// lockTable has the locks by their names. Expired ones stay until the next add.
type lockTable struct {
	mu     sync.Mutex
	byName map[string][]davLock
}

// covering returns the locks that cover a name.
func (t *lockTable) covering(name string, now time.Time) (locks []davLock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for ancestor := name; ; ancestor = path.Dir(ancestor) {
		for _, l := range t.byName[ancestor] {
			if l.covers(name) && l.expires.After(now) {
				locks = append(locks, l)
			}
		}
		if ancestor == "." {
			return locks
		}
	}
}

// has reports whether a token is that of a lock that has not ended.
func (t *lockTable) has(token string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, locks := range t.byName {
		if slices.ContainsFunc(locks, func(l davLock) bool { return l.token == token && l.expires.After(now) }) {
			return true
		}
	}
	return false
}

// lockedNamesBelow returns the names with locks in a tree.
func (t *lockTable) lockedNamesBelow(dir string) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.byName {
		if fspath.IsWithin(name, dir) {
			names = append(names, name)
		}
	}
	return names
}

// add grants a lock, unless it conflicts with another one.
func (t *lockTable) add(l davLock, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	count := 0
	for name := range t.byName {
		t.deleteLocked(name, func(l davLock) bool { return !l.expires.After(now) })
		for _, other := range t.byName[name] {
			if other.holder == l.holder {
				count++
			}
			if (other.covers(l.name) || l.covers(name)) && !(l.shared && other.shared) {
				return errLocked
			}
		}
	}

	if count >= locksMax {
		return statusError{http.StatusInsufficientStorage, "there are too many locks"}
	}
	if t.byName == nil {
		t.byName = map[string][]davLock{}
	}
	t.byName[l.name] = append(t.byName[l.name], l)
	return nil
}

// renew stores a new end of a lock.
func (t *lockTable) renew(l davLock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.IndexFunc(t.byName[l.name], func(o davLock) bool { return o.token == l.token }); i >= 0 {
		t.byName[l.name][i] = l
	}
}

func (t *lockTable) remove(l davLock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deleteLocked(l.name, func(o davLock) bool { return o.token == l.token })
}

// removeTree removes the locks of a tree that is gone.
func (t *lockTable) removeTree(dir string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byName, func(name string, _ []davLock) bool { return fspath.IsWithin(name, dir) })
}

func (t *lockTable) deleteLocked(name string, shouldDelete func(davLock) bool) {
	if remaining := slices.DeleteFunc(t.byName[name], shouldDelete); len(remaining) > 0 {
		t.byName[name] = remaining
	} else {
		delete(t.byName, name)
	}
}
