package coherence

import (
	"slices"

	"dfs/cluster/lease"
)

// acknowledgeIfReady marks a change as acknowledged when its notifies are done and every earlier op on its objects is
// acknowledged. Then it checks the ops that waited for this one.
func (m *Core) acknowledgeIfReady(pending *pendingChange) {
	if !pending.acked {
		if pending.openNotifies > 0 || !m.earlierAcked(pending) {
			return
		}
		pending.acked = true
	}

	// A prepared entry may still be replaced, so it enters the acknowledged set only when it is applied.
	if pending.prepared {
		return
	}

	m.acked = withIndex(m.acked, pending.index)
	m.settleRenames(pending)
	var next []uint64
	for _, obj := range pending.objects {
		for _, i := range m.objects[obj] {
			if i > pending.index {
				next = append(next, i)
				break
			}
		}
	}

	if pending.showsEarlier {
		m.revealingChanges = slices.DeleteFunc(m.revealingChanges, func(i uint64) bool { return i == pending.index })
	}
	m.removeIfReleased(pending)
	if len(m.revealingChanges) > 0 {
		next = append(next, m.revealingChanges[0])
	}

	for _, i := range next {
		if p := m.changes[i]; p != nil && !p.acked {
			m.acknowledgeIfReady(p)
		}
	}
}

// earlierAcked reports whether every earlier op on pending's objects is acknowledged. If pending failed, was repeated
// or changed nothing (showsEarlier), the earlier ops on all other objects must be acknowledged, too.
func (m *Core) earlierAcked(pending *pendingChange) bool {
	if pending.showsEarlier && m.acked.Prefix+1 < pending.index {
		return false
	}
	for _, obj := range pending.objects {
		for _, i := range m.objects[obj] {
			if i >= pending.index {
				break
			}
			if !m.changes[i].acked {
				return false
			}
		}
	}
	return true
}

// removeIfReleased removes an op that is acknowledged and released.
func (m *Core) removeIfReleased(pending *pendingChange) {
	if pending.acked && !pending.prepared && m.released.Has(pending.index) {
		m.removeChange(pending)
	}
}

// removeChange removes an op.
func (m *Core) removeChange(pending *pendingChange) {
	if m.changes[pending.index] != pending {
		return
	}
	delete(m.changes, pending.index)
	if at, ok := slices.BinarySearch(m.order, pending.index); ok {
		m.order = slices.Delete(m.order, at, at+1)
	}

	for _, obj := range pending.objects {
		left := slices.DeleteFunc(m.objects[obj], func(i uint64) bool { return i == pending.index })
		if len(left) == 0 {
			delete(m.objects, obj)
		} else {
			m.objects[obj] = left
		}
	}
}

// Release sets the indexes known to be released.
func (m *Core) Release(released lease.LogIndexSet) {
	m.released = released
	if released.Prefix >= m.barrier {
		m.barrier = 0
	}
	for _, i := range slices.Clone(m.order) {
		if o := m.changes[i]; o != nil {
			m.removeIfReleased(o)
		}
	}
}

// Acked returns the changes that the kernel has acknowledged.
func (m *Core) Acked() lease.LogIndexSet { return m.acked }

// Applied returns the index of the last applied change.
func (m *Core) Applied() uint64 { return m.applied }

// Floor returns the lowest index that a ReadDecision may still name.
func (m *Core) Floor() uint64 {
	if len(m.order) == 0 {
		return m.applied
	}
	return min(m.order[0]-1, m.applied)
}

// withIndex returns s with index.
func withIndex(s lease.LogIndexSet, index uint64) lease.LogIndexSet {
	if s.Has(index) {
		return s
	}
	at, _ := slices.BinarySearch(s.Above, index)
	return lease.NewLogIndexSet(s.Prefix, slices.Insert(slices.Clone(s.Above), at, index))
}
