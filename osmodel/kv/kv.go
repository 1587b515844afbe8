// Package kv is a shared memory of keys and values whose changes have one order.
//
// Every change is a transaction: conditions on keys, steps for the case that all conditions hold, and steps for the
// case that one does not. Set, delete and compare-and-swap are transactions of one step. A transaction that changes
// something is a revision. Each entry has the revisions in which it was created and last changed, and the number of its
// changes. A history of the newest revisions lets an observer follow the changes from any of these revisions on.
// Asking for an older revision is an error.
//
// Run carries out a transaction on any Memory, so that a replicated map and the Store in memory use the same algorithm.
// The package has no clock. An entry may be bound to a lease; the owner of the leases drops the entries of those that
// end.
package kv

import (
	"bytes"
	"cmp"
)

// Entry is a key with its value.
type Entry struct {
	Key      string
	Value    []byte
	Created  uint64 // revision
	Modified uint64 // revision
	Version  uint64 // number of changes, 1 after the creation
	Lease    uint64 // its end deletes the entry; 0: none
}

// Field is the part of an entry that a Condition compares. A missing key has 0 and no bytes.
type Field uint8

// The fields of an entry.
const (
	Created Field = iota
	Modified
	Version
	Value
)

// Relation is the comparison of a Condition.
type Relation uint8

// The relations.
const (
	Equal Relation = iota
	Unequal
	Less
	Greater
)

// Condition is a condition on a key.
type Condition struct {
	Key    string
	Field  Field
	Is     Relation
	Number uint64
	Value  []byte
	Absent bool // with Field Value: Equal means that the key is missing, Unequal that it exists; Value is ignored
}

// Action is the action of a Step.
type Action uint8

// The actions.
const (
	Get Action = iota
	Set
	Delete
)

// Step is an action on a key.
type Step struct {
	Do    Action
	Key   string
	Value []byte
	Lease uint64 // of Set; 0 removes the lease
}

// Txn is a transaction.
type Txn struct {
	If         []Condition
	Then, Else []Step
}

// Event is a change of a key. The entry of a deletion has only the key, its creation, and the revision of the deletion.
type Event struct {
	Entry
	Deleted bool
}

// Outcome is the result of a transaction.
type Outcome struct {
	Held   bool     // all conditions held
	Found  []*Entry // for each step the entry that get found, or that set or delete replaced; nil: none
	Events []Event  // the changes in order
}

// Memory stores entries.
type Memory interface {
	Load(key string) (Entry, bool)
	Store(e Entry)
	Remove(e Entry)
}

// Run carries out t on m as revision. Without Events nothing has changed, and the revision is still free.
func Run(m Memory, t Txn, revision uint64) (outcome Outcome) {
	outcome.Held = true
	for _, c := range t.If {
		e, ok := m.Load(c.Key)
		outcome.Held = outcome.Held && c.Holds(e, ok)
	}

	steps := t.Then
	if !outcome.Held {
		steps = t.Else
	}
	for _, s := range steps {
		old, ok := m.Load(s.Key)
		var found *Entry
		if ok {
			found = &old
		}
		outcome.Found = append(outcome.Found, found)

		switch {
		case s.Do == Set:
			e := Entry{Key: s.Key, Value: s.Value, Created: revision, Modified: revision, Version: 1, Lease: s.Lease}
			if ok {
				e.Created = old.Created
				e.Version = old.Version + 1
			}
			m.Store(e)
			outcome.Events = append(outcome.Events, Event{Entry: e})
		case s.Do == Delete && ok:
			m.Remove(old)
			outcome.Events = append(outcome.Events, Deletion(old, revision))
		}
	}
	return outcome
}

// Deletion returns the event of the deletion of e.
func Deletion(e Entry, revision uint64) Event {
	return Event{Entry: Entry{Key: e.Key, Created: e.Created, Modified: revision}, Deleted: true}
}

// Holds reports whether the condition holds for e, or for a missing key.
func (c Condition) Holds(e Entry, exists bool) bool {
	if c.Field == Value && (c.Absent || !exists) {
		return (c.Absent && !exists) == (c.Is == Equal)
	}

	var sign int
	switch c.Field {
	case Created:
		sign = cmp.Compare(e.Created, c.Number)
	case Modified:
		sign = cmp.Compare(e.Modified, c.Number)
	case Version:
		sign = cmp.Compare(e.Version, c.Number)
	default:
		sign = bytes.Compare(e.Value, c.Value)
	}

	switch c.Is {
	case Equal:
		return sign == 0
	case Unequal:
		return sign != 0
	case Less:
		return sign < 0
	}
	return sign > 0
}
