// Package nss finds users and groups by name, also those of a directory service such as LDAP.
//
// In a static program, os/user reads only /etc/passwd and /etc/group. So this package falls back on getent. That starts
// a process and may take seconds, so a daemon uses it only for rare requests.
package nss

import (
	"context"
	"os/exec"
	"os/user"
	"runtime"
	"slices"
	"strings"
	"time"
)

const getentTimeout = 10 * time.Second

// Lookup is like user.Lookup.
func Lookup(name string) (*user.User, error) {
	u, err := user.Lookup(name)
	if err != nil && !isNumber(name) {
		return findUser(name, err)
	}
	return u, err
}

// LookupID is like user.LookupId. It asks getent first, because os/user may take the own name from the environment.
func LookupID(uid string) (*user.User, error) {
	if getentPath() != "" {
		return findUser(uid, user.UnknownUserError(uid))
	}
	return user.LookupId(uid)
}

// LookupGroup is like user.LookupGroup.
func LookupGroup(name string) (*user.Group, error) {
	g, err := user.LookupGroup(name)
	if err != nil && !isNumber(name) {
		return findGroup(name, err)
	}
	return g, err
}

// LookupGroupID is like user.LookupGroupId.
func LookupGroupID(gid string) (*user.Group, error) {
	g, err := user.LookupGroupId(gid)
	if err != nil {
		return findGroup(gid, err)
	}
	return g, nil
}

// GroupIDs is like u.GroupIds.
func GroupIDs(u *user.User) ([]string, error) {
	ids, err := u.GroupIds()
	for id := range strings.FieldsSeq(strings.TrimPrefix(getent("initgroups", u.Username), u.Username)) {
		if isNumber(id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

func findUser(key string, notFoundErr error) (*user.User, error) {
	if f := strings.Split(getent("passwd", key), ":"); len(f) == 7 && isNumber(f[2]) && isNumber(f[3]) {
		return &user.User{Username: f[0], Uid: f[2], Gid: f[3], Name: f[4], HomeDir: f[5]}, nil
	}
	return nil, notFoundErr
}

func findGroup(key string, notFoundErr error) (*user.Group, error) {
	if f := strings.Split(getent("group", key), ":"); len(f) == 4 && isNumber(f[2]) {
		return &user.Group{Name: f[0], Gid: f[2]}, nil
	}
	return nil, notFoundErr
}

// isNumber reports whether getent would take a key for a number. It reads them with strtoul.
func isNumber(key string) bool {
	digits := strings.TrimLeft(strings.TrimSpace(key), "+-")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

// getentPath returns the program, or "". The usual place comes first, because PATH may lead into the drive, and a
// daemon deadlocks if the start of a process needs its own mount.
func getentPath() string {
	if runtime.GOOS == "windows" {
		return ""
	}
	for _, name := range []string{"/usr/bin/getent", "getent"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// getent returns the entry for a key, or "".
func getent(database, key string) string {
	if key == "" || key[0] == '-' || getentPath() == "" {
		return ""
	}

	out, err := runGetent(database, key)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(out))
}

func runGetent(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), getentTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, getentPath(), args...)
	cmd.Dir = "/"
	return cmd.Output()
}
