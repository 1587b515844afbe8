package delegate

import (
	"context"
	"errors"
	"slices"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// The usage of quotas is not in the overlay, because all mounts change it. So a try checks a quota against a usage
// that lacks the queued ops.

// errNearQuota says that only the log can tell whether a quota has room for an op.
var errNearQuota = errors.New("a quota is nearly used up")

// isNearQuota reports whether the queued ops could change the outcome of a try. The caller holds mu.
func (m *Manager) isNearQuota(change *meta.Change, err error) bool {
	queued := int64(m.lastOp - m.lastAppliedOp)
	if err != nil {
		return queued > 0 && errors.Is(err, fault.Quota)
	}
	return change.UsesQuota && queued >= change.OpsThatFit
}

// waitQueue waits until the log has applied all earlier local ops.
func (m *Manager) waitQueue(ctx context.Context) error {
	_, last := m.opProgress()
	return m.waitApplied(ctx, last)
}

// retryAfterRemovals proposes an op again that a quota has refused, once the log has the queued removals.
func (m *Manager) retryAfterRemovals(submit submitOpFunc) submitOpFunc {
	return func(ctx context.Context, op meta.Op) (meta.Result, error) {
		r, err := submit(ctx, op)
		if !errors.Is(err, fault.Quota) || m.waitQueue(ctx) != nil {
			return r, err
		}
		return submit(ctx, op)
	}
}

// noteQuotaChange makes new local ops wait until the overlay is empty, if the log has given delegated inodes another
// quota. Otherwise each op would pass the old number on to the next one. The caller holds mu.
func (m *Manager) noteQuotaChange(inos []meta.Ino) {
	if slices.ContainsFunc(inos, func(ino meta.Ino) bool { return m.lastOpOn[ino] != 0 }) {
		m.outdatedUntil = m.lastOp
	}
}
