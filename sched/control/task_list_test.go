package control

import (
	"slices"
	"testing"

	"dfs/sched/plane"
)

func TestListGroupsBatchesAndCountsOwners(t *testing.T) {
	peer := newTestPeer(t)
	s := New(peer, nil)
	ann := plane.MemberOwner(1000)
	batch := plane.RunOptions{Batch: plane.BatchName{Random: 7, Size: 9}}.Variables(nil)
	submit := func(owner string, n int, env []string) string {
		spec := plane.Spec{Name: "x", Runtime: "auto", Home: "host-a", Command: []string{"true"}, Env: env}
		return taskID(mustPropose(t, peer, &plane.Submit{Owner: owner, Tasks: slices.Repeat([]plane.Spec{spec}, n)}).ID)
	}
	named := submit("root", 1, batch)
	unnamed := submit("root", 2, nil)
	copied := submit(ann, 1, batch)
	submit("root", 1, batch)

	for caller, want := range map[string][]string{"": {named, unnamed, unnamed, copied, named}, ann: {copied}} {
		list := must[Tasks](t)(s.tasks.list(asMember(t.Context(), caller), TaskPage{}))
		var got []string
		for _, task := range list.Tasks {
			got = append(got, task.Batch)
		}
		wantOwners := []OwnerTasks{{Owner: "1000", Pending: 1}, {Owner: "root", Pending: 4}}
		if !slices.Equal(got, want) || !slices.Equal(list.Owners, wantOwners) {
			t.Errorf("%q sees the batches %q, want %q, and the owners %v", caller, got, want, list.Owners)
		}
	}
}
