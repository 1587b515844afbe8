package runner

import (
	"os"
	"slices"
	"sync"
	"time"

	"dfs/cluster/people/nss"
	"dfs/net/fault"
)

// useAccount gives a direct attempt the groups and the variables of its user's account on this machine.
func (j *Job) useAccount() error {
	uid := uint32(os.Getuid())
	if j.As != nil {
		uid = j.As.UID
	}

	account, err := accounts.lookUp(uid)
	switch {
	case err != nil && j.As != nil:
		return fault.New("runner", fault.Permission, "UID %d has no account on this machine", uid)
	case err != nil: // as in many containers
		account = nss.Account{Name: os.Getenv("USER"), Home: os.Getenv("HOME"), Shell: "/bin/sh"}
	case j.As != nil:
		j.As = &Identity{UID: uid, GID: account.GID, Groups: account.Groups}
	}

	j.Env = slices.Concat([]string{
		"HOME=" + account.Home, "USER=" + account.Name, "LOGNAME=" + account.Name, "SHELL=" + account.Shell,
	}, j.Env)
	return nil
}

// accountCache spares a series of tasks the lookups, each of which takes longer than a task's start.
type accountCache struct {
	mu        sync.Mutex
	byUID     map[uint32]nss.Account
	clearedAt time.Time
}

var accounts accountCache

const accountMaxAge = 2 * time.Second

func (c *accountCache) lookUp(uid uint32) (nss.Account, error) {
	c.mu.Lock()
	if time.Since(c.clearedAt) > accountMaxAge {
		c.byUID = map[uint32]nss.Account{}
		c.clearedAt = time.Now()
	}
	account, isKnown := c.byUID[uid]
	c.mu.Unlock()
	if isKnown {
		return account, nil
	}

	account, err := nss.LookupAccount(uid)
	if err == nil {
		c.mu.Lock()
		c.byUID[uid] = account
		c.mu.Unlock()
	}
	return account, err
}
