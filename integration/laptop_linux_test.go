package integration

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

func wantSeededFile(t *testing.T, path string, seed uint64) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, seededBytes(seed, 100_000)) {
		t.Errorf("%s: %d bytes, %v", path, len(got), err)
	}
}

// Two laptops behind routers store nothing. The server's network gets new addresses while one of them runs and the
// other is stopped.
func TestLaptopsRejoinAfterNetworkIsRenumbered(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{
		Net:          true,
		Args:         []string{"--listen", ":9001", "--plane", "off"},
		DialBarriers: map[int]harness.DialBarrier{2: harness.NAT, 3: harness.NAT},
	})
	server := c.Peer(1)
	running := c.AddWithFlags("--no-store")
	stopped := c.AddWithFlags("--no-store")
	must(t, os.WriteFile(running.Path("before"), seededBytes(1, 100_000), 0o644))
	if out, code := running.Ctl("wait", "durable", running.Path("before"), "--timeout", "2m"); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	ids := []string{running.Status().Self.ID, stopped.Status().Self.ID}

	stopped.Terminate()
	c.Renumber(1)

	waitUntil(t, "the laptop names the remedy", func() bool { return running.Status().Self.Advice != "" })
	if out, _ := running.Dfsd("doctor"); !strings.Contains(out, "dfsd join TOKEN") {
		t.Errorf("doctor does not name it: %s", out)
	}

	waitUntil(t, "the server misses both", func() bool {
		isPresent := func(p admin.PeerStatus) bool { return !p.NoStore || p.State == "alive" }
		return len(slices.DeleteFunc(server.Status().Peers, isPresent)) == 2
	})
	must(t, os.WriteFile(server.Path("alone"), seededBytes(2, 100_000), 0o644))
	if out, code := server.Ctl("status"); code != 0 || strings.Count(out, " no-store ") != 2 {
		t.Errorf("without the laptops: exit code %d: %s", code, out)
	}

	token := server.Token() // for one machine, but members do not use it up
	if out, code := running.Dfsd("join", token); code != 0 || !strings.Contains(out, "found peer-1 at 10.9.1.1:9001") {
		t.Fatalf("exit code %d: %s", code, out)
	}
	stopped.JoinAgain(token)

	for i, p := range []*harness.Peer{running, stopped} {
		p.WaitReady()
		wantSeededFile(t, p.Path("before"), 1)
		wantSeededFile(t, p.Path("alone"), 2)
		if st := p.Status(); st.Self.ID != ids[i] || len(st.Peers) != 3 || st.Cluster.Voters != 1 {
			t.Errorf("%s has another place in the cluster: %+v", p.Name(), st)
		}
	}
	if harness.Soak() { // the addresses are stored
		stopped.Terminate()
		stopped.Restart()
	}
}
