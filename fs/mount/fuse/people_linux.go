package fuse

import (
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
