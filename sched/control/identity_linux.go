package control

import (
	"net"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/sched/plane"
)

func callerOf(conn net.Conn) *plane.Identity {
	user, groups := admin.UserOf(conn)
	if user < 0 {
		return nil
	}
	primary := len(groups) - 1
	return &plane.Identity{UID: uint32(user), GID: groups[primary], Groups: groups[:primary]}
}

func ownerOf(path string) *plane.Identity {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil {
		return &plane.Identity{UID: nobody, GID: nobody}
	}
	return &plane.Identity{UID: s.Uid, GID: s.Gid}
}
