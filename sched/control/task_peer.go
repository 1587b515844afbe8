package control

import (
	"context"

	"dfs/net/fault"
)

// chosenPeer returns the name of the member that a.Peer means, or "" if the submitter has chosen none.
func (c *languageChooser) chosenPeer(ctx context.Context, a TaskAsk) (name string, err error) {
	if a.Peer == "" {
		return "", nil
	}

	name, known := c.peers[a.Peer]
	if !known {
		if name, err = c.log.findMember(ctx, "task submit", a.Peer); err != nil {
			return "", err
		}
		c.peers[a.Peer] = name
	}

	if self := c.log.Self(); a.Confidential && name != self {
		return "", fault.Advise(
			fault.New("task submit", fault.Refused, "a confidential task runs on %s, not on %s", self, name),
			"leave out --peer, or submit the task on %s", name)
	}
	return name, nil
}
