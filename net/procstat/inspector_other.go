//go:build !linux

package procstat

import "time"

// HasOpen knows nothing on this system.
func (Inspector) HasOpen(uint32, uint64) (open, known bool) { return false, false }

// HasFlock knows nothing on this system.
func (Inspector) HasFlock(uint32, uint64) bool { return false }

// ProvesUnlocked proves nothing on this system.
func (Inspector) ProvesUnlocked(uint64, func() int) bool { return false }

// StartTime returns 0 on this system.
func (Inspector) StartTime(uint32) time.Duration { return 0 }
