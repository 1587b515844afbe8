package mount

import (
	"testing"
	"time"
)

// The kernel has two requests for renames. Prometheus refuses all metrics if a series appears twice.
func TestKindsOfOneNameAreAddedUp(t *testing.T) {
	m := RequestMeter{Names: [64]string{1: "rename", 2: "read", 3: "rename"}}
	for number := range uint32(4) {
		m.RecordLatency(number, time.Duration(number)*time.Second)
	}
	k := m.Stats().Kinds
	if len(k) != 2 || k[1].Name != "rename" || k[1].Count() != 2 || k[1].Spent != 4*time.Second {
		t.Errorf("%+v", k)
	}
}
