package node

import (
	"dfs/blockstore/crypt"
	"dfs/cluster/identity"
)

// belongTo sets the peer that owns the directory. Data that only this peer reads is encrypted from now on, if the peer
// has begun with that.
func (d *directory) belongTo(id *identity.Identity) {
	d.id, d.cipher = id, cipherOf(id)
}

func cipherOf(id *identity.Identity) *crypt.Local {
	c := crypt.NewLocal(id.LocalKey())
	if id.Encrypts.Load() {
		c.Begin()
	}
	return c
}
