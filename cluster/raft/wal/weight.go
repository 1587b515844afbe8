package wal

import "sort"

// push appends slots to the log in memory, and sets their cumulativeSize. The caller holds mu, or no other goroutine
// knows the log yet.
func (l *Log) push(slots ...entrySlot) {
	var sum int64
	if n := len(l.slots); n > 0 {
		sum = l.slots[n-1].cumulativeSize
	}
	for _, s := range slots {
		sum += int64(s.size)
		s.cumulativeSize = sum
		l.slots = append(l.slots, s)
	}
}

// Weight returns the weight of the entries after index. An entry weighs the bytes of its data plus overhead.
func (l *Log) Weight(index uint64, overhead int64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.weight(index, overhead)
}

// weight is Weight for a caller that holds mu.
func (l *Log) weight(index uint64, overhead int64) int64 {
	n := len(l.slots)
	skip := int(min(max(index, l.base.Index)-l.base.Index, uint64(n)))
	if skip == n {
		return 0
	}
	bytes := l.slots[n-1].cumulativeSize - l.slots[skip].cumulativeSize + int64(l.slots[skip].size)
	return bytes + int64(n-skip)*overhead
}

// OldestWithin returns the lowest index after which all entries together weigh at most limit, see Weight.
func (l *Log) OldestWithin(limit, overhead int64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	skip := sort.Search(len(l.slots), func(i int) bool { return l.weight(l.base.Index+uint64(i), overhead) <= limit })
	return l.base.Index + uint64(skip)
}
