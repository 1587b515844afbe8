package meta

import (
	"context"
	"errors"
	"path"
	"slices"
	"testing"

	"dfs/blockstore/kv/mem"
	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/cluster/state/statetest"
	"dfs/fs/acl"
	"dfs/fs/extent"
	"dfs/fs/lock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// guardedDrive is a drive with some files of root and of user 7, and one mount for each role.
type guardedDrive struct {
	t     *testing.T
	roles map[cluster.Role]*Local
	inos  map[string]Ino
}

func newGuardedDrive(t *testing.T) *guardedDrive {
	admin, err := NewLocal(mem.New(), LocalOptions{Peers: 3})
	if err != nil {
		t.Fatal(err)
	}
	g := &guardedDrive{t: t, roles: map[cluster.Role]*Local{cluster.Admin: admin}, inos: map[string]Ino{"": Root}}
	for i, role := range []cluster.Role{cluster.User, cluster.Reader} {
		raw, err := admin.Propose(state.Encode(state.SetRole{ID: admin.Peers()[i+1], Role: role}))
		if err == nil {
			_, err = state.DecodeResult(raw)
		}
		if err == nil {
			g.roles[role], err = admin.Join(uint64(i+2), i+1)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	for _, tc := range []struct {
		path      string
		parent    string
		mode, uid uint32
		typ       InodeType
	}{
		{"root", "", 0o755, 0, Dir}, {"tmp", "", 0o1777, 0, Dir}, {"home", "", 0o700, 7, Dir},
		{"root/f", "root", 0o644, 0, File}, {"root/open", "root", 0o666, 0, File}, {"root/acl", "root", 0o600, 0, File},
		{"tmp/f", "tmp", 0o644, 0, File}, {"tmp/own", "tmp", 0o600, 7, File}, {"home/f", "home", 0o600, 7, File},
	} {
		g.inos[tc.path] = g.applyAsAdmin(Create{
			Dir:  g.inos[tc.parent],
			Name: path.Base(tc.path),
			Type: tc.typ,
			Mode: tc.mode,
			UID:  tc.uid,
			GID:  tc.uid,
		}).Inode.Ino
	}

	userACL := acl.ACL{{Tag: acl.UserObj, Perm: 6}, {Tag: acl.User, Perm: 6, ID: 7}, {Tag: acl.GroupObj}, {
		Tag:  acl.Mask,
		Perm: 6,
	}, {Tag: acl.Other}}
	g.applyAsAdmin(SetXattr{Ino: g.inos["root/acl"], Name: AccessACL, Value: userACL.Append(nil)})
	return g
}

func (g *guardedDrive) applyAsAdmin(op Op) Result {
	g.t.Helper()
	r, err := g.roles[cluster.Admin].Apply(context.Background(), op)
	if err != nil {
		g.t.Fatalf("%T: %v", op, err)
	}
	return r
}

func TestRolesRestrictOps(t *testing.T) {
	inos := newGuardedDrive(t).inos // the same in each drive
	lockOp := func(write bool) Lock {
		return Lock{Ino: inos["root/f"], ID: 1, Lock: lock.Lock{Owner: lock.Owner{ID: 1}, Write: write, End: 9}}
	}

	const denied, allowed = fault.Permission, fault.Kind(0)
	for _, tc := range []struct {
		name string
		op   Op
		want fault.Kind // for the role user
	}{
		{"a file in root's directory", Create{Dir: inos["root"], Name: "n", Type: File, UID: 7, GID: 7}, denied},
		{"a file in a directory for all", Create{Dir: inos["tmp"], Name: "n", Type: File, UID: 7, GID: 7}, allowed},
		{"a file of root", Create{Dir: inos["tmp"], Name: "n", Type: File, GID: 7}, denied},
		{"a file of root's group", Create{Dir: inos["tmp"], Name: "n", Type: File, UID: 7}, denied},
		{"a device", Create{Dir: inos["tmp"], Name: "n", Type: CharDev, UID: 7, GID: 7}, denied},
		{"a file without a name", Create{Dir: inos["tmp"], Name: Nameless, Type: File, UID: 7, GID: 7}, allowed},
		{"a link in root's directory", Link{Ino: inos["tmp/own"], Dir: inos["root"], Name: "n"}, denied},
		{"a link", Link{Ino: inos["tmp/own"], Dir: inos["home"], Name: "n"}, allowed},
		{"delete root's file", Unlink{Dir: inos["root"], Name: "f"}, denied},
		{"delete root's file in a sticky directory", Unlink{Dir: inos["tmp"], Name: "f"}, denied},
		{"delete an own file there", Unlink{Dir: inos["tmp"], Name: "own"}, allowed},
		{
			"rename into root's directory",
			Rename{OldDir: inos["tmp"], OldName: "own", NewDir: inos["root"], NewName: "n"},
			denied,
		},
		{
			"rename over root's file",
			Rename{OldDir: inos["tmp"], OldName: "own", NewDir: inos["tmp"], NewName: "f"},
			denied,
		},
		{"rename", Rename{OldDir: inos["tmp"], OldName: "own", NewDir: inos["home"], NewName: "n"}, allowed},
		{"chmod of root's file", SetAttr{Ino: inos["root/open"], Mask: SetMode, Mode: 0o4777}, denied},
		{"chmod", SetAttr{Ino: inos["home/f"], Mask: SetMode, Mode: 0o640}, allowed},
		{"chown to another user", SetAttr{Ino: inos["home/f"], Mask: SetUID, UID: 8}, denied},
		{"chown to root", SetAttr{Ino: inos["home/f"], Mask: SetUID}, denied},
		{"chgrp to root", SetAttr{Ino: inos["home/f"], Mask: SetGID}, denied},
		{"chgrp", SetAttr{Ino: inos["home/f"], Mask: SetGID, GID: 9}, allowed},
		{"truncate root's file", SetAttr{Ino: inos["root/f"], Mask: SetSize}, denied},
		{"truncate a file for all", SetAttr{Ino: inos["root/open"], Mask: SetSize}, allowed},
		{"layout of root's directory", SetAttr{Ino: inos["tmp"], Mask: SetLayout, Layout: placement.Layout{Copies: 1}},
			denied},
		{"layout", SetAttr{Ino: inos["home"], Mask: SetLayout, Layout: placement.Layout{Copies: 1}}, allowed},
		{"write to root's file", Commit{Ino: inos["root/f"], End: 0}, denied},
		{"write to a file for all", Commit{Ino: inos["root/open"]}, allowed},
		{"write to a file that an ACL opens", Commit{Ino: inos["root/acl"]}, allowed},
		{"attribute of root's file", SetXattr{Ino: inos["root/f"], Name: "user.a"}, denied},
		{"attribute", SetXattr{Ino: inos["home/f"], Name: "user.a"}, allowed},
		{"trusted attribute", SetXattr{Ino: inos["home/f"], Name: "trusted.a"}, denied},
		{"capability", SetXattr{Ino: inos["home/f"], Name: Capability}, denied},
		{"ACL of root's file", RemoveXattr{Ino: inos["root/open"], Name: AccessACL}, denied},
		{"ACL", RemoveXattr{Ino: inos["home/f"], Name: AccessACL}, allowed},
		{"write lock", lockOp(true), allowed},
		{"read lock", lockOp(false), allowed},
		{"the leader's work", ReapOrphans{}, denied},
		{"another mount's delegations", EndDelegation{Session: 1}, denied},
		{"own delegations", EndDelegation{Session: 2}, allowed},
	} {
		for role, want := range map[cluster.Role]fault.Kind{
			cluster.Admin:  allowed,
			cluster.User:   tc.want,
			cluster.Reader: fault.ReadOnly,
		} {
			if l, ok := tc.op.(Lock); ok && !l.Lock.Write {
				want = allowed
			}

			g := newGuardedDrive(t)
			op := tc.op
			if e, ok := op.(EndDelegation); ok && tc.want == allowed && role != cluster.Admin {
				e.Session = g.roles[role].Session()
				want = allowed
				op = e
			}

			_, err := g.roles[role].Apply(context.Background(), op)
			if (want == allowed && err != nil) || (want != allowed && !errors.Is(err, want)) {
				t.Errorf("%s by %v: %v, want %v", tc.name, role, err, want)
			}

			if role == cluster.Admin { // in a batch the answer is the same
				continue
			}
			g = newGuardedDrive(t)
			if TraitsOf(op).Route != Batched {
				continue
			}
			failed, err := g.roles[role].ApplyBatch(Batch{For: g.roles[role].Session(), Upto: 1, Ops: []Op{op}})
			if err != nil || (len(failed) > 0) != (want != allowed) {
				t.Errorf("%s by %v in a batch: %v, %v", tc.name, role, failed, err)
			}
		}
	}
}

// Any peer may report that its own disk has lost a replica, but no other change.
func TestReportsLostReplica(t *testing.T) {
	a, b := statetest.Member(0).ID, statetest.Member(1).ID
	original := extent.Extent{Location: placement.ExtentLocation{Peers: []cluster.PeerID{a, b}}}
	withoutB := original
	noHolders := original
	otherRange := original
	withoutB.Location.Peers = []cluster.PeerID{a}
	noHolders.Location.Peers = nil
	otherRange.Location.Peers = []cluster.PeerID{a}
	otherRange.Off = 4096
	for _, tc := range []struct {
		next []extent.Extent
		want bool
	}{
		{[]extent.Extent{withoutB}, true},
		{[]extent.Extent{noHolders}, false},
		{[]extent.Extent{otherRange}, false},
		{nil, false},
	} {
		op := ReplaceExtents{Old: []extent.Extent{original}, New: tc.next}
		got := reportsLostReplica(op, b)
		if got != tc.want || !slices.Equal(original.Location.Peers, []cluster.PeerID{a, b}) {
			t.Errorf("%+v: %v", tc.next, got)
		}
	}
}

func TestUserMayCreateLostFoundInRootOwnedDirectory(t *testing.T) {
	g := newGuardedDrive(t)
	user := g.roles[cluster.User]
	apply := func(op Op) (Result, error) { return user.Apply(t.Context(), op) }
	if _, err := g.roles[cluster.Admin].Propose(state.Encode(state.RaiseFormatLevel{Level: level.Programs})); err !=
		nil {
		t.Fatal(err)
	}

	g.applyAsAdmin(Create{Dir: Root, Name: "lost+found-7", Type: Dir, Mode: 0o700, UID: 8, GID: 8})
	for _, want := range []string{"/lost+found-7-2/f", "/lost+found-7-2/f.conflict-1"} {
		_, r, err := CreateInLostFound(Create{Name: "f", Type: File, UID: 7, GID: 7}, user, apply)
		if err != nil {
			t.Fatal(err)
		}
		v, _ := user.At(0)
		if paths, err := v.Paths(r.Inode.Ino); err != nil || paths[0] != want {
			t.Errorf("it is in %q, want %s (%v)", paths, want, err)
		}
		v.Close()
	}
}
