// Package cgroup finds the control group of this process, and makes room for others beside it.
//
// In version 2 a group that has processes cannot have children with limits. A group that systemd has delegated to dfsd
// (Delegate=yes) has one at first: dfsd itself. So dfsd moves into a child, before it starts anything else.
package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"dfs/net/fault"
	"dfs/net/mountinfo"
)

// ownGroupName is the name of the child for the processes of dfs itself.
const ownGroupName = "dfs"

// Path returns the directory of this process's own group for a controller; "" means version 2. Self is
// /proc/self/cgroup; root and mount are fields of the file system in /proc/self/mountinfo.
func Path(self []byte, controller, root, mount string) string {
	for line := range strings.Lines(string(self)) {
		part := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(part) == 3 && slices.Contains(strings.Split(part[1], ","), controller) {
			rel, err := filepath.Rel(root, part[2])
			if err != nil || strings.HasPrefix(rel, "..") {
				rel = "." // outside the view of this container
			}
			return filepath.Join(mount, rel)
		}
	}
	return mount
}

// unifiedDir returns the directory of this process's own group in version 2, "" if there is none.
func unifiedDir() string {
	self, _ := os.ReadFile("/proc/self/cgroup")
	mounts, _ := mountinfo.Read(mountinfo.Self)
	for _, m := range mounts {
		if m.Type == "cgroup2" {
			return Path(self, "", m.Root, m.Point)
		}
	}
	return ""
}

// MoveIntoChild moves this process into a child of its group, if it is the only one there and the group has the
// controllers. So it changes nothing for a process that was started in a terminal.
func MoveIntoChild(controllers ...string) error {
	dir := unifiedDir()
	if dir == "" {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "cgroup.type")); err != nil {
		return nil // the root of all groups
	}

	available, _ := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	for _, c := range controllers {
		if !slices.Contains(strings.Fields(string(available)), c) {
			return nil
		}
	}

	pid := strconv.Itoa(os.Getpid())
	if procs, err := os.ReadFile(filepath.Join(dir, "cgroup.procs")); err != nil ||
		strings.TrimSpace(string(procs)) != pid {
		return nil
	}

	child := filepath.Join(dir, ownGroupName)
	err := os.Mkdir(child, 0o755)
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = os.WriteFile(filepath.Join(child, "cgroup.procs"), []byte(pid), 0)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil // it was not delegated to this user
	}
	return fault.WrapKind("control group", fault.Unsupported, err)
}

// IsDelegated reports whether dir is a group in which MoveIntoChild has made room, and that has no groups of other
// programs. A controller for its children then affects only dfs. ownDir is the group of this process, and the names of
// the groups of tasks begin with taskPrefix.
func IsDelegated(dir, ownDir, taskPrefix string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil || ownDir != filepath.Join(dir, ownGroupName) {
		return false
	}

	const systemdGroupName = ".control" // for ExecReload and ExecStop
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		name := e.Name()
		return e.IsDir() && name != ownGroupName && name != systemdGroupName && !strings.HasPrefix(name, taskPrefix)
	})
}
