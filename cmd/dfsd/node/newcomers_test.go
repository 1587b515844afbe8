package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// A peer returns while the leader is a peer that it does not know.
func TestPeerReturnsUnderUnknownLeader(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		absent, a, b := startClusterWithNewcomers(t)
		a.waitUntil("a newcomer leads", func() bool {
			if a.store.Group.Status().Leading {
				a.store.Group.Transfer(t.Context(), b.id.ID()) // an error shows as a missing leader
			}
			lead := a.store.Group.Status().Leader
			return !lead.IsZero() && lead != a.id.ID()
		})

		absent = startPeer(t, absent.dataDir)
		absent.waitUntil("it knows everybody", func() bool { return len(absent.roster.IDs()) == 4 })
	})
}

// All peers that it knew are gone. A person gives it the peers file of a present member.
func TestPeerReturnsUsingCopiedPeersFile(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		absent, a, b := startClusterWithNewcomers(t)

		a.stop()
		text, err := os.ReadFile(b.Node.data.PartPath(datadir.PeersFile))
		must(t, err)
		must(t, os.WriteFile(absent.Node.data.PartPath(datadir.PeersFile), text, 0o600))

		absent = startPeer(t, absent.dataDir)
		absent.waitUntil("it knows everybody", func() bool { return len(absent.roster.IDs()) == 4 })
	})
}

// A token names several peers. A follower may be asked before it has applied the token.
func TestEveryMemberKnowsANewToken(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		leader := startPeer(t, filepath.Join(dir, "leader"))
		follower := startPeer(t, filepath.Join(dir, "follower"), leader.withNewToken())

		for range 30 {
			created, err := leader.CreateToken(t.Context(), admin.TokenAsk{Uses: 1})
			must(t, err)
			token, err := identity.ParseToken(created.Text)
			must(t, err)
			_, _, _, err = follower.Admitter.TokenKey(token.ID)
			must(t, err)
		}

		if _, _, _, err := follower.Admitter.TokenKey(identity.TokenID{1}); !errors.Is(err, fault.NotExist) {
			t.Errorf("an unknown token: %v", err)
		}
	})
}

// startClusterWithNewcomers returns a stopped peer, the only peer that it knows, and one of two peers that have joined
// since. All except the first vote.
func startClusterWithNewcomers(t *testing.T) (absent, known, newcomer *testPeer) {
	dir := t.TempDir()
	known = startPeer(t, filepath.Join(dir, "known"))
	absent = startPeer(t, filepath.Join(dir, "away"), known.withNewToken())
	absent.stop()
	newcomer = startPeer(t, filepath.Join(dir, "newcomer"), known.withNewToken())
	startPeer(t, filepath.Join(dir, "another"), known.withNewToken())
	known.waitUntil("the newcomers vote", func() bool { return known.voterCount() == 3 })
	return absent, known, newcomer
}
