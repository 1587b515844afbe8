package driveadmin

// ReadyAt implements admin.ManagedPeer.
func (r *ClusterStatusReporter) ReadyAt() (mount string, ready bool) {
	ready, _ = r.Ready()
	return r.Mounted.Config.Mount, ready
}
