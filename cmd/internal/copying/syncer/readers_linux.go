package syncer

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/cluster/people/nss"
)

// AllowedReaders are the users besides this one and root who can enter a folder. The zero value means all users.
type AllowedReaders struct {
	Nobody bool
	groups []uint32 // they must be in each of these
	hasACL bool     // an ACL decides
}

// ReadersOf judges a folder by itself and its parents up to top. A directory that cannot be examined keeps nobody out.
func ReadersOf(dir, top string) (r AllowedReaders) {
	for ; ; dir = filepath.Dir(dir) {
		var st unix.Stat_t
		if unix.Stat(dir, &st) == nil {
			r = r.RestrictedBy(fs.FileMode(st.Mode), st.Gid, hasACL(dir))
		}
		if dir == top || dir == "/" {
			return r
		}
	}
}

func hasACL(path string) bool {
	size, _ := unix.Getxattr(path, "system.posix_acl_access", nil)
	return size > 0
}

// RestrictedBy returns those who also get through a further directory.
func (r AllowedReaders) RestrictedBy(mode fs.FileMode, gid uint32, acl bool) AllowedReaders {
	switch {
	case mode&0o001 != 0:
	case mode&0o010 == 0, !acl && isOwnGroup(gid):
		r.Nobody = true
	case acl:
		r.hasACL = true
	case !slices.Contains(r.groups, gid):
		r.groups = append(slices.Clone(r.groups), gid)
	}
	return r
}

// NarrowMode returns a mode with which a new folder of a group lets in nobody else.
func (r AllowedReaders) NarrowMode(mode fs.FileMode, gid uint32) fs.FileMode {
	switch {
	case r.Nobody, r.hasACL, slices.ContainsFunc(r.groups, func(g uint32) bool { return g != gid }):
		return mode & 0o700
	case len(r.groups) > 0:
		return mode & 0o770
	}
	return mode
}

func (r AllowedReaders) String() string {
	var names []string
	for _, gid := range r.groups {
		name := strconv.Itoa(int(gid))
		if g, err := nss.LookupGroupID(name); err == nil {
			name = g.Name
		}
		names = append(names, name)
	}

	switch {
	case r.Nobody:
		return "only you"
	case len(names) > 0:
		return "the members of the group " + strings.Join(names, " who are also in ")
	case r.hasACL:
		return "the users whom an ACL lets in"
	}
	return "all users"
}

// isOwnGroup reports whether a group has only this user, like that of a home with mode 750 on Ubuntu.
func isOwnGroup(gid uint32) bool {
	if int(gid) != os.Getegid() {
		return false
	}
	groups, _ := os.ReadFile("/etc/group")
	for line := range strings.Lines(string(groups)) {
		if f := strings.Split(strings.TrimSpace(line), ":"); len(f) == 4 && f[2] == strconv.Itoa(int(gid)) {
			me, err := user.Current()
			return err == nil && f[0] == me.Username && (f[3] == "" || f[3] == me.Username)
		}
	}
	return int(gid) == os.Geteuid()
}
