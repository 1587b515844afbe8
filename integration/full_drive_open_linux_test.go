package integration

import (
	"errors"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

func TestDeletedOpenFileCountsAsUsedAndIsNamed(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "60M"}}), t}
	p, q := fx.Peer(1), fx.Peer(2)
	isNearlyFull := func(peer *harness.Peer) bool {
		var st unix.Statfs_t
		fx.must(unix.Statfs(peer.Mount, &st))
		return st.Bavail < st.Blocks/5
	}
	isNamed := func() bool {
		files := p.Status().OpenDeleted.Files
		return len(files) == 1 && files[0].Path == "/job.log" &&
			slices.Equal(files[0].Peers, []string{q.Status().Self.Name})
	}

	log, err := os.Create(q.Path("job.log"))
	fx.must(err)
	defer log.Close()
	fx.must(os.Remove(p.Path("job.log")))
	for seed := uint64(0); err == nil; seed++ {
		if _, err = log.Write(seededBytes(seed, mib)); err == nil {
			err = log.Sync()
		}
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("the log ends with %v, want ENOSPC", err)
	}

	waitUntil(t, "df shows the log", func() bool { return isNearlyFull(p) && isNearlyFull(q) })
	waitUntil(t, "the status names the log", isNamed)
	if used := p.Status().Space.UsedBytes; used < 30*mib {
		t.Errorf("the status counts %d bytes as used", used)
	}
	waitUntil(t, "an alert is raised", func() bool {
		var events admin.Events
		for _, peer := range []*harness.Peer{p, q} {
			peer.CtlJSON(&events, "events")
			if slices.ContainsFunc(events.Events, func(e admin.Event) bool { return e.Kind == "drive nearly full" }) {
				return true
			}
		}
		return false
	})

	fx.ctl(1, 0, "", "trash", "empty", p.Mount, "--yes")
	if !isNamed() || !isNearlyFull(p) {
		t.Errorf("after trash empty, the status has %+v, and df shows the log: %v", p.Status().OpenDeleted,
			isNearlyFull(p))
	}

	_ = log.Close() // it may repeat ENOSPC
	waitUntil(t, "the space is free", func() bool { return p.Status().OpenDeleted.Count == 0 && !isNearlyFull(p) })
}
