//go:build !linux

package main

import (
	"context"

	"dfs/net/clock"
)

// watchMount calls changed when the drive has been mounted. It stays mounted for the life of this process.
func watchMount(ctx context.Context, mount func() string, changed func()) error {
	for mount() == "" && clock.Sleep(ctx, mountCacheTTL) {
	}
	changed()
	return nil
}
