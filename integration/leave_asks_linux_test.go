package integration

import (
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestLeaveNeedsConsentToFewerCopies(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	fx := clusterFixture{c, t}
	keeper := c.Peer(1)
	wantLeave := func(p *harness.Peer, code int, text string, flags ...string) {
		t.Helper()
		out, got := p.Dfsd("leave", flags...)
		if got != code || !strings.Contains(out, text) {
			t.Fatalf("leave %v: exit code %d, want %d and %q:\n%s", flags, got, code, text, out)
		}
		if code == 0 {
			p.MarkRemoved()
		}
	}

	harness.Shell(t, keeper.Mount, "echo tiny >note; mkdir thesis")
	fx.ctl(1, 0, "", "layout", "set", keeper.Path("thesis"), "copies=3,trash=off")
	harness.Shell(t, keeper.Mount, "seq 9999 >thesis/text")
	fx.ctl(1, 0, "", "wait", "durable", keeper.Mount)
	wantLeave(c.Peer(3), 4, "only 2 of the 3 copies")

	harness.Shell(t, keeper.Mount, "rm -r thesis")
	waitUntil(t, "the third copy is gone", func() bool {
		info, err := c.Peer(3).Admin.PeerInfo(t.Context(), c.Peer(3).Name())
		return err == nil && info.HeldExtents == 0
	})
	wantLeave(c.Peer(3), 0, "has left")

	c.WaitHealthy()
	wantLeave(c.Peer(2), 4, "only 1 of the 2 copies")
	wantLeave(c.Peer(2), 0, "warning: the other machines can keep only 1 of the 2 copies", "--yes")
	fx.wantContent(keeper.Path("note"), []byte("tiny\n"))
}

func TestLeaveDoesNotCountOnAbsentPeer(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	leaver := c.Peer(2)
	harness.Shell(t, leaver.Mount, "seq 9999 >text; sync text")

	c.Peer(3).Kill()
	waitUntil(t, "the killed peer does not count", func() bool {
		info, err := leaver.Admin.PeerInfo(t.Context(), leaver.Name())
		return err == nil && info.CopiesWithout == 1
	})

	const want = "only 1 of the 2 copies"
	if out, code := leaver.Dfsd("leave"); code != 4 || !strings.Contains(out, want) {
		t.Fatalf("leave: exit code %d, want 4 and %q:\n%s", code, want, out)
	}
}
