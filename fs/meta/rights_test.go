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

	for _, x := range []struct {
		path      string
		in        string
		mode, uid uint32
		typ       InodeType
	}{
		{"root", "", 0o755, 0, Dir}, {"tmp", "", 0o1777, 0, Dir}, {"home", "", 0o700, 7, Dir},
		{"root/f", "root", 0o644, 0, File}, {"root/open", "root", 0o666, 0, File}, {"root/acl", "root", 0o600, 0, File},
		{"tmp/f", "tmp", 0o644, 0, File}, {"tmp/own", "tmp", 0o600, 7, File}, {"home/f", "home", 0o600, 7, File},
	} {
		g.inos[x.path] = g.applyAsAdmin(Create{
			Dir:  g.inos[x.in],
			Name: path.Base(x.path),
			Type: x.typ,
			Mode: x.mode,
			UID:  x.uid,
			GID:  x.uid,
		}).Inode.Ino
	}

	list := acl.ACL{{Tag: acl.UserObj, Perm: 6}, {Tag: acl.User, Perm: 6, ID: 7}, {Tag: acl.GroupObj}, {
		Tag:  acl.Mask,
		Perm: 6,
	}, {Tag: acl.Other}}
	g.applyAsAdmin(SetXattr{Ino: g.inos["root/acl"], Name: AccessACL, Value: list.Append(nil)})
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
	i := newGuardedDrive(t).inos // the same in each drive
	held := func(write bool) Lock {
		return Lock{Ino: i["root/f"], ID: 1, Lock: lock.Lock{Owner: lock.Owner{ID: 1}, Write: write, End: 9}}
	}

	const no, ok = fault.Permission, fault.Kind(0)
	for _, x := range []struct {
		what string
		op   Op
		want fault.Kind // for the role user
	}{
		{"a file in root's directory", Create{Dir: i["root"], Name: "n", Type: File, UID: 7, GID: 7}, no},
		{"a file in a directory for all", Create{Dir: i["tmp"], Name: "n", Type: File, UID: 7, GID: 7}, ok},
		{"a file of root", Create{Dir: i["tmp"], Name: "n", Type: File, GID: 7}, no},
		{"a file of root's group", Create{Dir: i["tmp"], Name: "n", Type: File, UID: 7}, no},
		{"a device", Create{Dir: i["tmp"], Name: "n", Type: CharDev, UID: 7, GID: 7}, no},
		{"a file without a name", Create{Dir: i["tmp"], Name: Nameless, Type: File, UID: 7, GID: 7}, ok},
		{"a link in root's directory", Link{Ino: i["tmp/own"], Dir: i["root"], Name: "n"}, no},
		{"a link", Link{Ino: i["tmp/own"], Dir: i["home"], Name: "n"}, ok},
		{"delete root's file", Unlink{Dir: i["root"], Name: "f"}, no},
		{"delete root's file in a sticky directory", Unlink{Dir: i["tmp"], Name: "f"}, no},
		{"delete an own file there", Unlink{Dir: i["tmp"], Name: "own"}, ok},
		{"rename into root's directory", Rename{OldDir: i["tmp"], OldName: "own", NewDir: i["root"], NewName: "n"}, no},
		{"rename over root's file", Rename{OldDir: i["tmp"], OldName: "own", NewDir: i["tmp"], NewName: "f"}, no},
		{"rename", Rename{OldDir: i["tmp"], OldName: "own", NewDir: i["home"], NewName: "n"}, ok},
		{"chmod of root's file", SetAttr{Ino: i["root/open"], Mask: SetMode, Mode: 0o4777}, no},
		{"chmod", SetAttr{Ino: i["home/f"], Mask: SetMode, Mode: 0o640}, ok},
		{"chown to another user", SetAttr{Ino: i["home/f"], Mask: SetUID, UID: 8}, no},
		{"chown to root", SetAttr{Ino: i["home/f"], Mask: SetUID}, no},
		{"chgrp to root", SetAttr{Ino: i["home/f"], Mask: SetGID}, no},
		{"chgrp", SetAttr{Ino: i["home/f"], Mask: SetGID, GID: 9}, ok},
		{"truncate root's file", SetAttr{Ino: i["root/f"], Mask: SetSize}, no},
		{"truncate a file for all", SetAttr{Ino: i["root/open"], Mask: SetSize}, ok},
		{"layout of root's directory", SetAttr{Ino: i["tmp"], Mask: SetLayout, Layout: placement.Layout{Copies: 1}},
			no},
		{"layout", SetAttr{Ino: i["home"], Mask: SetLayout, Layout: placement.Layout{Copies: 1}}, ok},
		{"write to root's file", Commit{Ino: i["root/f"], End: 0}, no},
		{"write to a file for all", Commit{Ino: i["root/open"]}, ok},
		{"write to a file that an ACL opens", Commit{Ino: i["root/acl"]}, ok},
		{"attribute of root's file", SetXattr{Ino: i["root/f"], Name: "user.a"}, no},
		{"attribute", SetXattr{Ino: i["home/f"], Name: "user.a"}, ok},
		{"trusted attribute", SetXattr{Ino: i["home/f"], Name: "trusted.a"}, no},
		{"capability", SetXattr{Ino: i["home/f"], Name: Capability}, no},
		{"ACL of root's file", RemoveXattr{Ino: i["root/open"], Name: AccessACL}, no},
		{"ACL", RemoveXattr{Ino: i["home/f"], Name: AccessACL}, ok},
		{"write lock", held(true), ok},
		{"read lock", held(false), ok},
		{"the leader's work", ReapOrphans{}, no},
		{"another mount's delegations", EndDelegation{Session: 1}, no},
		{"own delegations", EndDelegation{Session: 2}, ok},
	} {
		for role, want := range map[cluster.Role]fault.Kind{
			cluster.Admin:  ok,
			cluster.User:   x.want,
			cluster.Reader: fault.ReadOnly,
		} {
			if l, is := x.op.(Lock); is && !l.Lock.Write {
				want = ok
			}

			g := newGuardedDrive(t)
			op := x.op
			if e, is := op.(EndDelegation); is && x.want == ok && role != cluster.Admin {
				e.Session = g.roles[role].Session()
				want = ok
				op = e
			}

			_, err := g.roles[role].Apply(context.Background(), op)
			if (want == ok && err != nil) || (want != ok && !errors.Is(err, want)) {
				t.Errorf("%s by %v: %v, want %v", x.what, role, err, want)
			}

			if role == cluster.Admin { // in a batch the answer is the same
				continue
			}
			g = newGuardedDrive(t)
			if TraitsOf(op).Route != Batched {
				continue
			}
			failed, err := g.roles[role].ApplyBatch(Batch{For: g.roles[role].Session(), Upto: 1, Ops: []Op{op}})
			if err != nil || (len(failed) > 0) != (want != ok) {
				t.Errorf("%s by %v in a batch: %v, %v", x.what, role, failed, err)
			}
		}
	}
}

// Every peer says so when its disk has lost a replica, but only that.
func TestReportsLostReplica(t *testing.T) {
	a, b := statetest.Member(0).ID, statetest.Member(1).ID
	was := extent.Extent{Location: placement.ExtentLocation{Peers: []cluster.PeerID{a, b}}}
	less := was
	none := was
	other := was
	less.Location.Peers = []cluster.PeerID{a}
	none.Location.Peers = nil
	other.Location.Peers = []cluster.PeerID{a}
	other.Off = 4096
	for _, x := range []struct {
		next []extent.Extent
		want bool
	}{
		{[]extent.Extent{less}, true}, {[]extent.Extent{none}, false}, {[]extent.Extent{other}, false}, {nil, false},
	} {
		op := ReplaceExtents{Old: []extent.Extent{was}, New: x.next}
		got := reportsLostReplica(op, b)
		if got != x.want || !slices.Equal(was.Location.Peers, []cluster.PeerID{a, b}) {
			t.Errorf("%+v: %v", x.next, got)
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
