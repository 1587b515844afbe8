package delegate

import (
	"context"
	"errors"
	"time"

	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// At returns the view at the given log index. Index 0 means the newest applied state with the overlay.
func (m *Manager) At(index uint64) (meta.View, error) {
	if index != 0 {
		return m.metadata.At(index)
	}
	m.lock()
	defer m.mu.Unlock()
	if m.overlay.Len() == 0 {
		return m.metadata.At(0)
	}
	return m.view(), nil
}

// Read calls fn with a view from which a request about obj may be answered. If the inode is delegated to this mount,
// Read waits only for the lease, and the view includes the overlay. If the inode is delegated to another mount, the
// delegation must be recalled first. Read does that for names and bytes, and fs/vfs does it for attributes (others.go
// says why). The returned duration is how long the kernel may cache the answer. The errors are those of
// coherence.Driver.Read.
func (m *Manager) Read(
	ctx context.Context, obj coherence.CachedObject, fn func(meta.View) error,
) (time.Duration, error) {
	var recalls recallAttempts
	for {
		m.lock()
		delegated := m.isDelegatedLocked(obj.Ino())
		lastQueuedOp := m.lastOpOn[obj.Ino()]
		failedOp := m.failedOpOn(obj.Ino())
		m.mu.Unlock()

		if !delegated {
			// If this mount is just giving up the inode's delegation, ops on the inode may still be queued. The read
			// below does not use the overlay, so wait until the log has applied them.
			if err := m.waitApplied(ctx, lastQueuedOp); err != nil {
				return 0, err
			}
			valid, err := m.coherence.Read(ctx, obj, func(v meta.View) error {
				if err := m.checkOtherHolder(v, obj); err != nil {
					return err
				}
				return fn(v)
			})

			var otherHolder *otherHolderError
			if !errors.As(err, &otherHolder) {
				return valid, err
			}
			if err := recalls.recall(ctx, m, otherHolder.session, obj.Ino()); err != nil {
				return 0, err
			}
			continue
		}

		if err := m.awaitVerdict(ctx, failedOp); err != nil {
			return 0, err
		}

		mayCache := true
		valid, err := m.coherence.ReadDelegated(ctx, obj, func() error {
			m.lock()
			if !m.isDelegatedLocked(obj.Ino()) {
				m.mu.Unlock()
				return errEnded
			}
			v := m.view()
			mayCache = !obj.IsAttr() || m.mayCacheAttrs(obj.Ino())
			m.mu.Unlock()
			defer v.Close()
			return fn(v)
		})

		if err == errEnded {
			continue
		}
		if !mayCache {
			valid = 0
		}
		return valid, err
	}
}

var errEnded = errors.New("the delegation has ended")

// Hold implements the method of coherence.Driver.
func (m *Manager) Hold(exclusive bool, dirs ...meta.Ino) (end func()) {
	return m.coherence.Hold(exclusive, dirs...)
}

// LeaseNumber implements the method of coherence.Driver.
func (m *Manager) LeaseNumber() uint64 { return m.coherence.LeaseNumber() }

// Wake implements vfs.Coherence.
func (m *Manager) Wake(ctx context.Context) { m.coherence.Wake(ctx) }

// AwaitFresh implements vfs.Coherence.
func (m *Manager) AwaitFresh(ctx context.Context) error { return m.coherence.AwaitFresh(ctx) }

// InvalidateAttrs implements the method of coherence.Driver.
func (m *Manager) InvalidateAttrs(ino meta.Ino) { m.coherence.InvalidateAttrs(ino) }

// Push puts bytes of a file into the kernel's cache before the kernel asks for them; see coherence.Driver.Push. It
// returns fault.Unsupported if the CoherenceDriver has no such method. A delegated file needs no special care. Only
// this mount's own programs can change it, and the caller keeps them from writing during the push.
func (m *Manager) Push(ino meta.Ino, read func() (off int64, p []byte, err error)) error {
	if c, ok := m.coherence.(coherence.PagePusher); ok {
		return c.Push(ino, read)
	}
	return fault.New("push", fault.Unsupported, "")
}

// IsClean reports whether every change of obj is acknowledged and released. Changes of an inode that is delegated to
// this mount need no release. So its names and bytes are always clean, and its attributes are clean if the kernel may
// cache them.
func (m *Manager) IsClean(obj coherence.CachedObject) bool {
	m.lock()
	defer m.mu.Unlock()
	switch {
	case m.isDelegatedLocked(obj.Ino()):
		return !obj.IsAttr() || m.mayCacheAttrs(obj.Ino())
	case m.lastOpOn[obj.Ino()] != 0:
		return false
	}
	return m.coherence.IsClean(obj)
}

// mayCacheAttrs reports whether the kernel may cache the attributes of the delegated inode ino. A file's attributes may
// be cached if the queue has no op on the file, except its creation and atimes. A directory's attributes may always be
// cached, because every path look-up needs them. A true result is remembered, so that a later local op can invalidate
// the cached attributes. The caller holds mu.
func (m *Manager) mayCacheAttrs(ino meta.Ino) bool {
	h := m.delegations[ino]
	if h.typ == 0 {
		v := m.view()
		if st, err := v.Stat(ino); err == nil {
			h.typ = st.Type
		}
		v.Close()
	}
	if last := m.lastOpOn[ino]; h.typ == 0 || (h.typ != meta.Dir && last != 0 && last != h.harmlessUpTo) {
		return false
	}
	h.attrsCached = true
	return true
}
