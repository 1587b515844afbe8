package control

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"dfs/cluster/people/nss"
	"dfs/sched/plane"
)

const loginLifetime = time.Minute // after which a name is looked up again

// memberLogins knows the names that members have on this machine. Safe for concurrent use.
type memberLogins struct {
	lookUp func(driveUID uint32) string // may be slow; nil: this peer knows no names

	byOwner sync.Map // of knownLogin
}

type knownLogin struct {
	name    string
	expires time.Time
}

// of returns the name of an Owner that is a member, or "" if there is none.
func (m *memberLogins) of(owner string) string {
	uid, err := strconv.ParseUint(plane.OwnerName(owner), 10, 32)
	if err != nil || !plane.IsMember(owner) || m.lookUp == nil {
		return ""
	}

	stored, _ := m.byOwner.Load(owner)
	known, _ := stored.(knownLogin)
	if time.Now().After(known.expires) {
		// The old name outlasts an outage of a directory service, which must not lift a quota.
		known.name = cmp.Or(m.lookUp(uint32(uid)), known.name)
		known.expires = time.Now().Add(loginLifetime)
		m.byOwner.Store(owner, known)
	}
	return known.name
}

// ofTask returns the name of the member who owns t. Tasks from below level.SafeDefaults have none of their own.
func (m *memberLogins) ofTask(t *plane.Task) string {
	if t.Login != "" {
		return printableName(t.Login)
	}
	return m.of(t.Owner)
}

// accountName returns the name of an account of this machine, or "".
func accountName(uid uint32) string {
	account, err := nss.LookupID(fmt.Sprint(uid))
	if err != nil {
		return ""
	}
	return printableName(account.Username)
}

type loginKey struct{}

// withLogin returns a context in which a member submits tasks under this name. So a child has the name of its parent,
// also on a machine without that account.
func withLogin(ctx context.Context, login string) context.Context {
	return context.WithValue(ctx, loginKey{}, login)
}

func loginOf(ctx context.Context) string {
	login, _ := ctx.Value(loginKey{}).(string)
	return login
}
