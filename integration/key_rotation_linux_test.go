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
	first, away := c.Peer(1), c.Peer(3)

	ctx, cancel := context.WithCancel(t.Context())
	var rotating sync.WaitGroup
	stop := func() { cancel(); rotating.Wait() }
	defer stop()
	for _, p := range otherPeers(c, away) {
		rotating.Go(func() {
			for ctx.Err() == nil {
				p.Ctl("cluster", "encrypt", "--rotate") // fails while p is dead
			}
		})
	}

	files := uint64(0)
	write := func() {
		from := first.Status().Cluster.DataKey
		waitUntil(t, "the keys are rotated", func() bool { return first.Status().Cluster.DataKey > from })
		f, err := os.Create(first.Path(fmt.Sprint(files)))
		must(t, err)
		_, err = f.Write(seededBytes(files, 20_000))
		must(t, err)
		must(t, f.Sync())
		must(t, f.Close())
		files++
	}

	read := func(p *harness.Peer) {
		t.Helper()
		for i := range files {
			if got, err := os.ReadFile(p.Path(fmt.Sprint(i))); err != nil || !bytes.Equal(got, seededBytes(i, 20_000)) {
				t.Fatalf("file %d on %s: %d bytes, %v", i, p.Name(), len(got), err)
			}
		}
	}

	write()
	away.Kill()
	for i := range harness.SizeByTier(2, 4) {
		write()
		p := c.Peer(1 + i%2)
		p.Kill()
		p.Restart()
	}
	away.Restart()
	read(away)

	joined := c.Add()
	write()
	read(joined)

	c.KillAll()
	c.RestartAll()
	write()
	stop()
	c.WaitHealthy()
	for _, p := range otherPeers(c, joined) {
		read(p)
	}

	before := first.Status().Cluster.DataKey
	lost := otherPeers(c, joined)
	waitUntil(t, "the survivor has all keys", func() bool { return joined.Status().Cluster.DataKey >= before })
	for _, p := range lost {
		p.Kill()
		p.MarkRemoved()
	}

	recoverAlone(t, joined)
	for _, p := range lost {
		removeDeadPeer(t, joined, p.Name())
	}
	waitUntil(t, "the removals rotate the keys", func() bool { return joined.Status().Cluster.DataKey > before })

	joined.Kill()
	joined.Restart()
	read(joined)
	t.Logf("%d data keys", joined.Status().Cluster.DataKey)
}
