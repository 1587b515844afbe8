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

// standbyPeer is a peer with three snapshots. It counts the requests that would end its standby.
type standbyPeer struct {
	*admintest.Fake
	admin.BackupHandler // nil: the verb backup needs it, but only calls SnapshotStatus

	wakeUps atomic.Int64
}

func (*standbyPeer) SnapshotStatus() admin.SnapshotStatus { return admin.SnapshotStatus{Count: 3} }

func (s *standbyPeer) Attend(context.Context) (end func()) {
	s.wakeUps.Add(1)
	return func() {}
}

func TestOnlyNewSnapshotsEndStandby(t *testing.T) {
	data := t.TempDir()
	client := admin.NewClient(data)
	peer := &standbyPeer{Fake: admintest.New(data, "/mnt/dfs")}
	server, err := admin.NewServer(admin.Options{Data: data})
	lock := filepath.Join(stateDirOf(client), "0123456789abcdef"+lockSuffix)
	if err = errors.Join(err, os.Mkdir(stateDirOf(client), 0o700), os.WriteFile(lock, nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	runErr := make(chan error)
	go func() { runErr <- server.Run(t.Context(), peer) }()
	t.Cleanup(func() { <-runErr })

	if result := UnhideVersions(t.Context(), client, 3); result != 3 || peer.wakeUps.Load() > 0 {
		t.Errorf("without a new snapshot: result %d, woken %d times", result, peer.wakeUps.Load())
	}
	UnhideVersions(t.Context(), client, 2)
	if peer.wakeUps.Load() == 0 {
		t.Error("a new snapshot is ignored")
	}
}
