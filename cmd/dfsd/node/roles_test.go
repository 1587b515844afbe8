package node

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/remote"
	"dfs/cluster/admin"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// withRoleToken returns an option with which one more peer joins in a role.
func (peer *testPeer) withRoleToken(role string) func(*Config) {
	peer.t.Helper()
	token, err := peer.CreateToken(peer.t.Context(), admin.TokenAsk{Uses: 1, Role: role})
	must(peer.t, err)
	return func(c *Config) { c.Token = token.Text }
}

// The log and the other peers enforce roles, not the requesting daemon. So the test bypasses that daemon's own checks.
func TestPeerRolesAreEnforcedChangedAndAudited(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		must(t, a.applyOp(meta.SetAttr{Ino: meta.Root, Mask: meta.SetMode, Mode: 0o777}))
		b := startPeer(t, filepath.Join(dir, "b"), a.withRoleToken("user"))
		c := startPeer(t, filepath.Join(dir, "c"), a.withRoleToken("reader"))
		a.waitUntil("all is well", a.isHealthy)
		if a.voterCount() != 1 {
			t.Errorf("%d voters, and one admin", a.voterCount())
		}

		userFile := meta.Create{Dir: meta.Root, Type: meta.File, Mode: 0o644, UID: 7, GID: 7}
		rootFile := meta.Create{Dir: meta.Root, Name: "root's", Type: meta.File}
		createToken := state.CreateJoinToken{}

		deleteBlocks := func(peer *testPeer) error {
			if peer == a {
				return nil // a peer does not call itself
			}
			store := remote.New(peer.net, a.id.ID(), remote.Options{})
			return store.Delete(t.Context(), blockstore.Span{Extent: blockstore.ID{1}, Count: 1})
		}

		const allowed = fault.Kind(0)
		for _, tc := range []struct {
			peer                                *testPeer
			userFile, rootFile, token, deletion fault.Kind
		}{
			{a, allowed, allowed, allowed, allowed},
			{b, allowed, fault.Permission, fault.Permission, fault.Permission},
			{c, fault.ReadOnly, fault.ReadOnly, fault.Permission, fault.Permission},
		} {
			userFile.Name = tc.peer.cfg.Name
			rootFile.Name = "root's" + tc.peer.cfg.Name
			_, tokenErr := tc.peer.store.Propose(t.Context(), createToken)
			for what, got := range map[string]struct {
				err  error
				want fault.Kind
			}{
				"a file of a user": {tc.peer.applyOp(userFile), tc.userFile},
				"a file of root":   {tc.peer.applyOp(rootFile), tc.rootFile},
				"a token":          {tokenErr, tc.token},
				"deleting blocks":  {deleteBlocks(tc.peer), tc.deletion},
			} {
				if (got.want == allowed && got.err != nil) || (got.want != allowed && !errors.Is(got.err, got.want)) {
					t.Errorf("%s by %s: %v, want %v", what, tc.peer.cfg.Name, got.err, got.want)
				}
			}
		}

		// A former role has no lasting effect.
		for _, role := range []string{"reader", "user"} {
			if _, err := a.SetRole(t.Context(), admin.PeerRole{Peer: "b", Role: role}); err != nil {
				t.Fatal(role, err)
			}
			b.waitUntil("it is a "+role, func() bool { return b.roster.Role().String() == role })
			if err := b.ReadOnlyErr(); errors.Is(err, fault.ReadOnly) != (role == "reader") {
				t.Errorf("the mount of a %s: %v", role, err)
			}
		}

		// The roles change places: the new admin leads, and the old one loses its vote.
		for _, r := range []admin.PeerRole{{Peer: "b", Role: "admin"}, {Peer: "a", Role: "user"}} {
			if _, err := a.SetRole(t.Context(), r); err != nil {
				t.Fatal(r, err)
			}
		}
		b.waitUntil("it alone votes", func() bool {
			s := b.store.Group.Status()
			return s.Leading && slices.Equal(s.Voters, []cluster.PeerID{b.id.ID()})
		})

		rootFile.Name = "later"
		if err := a.applyOp(rootFile); !errors.Is(err, fault.Permission) {
			t.Errorf("root of the former admin made a file: %v", err)
		}
		must(t, b.applyOp(rootFile))

		if _, err := b.SetRole(t.Context(), admin.PeerRole{Peer: "b", Role: "reader"}); !errors.Is(err, fault.Refused) {
			t.Errorf("the last admin became a reader: %v", err)
		}
		if err := b.ReadOnlyErr(); err != nil {
			t.Errorf("its mount after the refusal: %v", err)
		}

		for _, hold := range []bool{true, false} {
			b.SendChanges(t.Context(), hold)
			if (b.ReadOnlyErr() != nil) != hold {
				t.Errorf("changes are held: %v, want %v", !hold, hold)
			}
		}

		b.Record(admin.Act{Who: "alice (7)", What: "peer role user", On: "a", Result: admin.Done})
		parent := meta.Inode{Ino: meta.Root}
		for _, dir := range []string{"d", "e"} {
			result, err := b.store.Apply(t.Context(),
				meta.Create{Dir: parent.Ino, Name: dir, Type: meta.Dir, Mode: 0o755})
			must(t, err)
			parent = result.Inode
		}
		b.RecordLayoutSet(vfs.Caller{}, parent.Ino, "copies=1", nil)
		b.RecordLayoutSet(vfs.Caller{UID: 4242}, parent.Ino, "copies=2", nil) // is not recorded

		c.waitUntil("it shows who did what", func() bool {
			doc, err := c.Audit(t.Context())
			hasAct := func(who, what, on string) bool {
				return slices.ContainsFunc(doc.Acts, func(a admin.Act) bool {
					return strings.HasPrefix(a.Who, who) && a.What == what && a.On == on && a.Peer == "b"
				})
			}
			if hasAct("4242", "layout set copies=2", "/d/e") {
				t.Error("any user can fill the audit")
			}
			return err == nil && hasAct("alice (7)", "peer role user", "a") &&
				hasAct("root (0)", "layout set copies=1", "/d/e")
		})
	})
}

func (peer *testPeer) applyOp(op meta.Op) error {
	_, err := peer.store.Apply(peer.t.Context(), op)
	return err
}
