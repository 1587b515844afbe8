//go:build !windows

package peerconf

import "dfs/cmd/internal/host/mounttab"

// Drives lists our mounts on this machine.
func Drives() ([]mounttab.Mount, error) { return mounttab.Mounts() }
