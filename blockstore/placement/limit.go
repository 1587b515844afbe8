package placement

import "dfs/net/fault"

// CopiesMax returns the number of replicas that the members can ever hold: when the dead ones are back, and the drained
// ones store again.
func (c *RedundancyChecker) CopiesMax() int {
	return len(c.awaitedMembers) + len(c.farPeers) + len(c.drainingPeers)
}

// FailuresMax returns the most failures that the near members can make data survive, when the dead ones are back.
func (c *RedundancyChecker) FailuresMax() int { return len(c.awaitedMembers) - 1 }

// IsBeyondMembers reports whether only further members could give data this number of replicas. It is false if no
// member stores, because no layout would help then.
func (c *RedundancyChecker) IsBeyondMembers(copies uint8) bool {
	return c.CopiesMax() > 0 && int(copies) > c.CopiesMax()
}

// Fit returns l with the most replicas that the members can hold, if it asks for more. One member gives auto, so that
// the data gets a second replica when another member joins.
func (c *RedundancyChecker) Fit(l Layout) Layout {
	switch {
	case !c.IsBeyondMembers(l.Replicas()):
		return l
	case c.CopiesMax() == 1:
		return l.As(Redundancy{})
	}
	return l.As(Redundancy{Copies: uint8(c.CopiesMax())})
}

// CheckRaise returns fault.Refused if next asks for more replicas, shards or zones than both old and the members
// provide. Absent members count. Drained ones do not, because their drain could never end.
func (c *RedundancyChecker) CheckRaise(old, next Layout) error {
	zones := map[string]bool{}
	for _, m := range c.awaitedMembers {
		zones[m.Zone] = true
	}
	for _, zone := range c.farZones {
		zones[zone] = true
	}

	near := len(c.awaitedMembers)
	for _, demand := range []struct {
		what      string
		old, next uint8
		limit     int
	}{
		{"shards", old.Data + old.Parity, next.Data + next.Parity, near},
		{"copies", old.Replicas(), next.Replicas(), near + len(c.farPeers)},
		{"zones", old.Zones, next.Zones, len(zones)},
	} {
		if demand.next > demand.old && int(demand.next) > demand.limit {
			return fault.New("layout", fault.Refused, "it asks for %d %s, but the members can provide only %d",
				demand.next, demand.what, demand.limit)
		}
	}
	return nil
}
