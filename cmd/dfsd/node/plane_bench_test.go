package node

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// Operations a second of the control plane on three peers of one machine, each client on the next peer's socket.
func BenchmarkPlane(b *testing.B) {
	dir := b.TempDir()
	first := startPeer(b, filepath.Join(dir, "a"))
	peers := []*testPeer{first}
	for _, name := range []string{"b", "c"} {
		peers = append(peers, startPeer(b, filepath.Join(dir, name), first.withNewToken()))
	}
	first.waitUntil("three vote", func() bool { return first.voterCount() == 3 })

	var daemons []link.Daemon
	var sessions []uint64
	for _, peer := range peers {
		daemons = append(daemons, peer.connectPlane())
		sessions = append(sessions, peer.proposePlaneOp(&plane.Open{TTL: int64(time.Hour)}).ID)
	}
	first.proposePlaneOp(&plane.CreateSemaphore{Name: "s", Permits: 1000})

	run := func(name string, clients int, op func(client, i int) error) {
		b.Run(fmt.Sprintf("%s/clients=%d", name, clients), func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(max(clients/2, 1)) // of two processors
			var next atomic.Int64
			b.RunParallel(func(pb *testing.PB) {
				client := int(next.Add(1))
				for i := 0; pb.Next(); i++ {
					if err := op(client, i); err != nil {
						b.Error(err)
					}
				}
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "ops/s")
		})
	}

	for _, clients := range []int{2, 64} {
		run("set", clients, func(client, i int) error {
			_, err := daemons[client%3].Propose(b.Context(), setKeyOp(fmt.Sprint("k", client, i%100), "value"))
			return err
		})
		run("get", clients, func(client, i int) error {
			_, _, err := daemons[client%3].Ask(b.Context(), plane.Ask{What: plane.AskList, Name: "k", Limit: 1}, true)
			return err
		})
		run("semaphore", clients, func(client, i int) error { // a wait and a signal
			ask := uint64(client)<<32 | uint64(i)
			r, err := daemons[client%3].Propose(b.Context(),
				&plane.Wait{Name: "s", Session: sessions[client%3], Ask: ask, Permits: 1})
			if err != nil {
				return err
			}
			_, err = daemons[client%3].Propose(b.Context(), &plane.Signal{Name: "s", Token: r.ID})
			return err
		})
	}
}
