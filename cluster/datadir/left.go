package datadir

import (
	"errors"
	"os"
	"strings"

	"dfs/cluster/identity"
	"dfs/net/fault"
)

// leftFile marks the data directory of a peer that has left its cluster.
const leftFile = "left"

// MarkLeft records that this peer is no member any more, so that its next start says so.
func (d *Dir) MarkLeft() error {
	return fault.Wrap("leave", identity.WriteFile(d.Path, leftFile, []byte(d.id.Name+"\n")))
}

// HasLeft refuses the data directory of a peer that has left its cluster.
func (d *Dir) HasLeft() error {
	name, err := os.ReadFile(d.At(leftFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fault.Because("data directory", fault.Permission, err)
	}
	return fault.Advise(fault.New("start", fault.Refused,
		"the peer in %s has left cluster %s; its data is with the others",
		d.Path, strings.TrimSpace(string(name))), "%s", d.StartOver())
}
