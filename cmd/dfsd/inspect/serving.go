package inspect

// ReadyAt implements admin.Node.
func (o *Observer) ReadyAt() (mount string, ready bool) {
	ready, _ = o.Ready()
	return o.Mounted.Config.Mount, ready
}
