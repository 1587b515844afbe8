package drive

import (
	"context"
	"testing"
	"time"

	"dfs/fs/delegate"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
)

// The stop makes no progress, as when its flushes wait for the network.
func TestTimerSealsJournalOfStuckStop(t *testing.T) {
	const untilUnmount, untilKill = 2 * time.Second, 5 * time.Second
	clocktest.Run(t, func(t *testing.T) {
		j, _, err := journal.Open(t.TempDir(), 1, journal.Options{})
		if err != nil {
			t.Fatal(err)
		}
		mount := &Mount{
			Journal:     j,
			FS:          fstest.NewDrive(t, vfs.Options{Journal: j}).FS,
			Delegations: delegate.New(nil, nil, delegate.Options{}),
		}
		mount.Early = &StartupWriteGate{}
		ctx, stop := context.WithCancel(t.Context())
		defer mount.SealInTime(ctx)()

		time.Sleep(time.Minute)
		stop()
		time.Sleep(untilUnmount)
		if j.Sealed() || mount.stop.refusesChanges.Load() {
			t.Fatal("the journal is sealed while programs may still write")
		}

		time.Sleep(untilKill - untilUnmount - time.Second)
		if !j.Sealed() {
			t.Fatal("the journal is not sealed a second before the daemon may be killed")
		}
		if mount.leavingErr() == nil {
			t.Error("programs may go on changing files")
		}
	})
}
