//go:build !linux

package procstat

import "time"

// HasOpen knows nothing on this system.
func (Inspector) HasOpen(uint32, uint64) (open, known bool) { return false, false }

// HasFlock knows nothing on this system.
func (Inspector) HasFlock(uint32, uint64) (locked, known bool) { return false, false }

// StartTime returns 0 on this system.
func (Inspector) StartTime(uint32) time.Duration { return 0 }
