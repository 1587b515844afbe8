package placement

// ToleratedFailures returns how many peers may fail under l, in a cluster with enough of them.
func (l Layout) ToleratedFailures() int { return TargetCopies(l, MaxCopies) - 1 }

// MovedTo returns the layout of something that had l, and is now in a directory with the layout dir. It never survives
// fewer failures of peers or zones than l. If both survive as many, inherits says whether it takes dir's form.
func (l Layout) MovedTo(dir Layout, inherits bool) Layout {
	switch {
	case dir.ToleratedFailures() < l.ToleratedFailures(), dir.ToleratedFailures() == l.ToleratedFailures() && !inherits:
	case dir.IsStriped() && !l.IsStriped() && l.Zones > 1: // so few zones may be too few for a stripe
		l.Copies = max(l.Copies, min(dir.Replicas(), MaxCopies))
	default:
		l = l.As(dir.Redundancy())
	}
	if dir.Zones > max(l.Zones, 1) || (dir.Zones == 0 && l.Zones == 1) { // 0 asks for as many as possible
		l.Zones = dir.Zones
	}
	return l
}
