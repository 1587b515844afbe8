//go:build !linux

package main

import (
	"io/fs"
	"runtime"

	"dfs/cmd/internal/peerconf"
	"dfs/fs/mount"
	"dfs/net/fault"
)

func tooOpen(fs.FileInfo) bool { return false }

func tryFileSystem(string) error { return nil }

func checkSystem(cfg peerconf.Config) []checkResult {
	if rights := cfg.RightsOnWindows(); runtime.GOOS == "windows" && rights != "" {
		return []checkResult{good("rights", "%s", rights)}
	}
	return nil
}

func checkFUSE() checkResult {
	if runtime.GOOS != "windows" {
		return bad("fuse", "dfsd up --no-mount", "mounting needs Linux or Windows")
	}
	if err := mount.CheckReady(); err != nil {
		return bad("winfsp", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return good("winfsp", "installed")
}

func checkMounts(string) checkResult { return good("mounts", "they end with their daemon here") }

func checkMemory() checkResult { return good("memory", "not looked at on this system") }

func checkFiles(peerconf.Config) checkResult { return good("files", "no limit known") }

func checkClock() checkResult { return good("clock", "runs") }

func checkPoint(point string) checkResult {
	if err := mount.CheckPoint(point); err != nil {
		return bad("mount", fault.NextStep(err), "%v", fault.WithoutAdvice(err))
	}
	return good("mount", "%s is free", point)
}
