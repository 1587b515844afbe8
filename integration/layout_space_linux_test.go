package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestLayoutSetNeedsYesIfReplicasDoNotFit(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 3, harness.Options{NoTrash: true, Args: []string{"--capacity", "60M"}}).Peer(1)
	harness.Shell(t, p.Mount, "mkdir large small")
	ctlOK(t, p, "layout", "set", p.Path("large"), "copies=1")
	harness.Shell(t, p.Mount, "head -c 70M /dev/urandom >large/f; head -c 100K /dev/urandom >small/f; sync large/f")

	eventually(t, "the reports of all peers", func() error {
		if out := ctlOK(t, p, "layout", "plan", p.Path("large"), "copies=3"); !strings.Contains(out, "does not fit") {
			return fmt.Errorf("the plan has no warning:\n%s", out)
		}
		return nil
	})
	out, code := p.Ctl("layout", "set", p.Path("large"), "copies=3")
	t.Log(out)
	if code == 0 || !strings.Contains(out, "--yes") {
		t.Errorf("exit code %d, want a refusal that names --yes", code)
	}
	if out := ctlOK(t, p, "layout", "get", p.Path("large")); !strings.HasPrefix(out, "copies=1,") {
		t.Errorf("after the refusal: %s", out)
	}

	ctlOK(t, p, "layout", "set", p.Path("small"), "copies=3")
	ctlOK(t, p, "layout", "set", p.Path("large"), "copies=3", "--yes")
}
