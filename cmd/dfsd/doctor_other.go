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

func checkSystem(cfg peerconf.Config) []finding {
	if rights := cfg.RightsOnWindows(); runtime.GOOS == "windows" && rights != "" {
		return []finding{good("rights", "%s", rights)}
	}
	return nil
}

func checkFUSE() finding {
	if runtime.GOOS != "windows" {
		return bad("fuse", "dfsd up --no-mount", "mounting needs Linux or Windows")
	}
	if err := mount.Ready(); err != nil {
		return bad("winfsp", fault.NextStep(err), "%v", fault.Plain(err))
	}
	return good("winfsp", "installed")
}

func checkMounts(string) finding { return good("mounts", "they end with their daemon here") }

func checkMemory() finding { return good("memory", "not looked at on this system") }

func checkFiles(peerconf.Config) finding { return good("files", "no limit known") }

func checkClock() finding { return good("clock", "runs") }

func checkPoint(point string) finding {
	if err := mount.Check(point); err != nil {
		return bad("mount", fault.NextStep(err), "%v", fault.Plain(err))
	}
	return good("mount", "%s is free", point)
}
