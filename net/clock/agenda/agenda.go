// Package agenda orders the events of a simulator in virtual time.
package agenda

import (
	"container/heap"
	"slices"
	"time"
)

// Entry is something that will happen.
type Entry[T any] struct {
	At    time.Duration
	Order uint64 // counts the calls of Add; entries of one time happen in this order
	What  T
}

// Queue holds the entries that have not happened yet. The zero value is empty.
type Queue[T any] struct {
	entries entryHeap[T]
	added   uint64
}

// Add schedules an entry.
func (q *Queue[T]) Add(at time.Duration, what T) {
	q.added++
	q.entries = append(q.entries, Entry[T]{at, q.added, what})
	heap.Fix(&q.entries, len(q.entries)-1) // heap.Push and heap.Pop would allocate a copy of each entry
}

// Added returns the number of calls of Add.
func (q *Queue[T]) Added() uint64 { return q.added }

// Peek returns the next entry, if there is one.
func (q *Queue[T]) Peek() (e Entry[T], ok bool) {
	if len(q.entries) == 0 {
		return e, false
	}
	return q.entries[0], true
}

// Due reports whether the next entry happens at or before the given time.
func (q *Queue[T]) Due(by time.Duration) bool { return len(q.entries) > 0 && q.entries[0].At <= by }

// Pop removes and returns the next entry. There must be one.
func (q *Queue[T]) Pop() Entry[T] {
	next := q.entries[0]
	last := len(q.entries) - 1
	q.entries[0] = q.entries[last]
	q.entries = q.entries[:last]
	if last > 0 {
		heap.Fix(&q.entries, 0)
	}
	return next
}

// DeleteFunc removes the entries for which del returns true.
func (q *Queue[T]) DeleteFunc(del func(T) bool) {
	q.entries = slices.DeleteFunc(q.entries, func(e Entry[T]) bool { return del(e.What) })
	heap.Init(&q.entries)
}

// entryHeap is a heap, the next entry first.
type entryHeap[T any] []Entry[T]

func (q entryHeap[T]) Len() int      { return len(q) }
func (q entryHeap[T]) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *entryHeap[T]) Push(x any)   { *q = append(*q, x.(Entry[T])) }

func (q entryHeap[T]) Less(i, j int) bool {
	return q[i].At < q[j].At || (q[i].At == q[j].At && q[i].Order < q[j].Order)
}

func (q *entryHeap[T]) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
