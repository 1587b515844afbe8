package backup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
)

// standbyPeer is a peer with three snapshots. It counts the questions that would end its standby.
type standbyPeer struct {
	admin.ManagedPeer
	wakeUps atomic.Int64
}

func (*standbyPeer) SnapshotStatus() admin.SnapshotStatus { return admin.SnapshotStatus{Count: 3} }

func (s *standbyPeer) Attend(context.Context) (end func()) {
	s.wakeUps.Add(1)
	return func() {}
}

func TestOnlyNewSnapshotsEndStandby(t *testing.T) {
	data := t.TempDir()
	c := admin.NewClient(data)
	peer := &standbyPeer{ManagedPeer: admintest.New(data, "/mnt/dfs")}
	server, err := admin.NewServer(admin.Options{Data: data})
	lock := filepath.Join(stateDirOf(c), "0123456789abcdef"+lockSuffix)
	if err = errors.Join(err, os.Mkdir(stateDirOf(c), 0o700), os.WriteFile(lock, nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	ended := make(chan error)
	go func() { ended <- server.Run(t.Context(), peer) }()
	t.Cleanup(func() { <-ended })

	if done := UnhideVersions(t.Context(), c, 3); done != 3 || peer.wakeUps.Load() > 0 {
		t.Errorf("without a new snapshot: result %d, woken %d times", done, peer.wakeUps.Load())
	}
	UnhideVersions(t.Context(), c, 2)
	if peer.wakeUps.Load() == 0 {
		t.Error("a new snapshot is ignored")
	}
}
