package main

import (
	"strings"

	"dfs/cmd/internal/cli"
	"dfs/fs/mount"
)

// isDead reports whether the topmost mount at point is a drive that no daemon serves any more.
func isDead(point string) bool {
	dead, err := mount.Dead(point, strings.TrimPrefix(cli.FSType, "fuse."))
	return err == nil && dead
}
