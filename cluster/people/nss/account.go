package nss

import (
	"cmp"
	"os/user"
	"strconv"
	"strings"
)

// Account has the facts with which a login starts the processes of a user.
type Account struct {
	Name, Home, Shell string
	GID               uint32
	Groups            []uint32 // including GID
}

// LookupAccount returns the account with a UID. Without getent, the shell is always /bin/sh.
func LookupAccount(uid uint32) (Account, error) {
	key := strconv.FormatUint(uint64(uid), 10)
	var u *user.User
	var err error
	shell := ""
	if f := strings.Split(getent("passwd", key), ":"); len(f) == 7 {
		u = &user.User{Username: f[0], Uid: f[2], Gid: f[3], HomeDir: f[5]}
		shell = f[6]
	} else if u, err = LookupID(key); err != nil {
		return Account{}, err
	}

	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	if err != nil {
		return Account{}, err
	}
	account := Account{Name: u.Username, Home: u.HomeDir, Shell: cmp.Or(shell, "/bin/sh"), GID: uint32(gid)}

	account.Groups = []uint32{account.GID}
	ids, _ := GroupIDs(u) // the error is about /etc/group, and getent may still have answered
	for _, id := range ids {
		if group, err := strconv.ParseUint(id, 10, 32); err == nil && group != gid {
			account.Groups = append(account.Groups, uint32(group))
		}
	}
	return account, nil
}
