package mount

import (
	"syscall"
	"testing"
	"time"
)

// The kernel has two requests for renames. Prometheus refuses all metrics if a series appears twice.
func TestMeterSumsRequestKindsWithTheSameName(t *testing.T) {
	m := RequestMeter{Names: [64]string{1: "rename", 2: "read", 3: "rename"}}
	for number := range uint32(4) {
		m.RecordLatency(number, time.Duration(number)*time.Second)
	}
	kinds := m.Stats().Kinds
	if len(kinds) != 2 || kinds[1].Name != "rename" || kinds[1].Count() != 2 || kinds[1].Spent != 4*time.Second {
		t.Errorf("%+v", kinds)
	}
}

func TestMeterCountsPossibleTaskFailuresSeparately(t *testing.T) {
	var m RequestMeter

	m.RecordFailureOf(syscall.EIO, func() bool { return false })
	m.RecordFailureOf(syscall.EIO, func() bool { return true })
	m.RecordFailure(syscall.ENOLCK)
	m.RecordFailureOf(syscall.ENOENT, nil) // an ordinary result must not inspect the caller

	if stats := m.Stats(); stats.Failed[0] != 2 || stats.FailedLocks != 1 || stats.FailedForTasks != 2 {
		t.Errorf("%+v", stats)
	}
}
