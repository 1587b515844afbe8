package control

import (
	"context"

	"dfs/net/fault"
)

// chosenPeer returns the name of the member that req.Peer means, or "" if the submitter has chosen none.
func (c *languageChooser) chosenPeer(ctx context.Context, req TaskAsk) (name string, err error) {
	if req.Peer == "" {
		return "", nil
	}

	name, known := c.peerNames[req.Peer]
	if !known {
		if name, err = c.log.findMember(ctx, "task submit", req.Peer); err != nil {
			return "", err
		}
		c.peerNames[req.Peer] = name
	}

	if self := c.log.Self(); req.Confidential && name != self {
		return "", fault.Advise(
			fault.New("task submit", fault.Refused, "a confidential task runs on %s, not on %s", self, name),
			"leave out --peer, or submit the task on %s", name)
	}
	return name, nil
}
