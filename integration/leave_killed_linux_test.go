package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestLeaveIsRepeatedAfterAKill(t *testing.T) {
	harness.Parallel(t)
	t.Run("removed after its restart", func(t *testing.T) { checkLeaveAfterKill(t, 1, false) })
	t.Run("removed while it is down", func(t *testing.T) { checkLeaveAfterKill(t, 2, true) })
}

func checkLeaveAfterKill(t *testing.T, leaverNumber int, removed bool) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	keeper, leaver := c.Peer(3-leaverNumber), c.Peer(leaverNumber)

	firstLeave := make(chan error, 1)
	go func() { firstLeave <- leaver.Admin.Leave(t.Context()) }()
	eventually(t, "the request", func() error {
		_, err := os.Stat(filepath.Join(leaver.Data, "leaving"))
		return err
	})
	waitUntil(t, "the other peer leads", func() bool { st := keeper.Status(); return st.Cluster.Leader == st.Self.ID })

	leaver.Kill()
	leaver.MarkRemoved()
	<-firstLeave
	waitUntil(t, "the removal", func() bool { return !removed || len(keeper.Status().Peers) == 1 })

	leaver.Up()
	waitUntil(t, "it learns of its removal, and begins to end", func() bool {
		_, err := os.Stat(filepath.Join(leaver.Data, "left"))
		return removed || err == nil || !leaver.IsRunning()
	})

	eventually(t, "leave to say that the peer has left", func() error {
		out, code := leaver.Dfsd("leave", "--yes")
		if strings.Contains(out, "closed") {
			t.Errorf("leave (%d): %s", code, out)
		}
		if code != 0 || !strings.Contains(out, "has left") {
			return errors.New(out)
		}
		return nil
	})
	leaver.WaitExitCode()
	if leftoverMounts := harness.Mounts(leaver.Mount); len(leftoverMounts) > 0 {
		t.Errorf("still mounted: %v", leftoverMounts)
	}
}
