package fuse

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/cluster/people"
	"dfs/fs/acl"
	"dfs/fs/meta"
)

// Requests and replies have this machine's numbers of users and groups, and package vfs has those of the drive.

// translateACL returns the value of an extended attribute with other numbers, if it is an ACL.
func (r *rawFS) translateACL(name string, value []byte, translate func(*people.Map, uint32) uint32) []byte {
	if r.ids == (people.IDs{}) || !meta.IsACL(name) {
		return value
	}
	list, err := acl.Parse(value)
	if err != nil { // the op decides about empty and invalid lists
		return value
	}
	user := func(id uint32) uint32 { return translate(r.ids.Users, id) }
	group := func(id uint32) uint32 { return translate(r.ids.Groups, id) }
	return list.Renumber(user, group).Append(nil)
}

// subjectOf returns the user of a request. Where root is squashed, its group counts for nobody.
func (r *rawFS) subjectOf(h *fuse.InHeader) acl.Subject {
	uid, gid, thread := h.Uid, h.Gid, h.Pid
	furtherGroups := sync.OnceValue(func() []uint32 { // only few decisions depend on them
		status, _ := os.ReadFile("/proc/" + strconv.FormatUint(uint64(thread), 10) + "/status")
		return parseGroups(string(status), uid)
	})

	return acl.Subject{UID: r.ids.Users.Drive(uid), In: func(group uint32) bool {
		group = r.ids.Groups.Here(group)
		if group == 0 && r.isSquashed != nil && r.isSquashed() {
			return false
		}
		return group == gid || slices.Contains(furtherGroups(), group)
	}}
}

// parseGroups returns the supplementary groups in a proc_pid_status(5), which FUSE does not send. It returns none if
// the thread acts for another user than its own, as those of the kernel's NFS server do.
func parseGroups(status string, uid uint32) (groups []uint32) {
	const fsuidField = 3
	isOwnUser := false

	for line := range strings.Lines(status) {
		name, value, _ := strings.Cut(line, ":")
		switch name {
		case "Uid":
			ids := strings.Fields(value)
			isOwnUser = len(ids) > fsuidField && ids[fsuidField] == strconv.FormatUint(uint64(uid), 10)
		case "Groups":
			for field := range strings.FieldsSeq(value) {
				if group, err := strconv.ParseUint(field, 10, 32); err == nil && isOwnUser {
					groups = append(groups, uint32(group))
				}
			}
		}
	}
	return groups
}
