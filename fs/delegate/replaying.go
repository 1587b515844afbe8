package delegate

// Replaying runs fn, and meanwhile sends all ops through the log, as Redo does. Redo may have given this mount
// delegations, but a local op would wait for a lease, which comes only when the mount is served.
func (m *Manager) Replaying(fn func() error) error {
	m.setReplaying(true)
	defer m.setReplaying(false)
	return fn()
}
