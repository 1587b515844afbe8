package fuse

import (
	"slices"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/cluster/people"
	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/procstat"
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
		return parseGroups(procstat.ReadStatus(int(thread)), uid)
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
func parseGroups(status procstat.Status, uid uint32) []uint32 {
	const fsuidField = 3
	if users := status.IDs("Uid"); len(users) <= fsuidField || users[fsuidField] != uid {
		return nil
	}
	return status.IDs("Groups")
}
