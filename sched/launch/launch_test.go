package launch

import (
	"slices"
	"testing"

	"dfs/sched/plane"
	"dfs/sched/worker"
)

func TestSandboxDirectoriesLieBelowDriveMount(t *testing.T) {
	for _, c := range []struct{ submitter, here, want string }{
		{"/mnt/a", "/mnt/b", "/mnt/a"}, {"/mnt/a", `X:\`, "/mnt/a"}, {"", "/mnt/b", "/mnt/b"}, {"", `X:\`, "/dfs"},
	} {
		j := worker.Job{Mount: c.here, Out: "/out"}
		j.Task.Spec = plane.Spec{Mount: c.submitter, Dir: "/work"}
		v := sandboxView(j, nil, plane.RunOptions{})
		if len(v.Binds) != 1 || v.Binds[0].Host != c.here || v.Binds[0].Inside != c.want ||
			string(v.Dir) != c.want+"/work" || !slices.Contains(v.Env, "DFS_OUT="+c.want+"/out") {
			t.Errorf("%+v: %+v", c, v)
		}
	}
}
