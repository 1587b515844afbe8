//go:build !linux

package backup

import "context"

// Only on Linux does restic see the drive's owners.
const hasOwners = false

func visitOwners(string, int, func(owner)) {}

func dropDefaultACL(string) error { return nil }

func (*mapping) translateBelow(context.Context, string, map[uint64]bool) error { return nil }
