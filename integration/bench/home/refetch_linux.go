package main

import (
	"slices"
	"time"

	"dfs/fs/coherence"
)

// cachedMiB is the size of the files in refetchRows. A mount treats a mapped file of that size as a model in use.
const cachedMiB = 128

// refetchRows count the data that a client fetches again, although it has read it before and nobody has changed it.
var refetchRows = []benchmark{
	{"refetch-idle", "cached data after an idle period", nil, refetchesAfterIdling},
	{"refetch-crash", "cached data after the leader's crash", nil, refetchesAfterCrash},
}

// reportRefetch reads a file before and after an event, and reports what the client receives for the second read.
func (d mountedDrive) reportRefetch(name string, s fileSet, read func() error, event func()) {
	d.t.check(read())
	event()
	f := measureTransfer(d.machines[onClient].host, s.bytes(), func() { d.t.check(read()) })
	d.t.headline("% of "+name+" fetched again", 100*f.received)
}

func refetchesAfterIdling(t *trial) {
	rest := t.shortenWait("DFS_REST_AFTER", coherence.IdleAfter, 8*time.Second)
	pause := func() { time.Sleep(2 * rest) }
	d := t.startTraining(0)
	client := d.machines[onClient]
	closed, model := fileSet{"closed", 1, cachedMiB << 20}, fileSet{"model", 1, cachedMiB << 20}
	d.storeOnServer(closed, model)

	d.reportRefetch("a closed file", closed, func() error { return closed.read(client.mount) }, pause)
	t.withMapping(client, model, func(m mappedModel) {
		d.reportRefetch("a mapped file", model, func() error { return m.load(false) }, pause)
	})
}

func refetchesAfterCrash(t *trial) {
	d := t.startTraining(0)
	client := d.machines[onClient].peer
	s := fileSet{"closed", 1, cachedMiB << 20}
	d.storeOnServer(s)
	t.await("three voters", func() bool { return client.Status().Cluster.Voters == 3 })

	d.reportRefetch("a closed file", s, func() error { return s.read(client.Mount) }, func() {
		old := client.Status().Cluster.Leader
		leader := slices.IndexFunc(d.machines, func(m *machine) bool { return m.peer.Status().Self.ID == old })
		if leader < 0 || leader == onClient {
			t.Fatalf("the leader %q is no server", old)
		}

		d.machines[leader].peer.Kill()
		t.await("a new leader", func() bool {
			now := client.Status().Cluster.Leader
			return now != "" && now != old
		})
		time.Sleep(settleTime)
	})
}
