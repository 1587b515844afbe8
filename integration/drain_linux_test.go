package integration

import (
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestDrainKeepsTheSecondCopy(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{}), t}
	p, drained := fx.Peer(1), fx.Peer(2)
	fx.save(p.Path("film"), seededBytes(1, mib))
	fx.ctl(1, 0, "", "wait", "durable", p.Mount)

	fx.ctl(1, 4, "too few", "peer", "drain", drained.Name(), "--wait")
	fx.ctl(1, 0, "dfsctl peer undrain "+drained.Name(), "peer", "drain", drained.Name())
	fx.ctl(1, 6, drained.Name()+" is being drained", "status")
	if out, _ := p.Dfsd("doctor"); !strings.Contains(out, "peer undrain") {
		t.Error(out)
	}

	fx.save(p.Path("new"), seededBytes(2, mib))

	fx.AddWithFlags()
	fx.ctl(1, 0, "is empty", "peer", "drain", drained.Name(), "--wait")
	harness.CheckCopies(t, p, "film", 2)
	harness.CheckCopies(t, p, "new", 2)
}
