package integration

import (
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestDrainKeepsTheSecondCopy(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 2, harness.Options{}), t}
	p, old := b.Peer(1), b.Peer(2)
	b.save(p.Path("film"), content(1, mib))
	b.ctl(1, 0, "", "wait", "durable", p.Mount)
	b.ctl(1, 4, "too few", "peer", "drain", old.Name(), "--wait")
	b.ctl(1, 0, "dfsctl peer undrain "+old.Name(), "peer", "drain", old.Name())
	b.ctl(1, 6, old.Name()+" is being drained", "status")
	if out, _ := p.Dfsd("doctor"); !strings.Contains(out, "peer undrain") {
		t.Error(out)
	}
	b.save(p.Path("new"), content(2, mib))

	b.AddWithFlags()
	b.ctl(1, 0, "is empty", "peer", "drain", old.Name(), "--wait")
	harness.CheckCopies(t, p, "film", 2)
	harness.CheckCopies(t, p, "new", 2)
}
