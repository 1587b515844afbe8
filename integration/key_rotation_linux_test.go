package integration

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"testing"

	"dfs/integration/harness"
)

// Keys are rotated without a pause while peers are killed, stay away and join. Then the majority is lost, and the peer
// that joined last recovers alone. Files of all generations stay readable.
func TestKeysAreRotatedWhilePeersDie(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Copies: 4, Args: []string{"--cut-off-after", "5s"}})
	first, absent := c.Peer(1), c.Peer(3)

	ctx, cancel := context.WithCancel(t.Context())
	var rotating sync.WaitGroup
	stopRotating := func() { cancel(); rotating.Wait() }
	defer stopRotating()
	for _, p := range otherPeers(c, absent) {
		rotating.Go(func() {
			for ctx.Err() == nil {
				p.Ctl("cluster", "encrypt", "--rotate") // fails while p is dead
			}
		})
	}

	fileCount := uint64(0)
	writeAfterRotation := func() {
		oldKey := first.Status().Cluster.DataKey
		waitUntil(t, "the keys are rotated", func() bool { return first.Status().Cluster.DataKey > oldKey })
		f, err := os.Create(first.Path(fmt.Sprint(fileCount)))
		must(t, err)
		_, err = f.Write(seededBytes(fileCount, 20_000))
		must(t, err)
		must(t, f.Sync())
		must(t, f.Close())
		fileCount++
	}

	verifyFiles := func(p *harness.Peer) {
		t.Helper()
		for i := range fileCount {
			if got, err := os.ReadFile(p.Path(fmt.Sprint(i))); err != nil || !bytes.Equal(got, seededBytes(i, 20_000)) {
				t.Fatalf("file %d on %s: %d bytes, %v", i, p.Name(), len(got), err)
			}
		}
	}

	writeAfterRotation()
	absent.Kill()
	for i := range harness.SizeByTier(2, 4) {
		writeAfterRotation()
		p := c.Peer(1 + i%2)
		p.Kill()
		p.Restart()
	}
	absent.Restart()
	verifyFiles(absent)

	joined := c.Add()
	writeAfterRotation()
	verifyFiles(joined)

	c.KillAll()
	c.RestartAll()
	writeAfterRotation()
	stopRotating()
	c.WaitHealthy()
	for _, p := range otherPeers(c, joined) {
		verifyFiles(p)
	}

	keyBefore := first.Status().Cluster.DataKey
	lost := otherPeers(c, joined)
	waitUntil(t, "the survivor has all keys", func() bool { return joined.Status().Cluster.DataKey >= keyBefore })
	for _, p := range lost {
		p.Kill()
		p.MarkRemoved()
	}

	recoverAlone(t, joined)
	for _, p := range lost {
		removeDeadPeer(t, joined, p.Name())
	}
	waitUntil(t, "the removals rotate the keys", func() bool { return joined.Status().Cluster.DataKey > keyBefore })

	joined.Kill()
	joined.Restart()
	verifyFiles(joined)
	t.Logf("%d data keys", joined.Status().Cluster.DataKey)
}
