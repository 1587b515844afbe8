//go:build !linux

package main

import (
	"io/fs"
	"runtime"

	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/mount"
	"dfs/net/fault"
)

func isOpenToOthers(fs.FileInfo) bool { return false }

func probeFileSystem(string) error { return nil }

func checkSystem(cfg peerconf.Config) []doctorCheckResult {
	if rights := cfg.RightsOnWindows(); runtime.GOOS == "windows" && rights != "" {
		return []doctorCheckResult{passedCheck("rights", "%s", rights)}
	}
	return nil
}

func checkFUSE() doctorCheckResult {
	if runtime.GOOS != "windows" {
		return failedCheck("fuse", "dfsd up --no-mount", "mounting needs Linux or Windows")
	}
	if err := mount.CheckReady(); err != nil {
		return failedCheck("winfsp", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return passedCheck("winfsp", "installed")
}

func checkMounts(string) doctorCheckResult {
	return passedCheck("mounts", "they end with their daemon here")
}

func checkMemory() doctorCheckResult { return passedCheck("memory", "not checked on this system") }

func checkOpenFileLimit(peerconf.Config) doctorCheckResult {
	return passedCheck("files", "no limit known")
}

func checkClock() doctorCheckResult { return passedCheck("clock", "runs") }

func checkMountPoint(point string) doctorCheckResult {
	if err := mount.CheckPoint(point); err != nil {
		return failedCheck("mount", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return passedCheck("mount", "%s is free", point)
}
