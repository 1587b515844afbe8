//go:build !windows

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"dfs/cluster/people/nss"
	"dfs/cmd/internal/host/peerconf"
	"dfs/net/fault"
)

// becomeOwner turns root into the user who has run the peer in dataDir. Root would read another dfsd.toml, and leave
// files that the user cannot open.
func becomeOwner(dataDir string) error {
	var st syscall.Stat_t
	found := syscall.Lstat(filepath.Join(dataDir, peerconf.UpLock), &st) == nil || syscall.Stat(dataDir, &st) == nil
	if !found || os.Geteuid() != 0 || st.Uid == 0 {
		return nil
	}

	home := ""
	group := int(st.Gid)
	groups := []int{}
	if u, err := nss.LookupID(strconv.Itoa(int(st.Uid))); err == nil {
		home = u.HomeDir
		ids, _ := nss.GroupIDs(u) // without them the process has fewer rights
		for _, id := range ids {
			if n, err := strconv.Atoi(id); err == nil {
				groups = append(groups, n)
			}
		}
	}

	// The user changes last, because only root may change the groups.
	return fault.WrapKind("config", fault.Permission, errors.Join(os.Setenv("HOME", home),
		os.Unsetenv("XDG_CONFIG_HOME"), syscall.Setgroups(groups), syscall.Setgid(group), syscall.Setuid(int(st.Uid))))
}
