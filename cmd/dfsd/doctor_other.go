//go:build !linux

package main

import (
	"io/fs"
	"runtime"

	"dfs/cmd/internal/peerconf"
	"dfs/fs/mount"
	"dfs/net/fault"
)

func isOpenToOthers(fs.FileInfo) bool { return false }

func probeFileSystem(string) error { return nil }

func checkSystem(cfg peerconf.Config) []checkResult {
	if rights := cfg.RightsOnWindows(); runtime.GOOS == "windows" && rights != "" {
		return []checkResult{passedCheck("rights", "%s", rights)}
	}
	return nil
}

func checkFUSE() checkResult {
	if runtime.GOOS != "windows" {
		return failedCheck("fuse", "dfsd up --no-mount", "mounting needs Linux or Windows")
	}
	if err := mount.CheckReady(); err != nil {
		return failedCheck("winfsp", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return passedCheck("winfsp", "installed")
}

func checkMounts(string) checkResult { return passedCheck("mounts", "they end with their daemon here") }

func checkMemory() checkResult { return passedCheck("memory", "not looked at on this system") }

func checkOpenFileLimit(peerconf.Config) checkResult { return passedCheck("files", "no limit known") }

func checkClock() checkResult { return passedCheck("clock", "runs") }

func checkMountPoint(point string) checkResult {
	if err := mount.CheckPoint(point); err != nil {
		return failedCheck("mount", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return passedCheck("mount", "%s is free", point)
}
