package node

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
)

func TestNewcomersAreConnectedButNoMembers(t *testing.T) {
	old := []cluster.Member{{ID: pid(1), Joined: 1}, {ID: pid(2), Joined: 5}}
	all := append(slices.Clone(old), cluster.Member{ID: pid(3), Addr: "c:3", Joined: 9})
	away, there := newRoster(pid(1), old), newRoster(pid(2), nil)
	there.setMembers(12, all)
	there.found(pid(3), "new:3")
	if got := there.joinedSince(9); len(got) > 0 {
		t.Errorf("%+v have joined since", got)
	}
	news := there.joinedSince(8)
	if want := []Newcomer{{ID: pid(3), Addr: "new:3"}}; !reflect.DeepEqual(news, want) {
		t.Fatalf("%+v, want %+v", news, want)
	}
	away.introduce(news)
	if !away.isMember(pid(3)) || !slices.Contains(away.everyone(), pid(3)) {
		t.Error("it is not talked to")
	}
	if at := away.addrsOf(pid(3)); !slices.Equal(at, []string{"new:3"}) {
		t.Errorf("it is looked for at %q", at)
	}
	if _, ok := away.member(pid(3)); ok || len(away.view().Peers) != 2 || len(away.ids()) != 2 {
		t.Error("the word of a peer made a member")
	}
	for range newcomerTicks - 1 {
		if away.tick() || !away.isMember(pid(3)) {
			t.Fatal("forgotten too early")
		}
	}
	if !away.tick() || away.isMember(pid(3)) {
		t.Error("what the log never said is believed for ever")
	}

	// Once the log names a newcomer, it is an ordinary member, also when the log removes it again.
	away.introduce(news)
	away.setMembers(9, all)
	away.setMembers(13, old)
	for range leavingTicks {
		away.tick()
	}
	if away.isMember(pid(3)) {
		t.Error("an old word brought a removed peer back")
	}
}

// A peer returns while the leader is a peer that it does not know.
func TestBackWhenANewcomerLeads(t *testing.T) {
	t.Parallel()
	away, a, b := replaced(t)
	a.until("a newcomer leads", func() bool {
		if a.store.group.Status().Leading {
			a.store.group.Transfer(t.Context(), b.id.ID()) // an error shows as a missing leader
		}
		lead := a.store.group.Status().Leader
		return !lead.IsZero() && lead != a.id.ID()
	})
	away = up(t, away.data)
	away.until("it knows everybody", func() bool { return len(away.roster.ids()) == 4 })
}

// All peers that it knew are gone. A person gives it the peers file of a present member.
func TestBackByTheBookOfANewcomer(t *testing.T) {
	t.Parallel()
	away, a, b := replaced(t)
	a.stop()
	text, err := os.ReadFile(b.Node.data.at(peersFile))
	must(t, err)
	must(t, os.WriteFile(away.Node.data.at(peersFile), text, 0o600))
	away = up(t, away.data)
	away.until("it knows everybody", func() bool { return len(away.roster.ids()) == 4 })
}

// A token names several peers. A follower may be asked before it has applied the token.
func TestEveryMemberKnowsANewToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	leader := up(t, filepath.Join(dir, "leader"))
	follower := up(t, filepath.Join(dir, "follower"), leader.token())
	for range 30 {
		made, err := leader.CreateToken(t.Context(), admin.TokenAsk{Uses: 1})
		must(t, err)
		token, err := identity.ParseToken(made.Text)
		must(t, err)
		_, _, _, err = follower.admissions.TokenKey(token.ID)
		must(t, err)
	}
	if _, _, _, err := follower.admissions.TokenKey(identity.TokenID{1}); !errors.Is(err, fault.NotExist) {
		t.Errorf("an unknown token: %v", err)
	}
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
