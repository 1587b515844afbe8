package launch

import (
	"slices"
	"testing"

	"dfs/sched/plane"
	"dfs/sched/worker"
)

func TestSandboxDirectoriesLieBelowDriveMount(t *testing.T) {
	for _, tc := range []struct{ submitter, here, want string }{
		{"/mnt/a", "/mnt/b", "/mnt/a"}, {"/mnt/a", `X:\`, "/mnt/a"}, {"", "/mnt/b", "/mnt/b"}, {"", `X:\`, "/dfs"},
	} {
		j := worker.Job{Mount: tc.here, Out: "/out"}
		j.Task.Spec = plane.Spec{Mount: tc.submitter, Dir: "/work"}
		v := sandboxView(j, nil, plane.RunOptions{})
		if len(v.Binds) != 1 || v.Binds[0].Host != tc.here || v.Binds[0].Inside != tc.want ||
			string(v.Dir) != tc.want+"/work" || !slices.Contains(v.Env, "DFS_OUT="+tc.want+"/out") {
			t.Errorf("%+v: %+v", tc, v)
		}
	}
}

func TestOnlyTasksWithOtherResultsMayLoseFiles(t *testing.T) {
	for _, task := range []plane.Task{
		{Spec: plane.Spec{Out: "/out"}},
		{Spec: plane.Spec{Function: "main"}},
		{Spec: plane.Spec{TrustCache: true}},
		{Spec: plane.Spec{Columns: 80, Rows: 24}},
		{Owner: "protocol"},
	} {
		if !mayLoseFiles(&task) {
			t.Errorf("%+v fails for lost files", task)
		}
	}
	if task := (plane.Task{Owner: "ann", Spec: plane.Spec{Dir: "/work", Fed: true}}); mayLoseFiles(&task) {
		t.Errorf("%+v may lose files", task)
	}
}
