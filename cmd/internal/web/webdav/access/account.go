package access

import (
	"fmt"
	"math"
	"os"
	"os/user"
	"strconv"
	"strings"

	"dfs/cluster/people/nss"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// UnixAccount is a user of this machine. nil stands for the user of this process.
type UnixAccount struct {
	uid    int
	groups []int // the first one is the primary group
}

// CurrentAccount returns the text for the account of this process.
func CurrentAccount() string {
	if u, err := user.Current(); err == nil && inPasswd(u) {
		return u.Username
	}
	return fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
}

// inPasswd reports whether other processes will find the user. For an account from a directory service, package user
// takes the name from the environment.
func inPasswd(u *user.User) bool {
	text, _ := os.ReadFile("/etc/passwd")
	return strings.Contains("\n"+string(text), "\n"+u.Username+":x:"+u.Uid+":")
}

// Lookup finds an account by its name, or takes it as UID:GID[,GID...]. Only root can use the accounts of others.
func Lookup(text string) (*UnixAccount, error) {
	uid, gids, numeric := strings.Cut(text, ":")
	words := append([]string{uid}, strings.Split(gids, ",")...)
	if !numeric {
		u, err := nss.Lookup(text)
		if err != nil {
			return nil, fault.New("account", fault.NotExist, "%s", cli.Printable(text))
		}
		extraGroups, err := nss.GroupIDs(u)
		if err != nil {
			return nil, fault.WrapKind("account", fault.Other, err)
		}
		words = append([]string{u.Uid, u.Gid}, extraGroups...)
	}

	var ids []int
	for _, word := range words {
		id, err := strconv.ParseUint(word, 10, 32)
		if err != nil || id == math.MaxUint32 { // the kernel takes this number for "no change"
			return nil, fault.New("account", fault.Invalid, "%s is neither a name nor UID:GID", cli.Printable(text))
		}
		ids = append(ids, int(id))
	}

	switch os.Getuid() {
	case ids[0]:
		return nil, nil
	case 0:
		return &UnixAccount{ids[0], ids[1:]}, nil
	}
	return nil, fault.New("account", fault.Permission, "only a server of root can act as %s", cli.Printable(text))
}

// AsProcess calls fn with the rights of the process, also within UnixAccount.Do.
func AsProcess(fn func() error) error {
	done := make(chan error)
	go func() { done <- fn() }()
	return <-done
}
