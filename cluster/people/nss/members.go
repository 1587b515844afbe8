package nss

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// Member is an account that belongs to a group.
type Member struct {
	Name string
	UID  uint32
}

// Members returns the accounts that belong to a group, which is a name or a number. If a directory service does not
// list all its users, Members misses those who have the group only as their primary one.
func Members(group string) (accounts []Member) {
	gid := ""
	if isNumber(group) {
		gid = group // it may have no entry, and still be a primary group
	}

	var names []string
	for _, f := range entries("group", 4, group) {
		if f[2] == gid || (gid == "" && f[0] == group) {
			gid = f[2]
			names = strings.FieldsFunc(f[3], func(r rune) bool { return r == ',' })
			break
		}
	}
	if gid == "" {
		return nil
	}

	users := entries("passwd", 7)
	listed := map[string]bool{}
	for _, f := range users {
		listed[f[0]] = true
	}
	unlisted := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return listed[name] || isNumber(name) })
	if len(unlisted) > 0 {
		users = append(users, entries("passwd", 7, unlisted...)...)
	}

	for _, f := range users {
		uid, err := strconv.ParseUint(f[2], 10, 32)
		if err == nil && (f[3] == gid || slices.Contains(names, f[0])) {
			accounts = append(accounts, Member{f[0], uint32(uid)})
		}
	}
	return accounts
}

// entries returns the fields of a database's entries with these keys, or of all. Without getent, it returns all.
func entries(database string, fieldCount int, keys ...string) (list [][]string) {
	var text []byte
	if getentPath() == "" {
		text, _ = os.ReadFile("/etc/" + database) // without the file, there are no entries
	} else {
		text, _ = runGetent(append([]string{database, "--"}, keys...)...) // it also fails if only one key is unknown
	}

	for line := range strings.Lines(string(text)) {
		if f := strings.Split(strings.TrimSpace(line), ":"); len(f) == fieldCount && line[0] != '#' {
			list = append(list, f)
		}
	}
	return list
}
