//go:build !linux

package backup

import "context"

// Only on Linux does restic see the drive's owners.
const hasOwners = false

func addOwners(string, map[owner]bool) {}

func (*restoration) renameTrashes() {}

func dropDefaultACL(string) error { return nil }

func (*restoration) translateBelow(context.Context, string, map[uint64]bool) error { return nil }
