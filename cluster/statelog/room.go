package statelog

import (
	"time"

	"dfs/net/fault"
)

// refusalWindow is the time for which a refused op counts as waiting for room. The leader needs some rounds to make it.
const refusalWindow = 10 * time.Second

// CheckRoom must be asked before an op that takes space permanently. It refuses while the disks of log and state are
// nearly full.
func (s *Client) CheckRoom(op string) error {
	if !s.Cramped.Load() {
		return nil
	}
	s.lastRefusal.Store(new(time.Now()))
	return fault.New(op, fault.NoSpace, "the disks of log and state are nearly full: delete something")
}

// WaitsForRoom reports whether CheckRoom has just refused an op.
func (s *Client) WaitsForRoom() bool {
	at := s.lastRefusal.Load()
	return at != nil && time.Since(*at) < refusalWindow
}
