package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/fault"
)

// A peer was killed while its clock was an hour ahead. It starts again with the right time.
func TestPeerStartsAfterClockWentBack(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, t.TempDir())
		a.started.Store(false) // from now on its chores do not touch sessions
		incarnation := uint64(time.Now().Add(time.Hour).UnixNano())
		_, err := a.store.Group.RenewSession(t.Context(), statelog.RandomSession(),
			state.Encode(state.OpenSession{Peer: a.id.ID(), Incarnation: incarnation}))
		must(t, err)
		a.stop() // it ends the session that it knows, not the newer one
		startPeer(t, a.dataDir).writeFile("f", testBlocks(1))
	})
}

// Two machines with one identity cannot both stay: the older daemon ends, and says what to do with the copy.
func TestOlderDaemonExitsWhenCloneOpensSession(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a := startPeer(t, t.TempDir())
		incarnation := uint64(time.Now().Add(time.Hour).UnixNano())
		_, err := a.store.Group.RenewSession(t.Context(), statelog.RandomSession(),
			state.Encode(state.OpenSession{Peer: a.id.ID(), Incarnation: incarnation}))
		must(t, err)

		err = a.waitForExit()
		if !errors.Is(err, fault.Refused) || !strings.Contains(fault.NextStep(err), "dfsd join TOKEN") {
			t.Errorf("%v; next: %s", err, fault.NextStep(err))
		}
	})
}
