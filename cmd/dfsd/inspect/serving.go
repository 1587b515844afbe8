package inspect

import "dfs/cluster/admin"

var _ admin.ReadyNode = (*Observer)(nil)

// ReadyAt implements admin.ReadyNode.
func (o *Observer) ReadyAt() (mount string, ready bool) {
	ready, _ = o.Ready()
	return o.Mounted.Config.Mount, ready
}
