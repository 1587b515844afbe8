package driveadmin

// ReadyAt implements admin.ManagedPeer.
func (csr *ClusterStatusReporter) ReadyAt() (mount string, ready bool) {
	ready, _ = csr.Ready()
	return csr.Mounted.Config.Mount, ready
}
