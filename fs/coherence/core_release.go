package coherence

import (
	"slices"

	"dfs/cluster/lease"
)

// acknowledgeIfReady marks a change as acknowledged when its notifies are done and every earlier op on its objects is
// acknowledged. Then it checks the ops that waited for this one.
func (m *Core) acknowledgeIfReady(o *pendingChange) {
	if !o.acked {
		if o.openNotifies > 0 || !m.earlierAcked(o) {
			return
		}
		o.acked = true
	}

	// A prepared entry may still be replaced, so it enters the acknowledged set only when it is applied.
	if o.prepared {
		return
	}

	m.acked = withIndex(m.acked, o.index)
	var next []uint64
	for _, obj := range o.objects {
		for _, i := range m.objects[obj] {
			if i > o.index {
				next = append(next, i)
				break
			}
		}
	}

	if o.showsEarlier {
		m.showEarlier = slices.DeleteFunc(m.showEarlier, func(i uint64) bool { return i == o.index })
	}
	m.removeIfReleased(o)
	if len(m.showEarlier) > 0 {
		next = append(next, m.showEarlier[0])
	}

	for _, i := range next {
		if p := m.ops[i]; p != nil && !p.acked {
			m.acknowledgeIfReady(p)
		}
	}
}

// earlierAcked reports whether every earlier op on o's objects is acknowledged. If o failed, was repeated or changed
// nothing (showsEarlier), the earlier ops on all other objects must be acknowledged, too.
func (m *Core) earlierAcked(o *pendingChange) bool {
	if o.showsEarlier && m.acked.Prefix+1 < o.index {
		return false
	}
	for _, obj := range o.objects {
		for _, i := range m.objects[obj] {
			if i >= o.index {
				break
			}
			if !m.ops[i].acked {
				return false
			}
		}
	}
	return true
}

// removeIfReleased removes an op that is acknowledged and released.
func (m *Core) removeIfReleased(o *pendingChange) {
	if o.acked && !o.prepared && m.released.Has(o.index) {
		m.removeChange(o)
	}
}

// removeChange removes an op.
func (m *Core) removeChange(o *pendingChange) {
	if m.ops[o.index] != o {
		return
	}
	delete(m.ops, o.index)
	if at, ok := slices.BinarySearch(m.order, o.index); ok {
		m.order = slices.Delete(m.order, at, at+1)
	}

	for _, obj := range o.objects {
		left := slices.DeleteFunc(m.objects[obj], func(i uint64) bool { return i == o.index })
		if len(left) == 0 {
			delete(m.objects, obj)
		} else {
			m.objects[obj] = left
		}
	}
}

// Release sets the indexes known to be released.
func (m *Core) Release(released lease.IndexSet) {
	m.released = released
	if released.Prefix >= m.barrier {
		m.barrier = 0
	}
	for _, i := range slices.Clone(m.order) {
		if o := m.ops[i]; o != nil {
			m.removeIfReleased(o)
		}
	}
}

// Acked returns the changes that the kernel has acknowledged.
func (m *Core) Acked() lease.IndexSet { return m.acked }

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
func withIndex(s lease.IndexSet, index uint64) lease.IndexSet {
	if s.Has(index) {
		return s
	}
	at, _ := slices.BinarySearch(s.Above, index)
	return lease.NewIndexSet(s.Prefix, slices.Insert(slices.Clone(s.Above), at, index))
}
