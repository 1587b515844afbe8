package statelog

import (
	"testing"

	"dfs/cluster/state"
	"dfs/net/fault"
)

// A fact that did not fit into its entry is proposed again too, so a peer can start while others write much.
func TestProposalIsRetriedWhileEntryIsFull(t *testing.T) {
	tries := 0
	raw, err := retryWhileBusy(t.Context(), func() ([]byte, error) {
		tries++
		if tries < 3 {
			return state.EncodeResult(nil, fault.New("apply", fault.Busy, "full")), nil
		}
		return state.EncodeResult([]byte("agreed"), nil), nil
	})
	if err != nil || string(raw) != "agreed" || tries != 3 {
		t.Errorf("%d tries, %q, %v", tries, raw, err)
	}
}
