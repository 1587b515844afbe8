package plane

import (
	"errors"
	"slices"
	"testing"

	"dfs/net/cluster"
	"dfs/net/fault"
)

func submitOpAs(identity *Identity) *Submit {
	return &Submit{Tasks: []Spec{{Env: RunOptions{As: identity}.Variables([]string{"A=1"})}}}
}

func TestRoleLimitsProposableOps(t *testing.T) {
	const ok = fault.Kind(0)
	user, root := &Identity{UID: 7, GID: 7}, &Identity{}
	for _, tc := range []struct {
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
			cluster.User:       tc.want,
			cluster.Reader:     fault.ReadOnly,
			cluster.Reader + 1: fault.ReadOnly,
		} {
			if err := checkPermission(role, tc.op); (want == ok && err != nil) ||
				(want != ok && !errors.Is(err, want)) {
				t.Errorf("%s by %v: %v, want %v", opName(tc.op), role, err, want)
			}
		}
		Squash(tc.op)
		if err := checkPermission(cluster.User, tc.op); err != nil && len(specsOf(tc.op)) > 0 {
			t.Errorf("%s after Squash: %v", opName(tc.op), err)
		}
	}
}

func TestSquashKeepsOtherUsers(t *testing.T) {
	for _, tc := range []struct{ as, want *Identity }{
		{&Identity{UID: 7, GID: 8, Groups: []uint32{9}}, &Identity{UID: 7, GID: 8, Groups: []uint32{9}}},
		{&Identity{UID: 7, Groups: []uint32{0, 9}}, &Identity{UID: 7, GID: nobody, Groups: []uint32{9}}},
		{&Identity{Groups: []uint32{9}}, &Identity{UID: nobody, GID: nobody}},
		{nil, &Identity{UID: nobody, GID: nobody}},
	} {
		s := submitOpAs(tc.as)
		Squash(s)
		opts, env := s.Tasks[0].RunOptions()
		if opts.As == nil || opts.As.UID != tc.want.UID || opts.As.GID != tc.want.GID ||
			!slices.Equal(opts.As.Groups, tc.want.Groups) || !slices.Equal(env, []string{"A=1"}) {
			t.Errorf("%+v became %+v, with %q", tc.as, opts.As, env)
		}
	}
}
