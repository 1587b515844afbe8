package plane

import (
	"errors"
	"slices"
	"testing"

	"dfs/net/cluster"
	"dfs/net/fault"
)

func submitOpAs(as *Identity) *Submit {
	return &Submit{Tasks: []Spec{{Env: RunOptions{As: as}.Variables([]string{"A=1"})}}}
}

func TestRoleLimitsProposableOps(t *testing.T) {
	const ok = fault.Kind(0)
	user, root := &Identity{UID: 7, GID: 7}, &Identity{}
	for _, x := range []struct {
		op   Op
		want fault.Kind // for the role user
	}{
		{&Commit{}, ok}, {&Send{}, ok}, {&Take{}, ok}, {&Finish{}, ok}, {&Open{}, ok}, {&Cancel{}, ok},
		{&SetQuota{}, fault.Permission}, {&SetDiscipline{}, fault.Permission}, {&Ring{}, fault.Permission},
		{submitOpAs(user), ok}, {submitOpAs(root), fault.Permission}, {submitOpAs(nil), fault.Permission},
		{submitOpAs(&Identity{UID: 7}), fault.Permission},
		{submitOpAs(&Identity{UID: 7, GID: 7, Groups: []uint32{8, 0}}), fault.Permission},
		{&SubmitTo{Submit: *submitOpAs(root)}, fault.Permission},
		{&SubmitAll{All: []Submit{*submitOpAs(user), *submitOpAs(root)}}, fault.Permission},
	} {
		for role, want := range map[cluster.Role]fault.Kind{
			cluster.Admin:      ok,
			cluster.User:       x.want,
			cluster.Reader:     fault.ReadOnly,
			cluster.Reader + 1: fault.ReadOnly,
		} {
			if err := checkPermission(role, x.op); (want == ok && err != nil) || (want != ok && !errors.Is(err, want)) {
				t.Errorf("%s by %v: %v, want %v", opName(x.op), role, err, want)
			}
		}
		Squash(x.op)
		if err := checkPermission(cluster.User, x.op); err != nil && len(specsOf(x.op)) > 0 {
			t.Errorf("%s after Squash: %v", opName(x.op), err)
		}
	}
}

func TestSquashKeepsOtherUsers(t *testing.T) {
	for _, x := range []struct{ as, want *Identity }{
		{&Identity{UID: 7, GID: 8, Groups: []uint32{9}}, &Identity{UID: 7, GID: 8, Groups: []uint32{9}}},
		{&Identity{UID: 7, Groups: []uint32{0, 9}}, &Identity{UID: 7, GID: nobody, Groups: []uint32{9}}},
		{&Identity{Groups: []uint32{9}}, &Identity{UID: nobody, GID: nobody}},
		{nil, &Identity{UID: nobody, GID: nobody}},
	} {
		s := submitOpAs(x.as)
		Squash(s)
		opts, env := s.Tasks[0].RunOptions()
		if opts.As == nil || opts.As.UID != x.want.UID || opts.As.GID != x.want.GID ||
			!slices.Equal(opts.As.Groups, x.want.Groups) || !slices.Equal(env, []string{"A=1"}) {
			t.Errorf("%+v became %+v, with %q", x.as, opts.As, env)
		}
	}
}
