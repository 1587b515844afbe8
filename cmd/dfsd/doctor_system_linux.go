package main

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"dfs/blockstore/disks"
	"dfs/cluster/suspend"
	"dfs/cmd/internal/host/peerconf"
	"dfs/cmd/internal/host/samba"
	"dfs/net/cluster"
	"dfs/net/mountinfo"
)

// checkSystem checks the other programs of this machine that can harm a peer. Absent ones give no finding.
func checkSystem(cfg peerconf.Config) []doctorCheckResult {
	root := os.DirFS("/")
	mounts, _ := mountinfo.Read(mountinfo.Self) // checkMounts reports the error
	return slices.Concat(checkTimeshift(root, mounts, cfg), checkNetworkManager(root, cfg), checkSamba())
}

// checkSamba looks for samba.Module, which an upgrade of the system may have moved to another package.
func checkSamba() []doctorCheckResult {
	const fix = "install its package (" + samba.Packages + ")"
	hasServer, hasModule := samba.Installed()
	switch {
	case !hasServer:
		return nil
	case hasModule:
		return []doctorCheckResult{passedCheck("samba", "the module %s is installed", samba.Module)}
	case samba.NeedsModule():
		return []doctorCheckResult{failedCheck("samba", fix, "Samba refuses the shares that name the missing module %s",
			samba.Module)}
	}
	return []doctorCheckResult{passedCheck("samba", "large shared folders are slow without the module %s; %s",
		samba.Module, fix)}
}

// checkNetworkManager looks for suspend.NetworkScript. Only a spare fails without it; other peers send their bytes
// later.
func checkNetworkManager(root fs.FS, cfg peerconf.Config) []doctorCheckResult {
	exists := func(path string) bool { _, err := fs.Stat(root, path); return err == nil }
	const problem = "NetworkManager disconnects the network before this peer is ready to sleep"
	switch {
	case !exists("run/NetworkManager"):
		return nil
	case exists("etc/"+suspend.NetworkScriptPath) || exists("usr/lib/"+suspend.NetworkScriptPath):
		return []doctorCheckResult{passedCheck("sleep", "NetworkManager waits until this peer is ready")}
	case cfg.Vote == cluster.VoteSpare:
		return []doctorCheckResult{failedCheck("sleep", installSleepScript, problem)}
	}
	return []doctorCheckResult{passedCheck("sleep", "%s; to change that: %s", problem, installSleepScript)}
}

// timeshiftRollbackConfig is the part of Timeshift's settings that says which files a rollback replaces.
type timeshiftRollbackConfig struct {
	Btrfs     bool     `json:"btrfs_mode,string"`
	BtrfsHome bool     `json:"include_btrfs_home_for_backup,string"`
	Filters   []string `json:"exclude"` // patterns of rsync; those that begin with "+ " include
}

// timeshiftExcludes are those of Timeshift's own filters below which people may keep a drive.
var timeshiftExcludes = []string{"/home/*/**", "/root/**", "/mnt/*", "/media/*", "/data/*", "/tmp/*", "/run/*"}

// checkTimeshift reports the directories of a peer that a rollback of the system would take along.
func checkTimeshift(root fs.FS, mounts []mountinfo.Mount, cfg peerconf.Config) []doctorCheckResult {
	var timeshift timeshiftRollbackConfig
	if text, err := fs.ReadFile(root, "etc/timeshift/timeshift.json"); err != nil ||
		json.Unmarshal(text, &timeshift) != nil {
		return nil
	}

	dirs := []string{cfg.Data}
	extraDisks, _ := disks.ListOffline(cfg.Data) // checkDisks reports the error
	for _, d := range extraDisks {
		dirs = append(dirs, d.Path)
	}
	for i, dir := range dirs {
		real, _ := filepath.EvalSymlinks(dir)
		dirs[i] = cmp.Or(real, dir)
	}

	// A nested subvolume would be worse: a rollback leaves it in a snapshot, and Timeshift deletes it with that.
	fix := "stop the peer, move the files into a new subvolume next to @, not inside it, and mount that in their place"
	if timeshift.Btrfs {
		dirs = slices.DeleteFunc(dirs, func(dir string) bool { return !timeshift.snapshotsDir(mounts, dir) })
	} else { // rsync also enters the drive itself
		dirs = slices.DeleteFunc(append(dirs, cfg.Mount), func(dir string) bool {
			return dir == "" || !timeshift.copiesDir(dir)
		})
		fix = "in Timeshift's settings, put at the top of the filters: " + strings.Join(dirs, "/*** and ") + "/***"
	}

	if len(dirs) == 0 {
		return []doctorCheckResult{passedCheck("rollback", "Timeshift leaves the drive alone")}
	}
	return []doctorCheckResult{failedCheck("rollback", fix,
		"restoring the system with Timeshift would also roll back %s",
		strings.Join(dirs, " and "))}
}

// snapshotsDir reports whether dir is mounted from a subvolume that Timeshift replaces.
func (t timeshiftRollbackConfig) snapshotsDir(mounts []mountinfo.Mount, dir string) bool {
	containing := mountinfo.Containing(mounts, dir)
	top, _, _ := strings.Cut(strings.TrimPrefix(containing.Root, "/"), "/")
	return containing.Type == "btrfs" && (top == "@" || (top == "@home" && t.BtrfsHome))
}

// copiesDir reports whether rsync takes the files in dir. The first filter that matches decides.
func (t timeshiftRollbackConfig) copiesDir(dir string) bool {
	wildcards := strings.NewReplacer(`\*\*\*`, ".*", `\*\*`, ".*", `\*`, "[^/]*")
	for _, filter := range slices.Concat(t.Filters, timeshiftExcludes) {
		pattern, includes := strings.CutPrefix(filter, "+ ")
		pattern = wildcards.Replace(regexp.QuoteMeta(strings.TrimSuffix(pattern, "/")))
		if matches, _ := regexp.MatchString("^"+pattern+"(/|$)", dir+"/file"); matches && pattern != "" {
			return includes
		}
	}
	return true
}
