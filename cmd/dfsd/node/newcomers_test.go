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
func TestBackWhenANewcomerLeads(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		away, a, b := replaced(t)
		a.until("a newcomer leads", func() bool {
			if a.store.Group.Status().Leading {
				a.store.Group.Transfer(t.Context(), b.id.ID()) // an error shows as a missing leader
			}
			lead := a.store.Group.Status().Leader
			return !lead.IsZero() && lead != a.id.ID()
		})

		away = up(t, away.data)
		away.until("it knows everybody", func() bool { return len(away.roster.IDs()) == 4 })
	})
}

// All peers that it knew are gone. A person gives it the peers file of a present member.
func TestBackByTheBookOfANewcomer(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		away, a, b := replaced(t)

		a.stop()
		text, err := os.ReadFile(b.Node.data.PartPath(datadir.PeersFile))
		must(t, err)
		must(t, os.WriteFile(away.Node.data.PartPath(datadir.PeersFile), text, 0o600))

		away = up(t, away.data)
		away.until("it knows everybody", func() bool { return len(away.roster.IDs()) == 4 })
	})
}

// A token names several peers. A follower may be asked before it has applied the token.
func TestEveryMemberKnowsANewToken(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		leader := up(t, filepath.Join(dir, "leader"))
		follower := up(t, filepath.Join(dir, "follower"), leader.token())

		for range 30 {
			made, err := leader.CreateToken(t.Context(), admin.TokenAsk{Uses: 1})
			must(t, err)
			token, err := identity.ParseToken(made.Text)
			must(t, err)
			_, _, _, err = follower.Admitter.TokenKey(token.ID)
			must(t, err)
		}

		if _, _, _, err := follower.Admitter.TokenKey(identity.TokenID{1}); !errors.Is(err, fault.NotExist) {
			t.Errorf("an unknown token: %v", err)
		}
	})
}

// replaced returns a stopped peer, the only peer that it knows, and one of two peers that have joined since. All except
// the first vote.
func replaced(t *testing.T) (away, known, newcomer *live) {
	dir := t.TempDir()
	known = up(t, filepath.Join(dir, "known"))
	away = up(t, filepath.Join(dir, "away"), known.token())
	away.stop()
	newcomer = up(t, filepath.Join(dir, "newcomer"), known.token())
	up(t, filepath.Join(dir, "another"), known.token())
	known.until("the newcomers vote", func() bool { return known.voters() == 3 })
	return away, known, newcomer
}
