//go:build !linux

package backup

import "context"

// Only on Linux does restic see the drive's owners.
const hasOwners = false

func addOwners(string, map[ownerID]bool) {}

func addFileOwners(context.Context, string, []string, map[ownerID]bool) {}

func (*restoreRun) renameTrashes() {}

func dropDefaultACL(string) error { return nil }

func (*restoreRun) translateBelow(context.Context, string, map[uint64]bool) error { return nil }
