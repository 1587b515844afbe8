package setup

import (
	"strconv"
	"strings"

	"dfs/cluster/people/nss"
)

// A directory service, such as LDAP, need not list its users and groups. So setup looks up the names that it is given.

// findPerson returns an account that /etc/passwd lacks.
func (s *machineState) findPerson(name string) (account localAccount, ok bool) {
	if !s.useDirectoryService {
		return account, false
	}
	u, err := nss.Lookup(name)
	if err != nil {
		return account, false
	}
	account = localAccount{
		name:                 u.Username,
		folder:               u.Username,
		uid:                  parseID(u.Uid),
		gid:                  parseID(u.Gid),
		fromDirectoryService: true,
	}
	gids, _ := nss.GroupIDs(u) // at worst, setup adds the person to a group again
	for _, gid := range gids {
		account.groups = append(account.groups, parseID(gid))
	}
	const firstUserUID, nobody = 1000, 65534
	return account, account.uid >= firstUserUID && account.uid != nobody && !strings.HasPrefix(account.folder, ".") &&
		!strings.Contains(account.folder, "/")
}

// findGroup returns the number of a group.
func (s *machineState) findGroup(name string) (gid uint32, ok bool) {
	if gid, ok = s.groups[name]; !ok && s.useDirectoryService {
		if g, err := nss.LookupGroup(name); err == nil {
			return parseID(g.Gid), true
		}
	}
	return gid, ok
}

// directoryHasGroup reports whether a group has this number.
func (s *machineState) directoryHasGroup(gid uint32) bool {
	if !s.useDirectoryService {
		return false
	}
	_, err := nss.LookupGroupID(strconv.FormatUint(uint64(gid), 10))
	return err == nil
}

// parseID returns 0, which is never offered, for a bad text.
func parseID(text string) uint32 {
	if n, err := strconv.ParseUint(text, 10, 32); err == nil {
		return uint32(n)
	}
	return 0
}
