// Package kv defines the small, ordered, multi-version map that holds the metadata and the block index.
//
// A version is a log index: a Reader at n sees the state after entry n, however far the log has been applied since.
// There is one writer. A Store does not sync its commits: the log is durable, and replaying it restores them. Durable
// returns the version that survives without the log, so that the log knows which entries it may drop.
package kv

import "context"

// Store is an ordered map from keys (1..1024 bytes) to values (up to 64 KiB), with versions.
// At and Durable are safe for concurrent use; Begin is for the one writer.
type Store interface {
	// At returns the map as of version. That version stays readable until the Reader is closed. A version above the
	// newest committed one reads as the newest.
	At(version uint64) Reader

	// Begin starts the transaction that makes version, which must be above every committed one.
	Begin(version uint64) Txn

	// Newest returns the highest committed version.
	Newest() uint64

	// SetFloor promises that no new Reader will ask for a version below v, the floor. The store may then drop the
	// values that only such readers would need.
	SetFloor(v uint64)

	// Durable returns the highest version that would survive a crash of the machine together with every earlier one.
	// It never goes down.
	Durable() uint64

	// Wipe empties the store before a snapshot is installed.
	Wipe() error

	Close() error
}

// Flusher is a Store that can make its versions durable on request. It is safe for concurrent use with the writer.
type Flusher interface {
	// Flush returns once every version committed before the call is durable.
	Flush(ctx context.Context) error
	// Size returns the approximate size of the newest version in bytes.
	Size() int64
}

// Reader reads one version. Not safe for concurrent use.
type Reader interface {
	// Get returns the value of key, or nil and false. The slice is the caller's.
	Get(key []byte) ([]byte, bool, error)

	// Scan calls fn for each key that starts with prefix and is >= from (nil: all), in order, until fn returns
	// false. The slices are valid only during the call. fn must not write to the same transaction.
	Scan(prefix, from []byte, fn func(key, value []byte) bool) error

	Close()
}

// Txn reads its base version and its own writes, and makes the next version. A transaction that is closed
// without Commit leaves nothing behind.
type Txn interface {
	Reader
	Set(key, value []byte) error // copies both
	Delete(key []byte) error
	Commit() error // atomic: after a crash either all of it is there or nothing
}
