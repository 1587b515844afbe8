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

// Agenda holds the entries that have not happened yet. The zero value is empty.
type Agenda[T any] struct {
	entries entries[T]
	added   uint64
}

// Add schedules an entry.
func (a *Agenda[T]) Add(at time.Duration, what T) {
	a.added++
	a.entries = append(a.entries, Entry[T]{at, a.added, what})
	heap.Fix(&a.entries, len(a.entries)-1) // heap.Push and heap.Pop would allocate a copy of each entry
}

// Added returns the number of calls of Add.
func (a *Agenda[T]) Added() uint64 { return a.added }

// Peek returns the next entry, if there is one.
func (a *Agenda[T]) Peek() (e Entry[T], ok bool) {
	if len(a.entries) == 0 {
		return e, false
	}
	return a.entries[0], true
}

// Due reports whether the next entry happens at or before the given time.
func (a *Agenda[T]) Due(by time.Duration) bool { return len(a.entries) > 0 && a.entries[0].At <= by }

// Pop removes and returns the next entry. There must be one.
func (a *Agenda[T]) Pop() Entry[T] {
	next := a.entries[0]
	last := len(a.entries) - 1
	a.entries[0] = a.entries[last]
	a.entries = a.entries[:last]
	if last > 0 {
		heap.Fix(&a.entries, 0)
	}
	return next
}

// DeleteFunc removes the entries for which del returns true.
func (a *Agenda[T]) DeleteFunc(del func(T) bool) {
	a.entries = slices.DeleteFunc(a.entries, func(e Entry[T]) bool { return del(e.What) })
	heap.Init(&a.entries)
}

// entries is a heap, the next entry first.
type entries[T any] []Entry[T]

func (q entries[T]) Len() int      { return len(q) }
func (q entries[T]) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *entries[T]) Push(x any)   { *q = append(*q, x.(Entry[T])) }

func (q entries[T]) Less(i, j int) bool {
	return q[i].At < q[j].At || (q[i].At == q[j].At && q[i].Order < q[j].Order)
}

func (q *entries[T]) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
