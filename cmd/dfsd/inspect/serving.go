package inspect

// ReadyAt implements admin.ManagedPeer.
func (o *Observer) ReadyAt() (mount string, ready bool) {
	ready, _ = o.Ready()
	return o.Mounted.Config.Mount, ready
}
