package statelog

import (
	"context"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/fault"
)

const countTimeout = 20 * time.Second

// CountLoss must succeed before data is given up, so that no crash leaves a loss uncounted. Members and disks are
// also removed below the floor. Below level.Everyday the state has no count, so it does nothing.
func (s *Client) CountLoss(ctx context.Context) error {
	if s.Machine.Level() < level.Everyday {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	if _, err := s.Propose(ctx, state.RecordAcceptedDataLoss{}); err != nil {
		return fault.Advise(fault.Wrap("record the loss", err), "dfsctl status; try again when the drive works")
	}
	return nil
}

// Losses returns how often data was given up.
func (s *Client) Losses() (n uint64, err error) {
	err = s.ReadFacts(func(v state.View) (err error) {
		n, err = v.Losses()
		return err
	})
	return n, err
}
