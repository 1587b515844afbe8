// Package coherencetest has a stand-in for the coherence of a cluster.
package coherencetest

import (
	"context"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
)

// SingleMount is the vfs.Coherence of the only mount of a store, whose kernel caches nothing. It reads the newest state
// and never waits.
type SingleMount struct{ Store meta.Store }

// Read runs fn on the newest state. valid is 0.
func (m SingleMount) Read(
	_ context.Context, _ coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	v, err := m.Store.At(0)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	return 0, fn(v)
}

// Hold does nothing.
func (SingleMount) Hold(bool, ...meta.Ino) func() { return func() {} }

// IsClean returns true: no change is ever pending.
func (SingleMount) IsClean(coherence.CachedObject) bool { return true }

// InvalidateAttrs does nothing: the kernel caches nothing.
func (SingleMount) InvalidateAttrs(meta.Ino) {}

// LeaseNumber returns 0: the lease never changes.
func (SingleMount) LeaseNumber() uint64 { return 0 }

// Wake does nothing: the mount never rests.
func (SingleMount) Wake(context.Context) {}

// AwaitFresh returns nil: the kernel caches nothing.
func (SingleMount) AwaitFresh(context.Context) error { return nil }
