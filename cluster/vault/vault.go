// Package vault keeps the name by which the released API of sched/control knows a key. New code uses package keylock.
package vault

import "dfs/cluster/identity/keylock"

// Key is the type of control.Gate.Lock.
type Key = keylock.Key

// NewKey returns a random key.
func NewKey() Key { return keylock.NewKey() }
