package planecmd

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cmd/internal/cli"
	"dfs/sched/control"
)

// setWorkDir makes the current directory the task's working directory, if the directory is on the drive. With --cached
// the task gets no working directory, because a reusable result must not depend on the files there.
func (x *Commands) setWorkDir(c *cobra.Command, ask *control.TaskAsk) error {
	here, err := os.Getwd()
	if err != nil {
		return nil // the current directory was removed, so the task gets no working directory
	}
	mounts, err := x.Mounts()
	if err != nil {
		return err
	}
	m, inside, ok := cli.Containing(mounts, here)
	if !ok {
		return nil
	}
	if ok, err = isTaskCluster(c, m); !ok {
		return err
	}
	if ask.Mount = m.Point; ask.Cached == nil || !*ask.Cached {
		ask.Dir = inside
	}
	return nil
}

// isTaskCluster reports whether mount m belongs to the cluster that will run the task. A machine may have mounts of
// several clusters. If no peer has been selected for the command yet, isTaskCluster selects the peer that serves m.
func isTaskCluster(c *cobra.Command, m cli.Mount) (bool, error) {
	if said := c.Flags().Lookup("data"); !said.Changed && os.Getenv("DFS_DATA") == "" {
		if err := said.Value.Set(m.Data); err != nil {
			return false, fault.Because("run", fault.Invalid, err)
		}
		said.Changed = true
	}
	data, err := cli.Chosen(c)
	return err == nil && (m.Data == data || sameCluster(m.Data, data)), err
}

// sameCluster reports whether two peers of this machine are members of one cluster.
func sameCluster(a, b string) bool {
	its, _, err := identity.Dir{Path: filepath.Join(a, "identity")}.Cluster()
	other, _, unread := identity.Dir{Path: filepath.Join(b, "identity")}.Cluster()
	return err == nil && unread == nil && its == other
}

// drivePath returns the path of a file relative to the root of the drive. It also stores this machine's mount point in
// ask, so that the task finds the drive at the same path.
func (x *Commands) drivePath(c *cobra.Command, ask *control.TaskAsk, name string) (string, error) {
	abs, err := filepath.Abs(name)
	if err != nil {
		return "", fault.Because("run", fault.Invalid, err)
	}
	mounts, err := x.Mounts()
	if err != nil {
		return "", err
	}
	m, inside, ok := cli.Containing(mounts, cli.Resolved(abs))
	if !ok {
		return "", fault.New("run", fault.Invalid, "%s is not on a drive that is mounted here", name)
	}
	if ok, err = isTaskCluster(c, m); err != nil {
		return "", err
	}
	if !ok {
		return "", fault.New("run", fault.Invalid,
			"%s is on the drive of another cluster than the one that runs the task", name)
	}
	ask.Mount = m.Point
	return inside, nil
}
