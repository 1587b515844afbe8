package trash

import (
	"context"
	"errors"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// An unfinished far state keeps overwritten and deleted bytes until the far peers have them. Predictions count that
// room as being freed anyway, so the state must go before anything else does.

// unfinishedFarState returns the number of that state, or 0.
func unfinishedFarState(v *meta.StateView) (uint64, error) {
	f, err := v.FarStates()
	if s := f.Unfinished(); s != nil {
		return s.Number, err
	}
	return 0, err
}

// costlyFarState is unfinishedFarState if there are old bytes that no listed snapshot needs.
func costlyFarState(v *meta.StateView) (uint64, error) {
	number, err := unfinishedFarState(v)
	if err != nil || number == 0 {
		return 0, err
	}
	if held, err := v.BytesHeldWith(nil, nil); err != nil || held == 0 {
		return 0, err
	}
	return number, nil
}

func (pg *Purger) dropFarState(ctx context.Context, number uint64) error {
	_, err := pg.Propose(ctx, meta.AdvanceFarState{Number: number, Step: meta.FarYields})
	if err == nil {
		pg.Event("far state dropped", "space is short, so the unfinished off-site snapshot is discarded")
	} else if errors.Is(err, fault.NotExist) || errors.Is(err, fault.Conflict) { // it has gone or arrived meanwhile
		return nil
	}
	return err
}
