package integration

import (
	"os"
	"slices"
	"testing"

	"dfs/integration/harness"
)

// A writer of 0.5.0 cannot say that it has logged its changes, so the scan of the whole drive recalls its delegations.
func TestWaitDurableRecallsDelegationsOfOlderWriter(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.5.0" })
	c := harness.Start(t, 2, harness.Options{ProgramsDir: harness.Releases[i].Programs(t)})
	server, writer := c.Peer(1), c.Peer(2)
	server.Terminate()
	server.ProgramsDir = ""
	server.Restart()
	c.WaitHealthy()

	must(t, os.Mkdir(writer.Path("new"), 0o755))

	must(t, os.WriteFile(writer.Path("new/letter"), []byte("dear"), 0o644))
	ctlOK(t, server, "wait", "durable", server.Mount)

	writer.Kill()
	if got, err := os.ReadFile(server.Path("new/letter")); err != nil || string(got) != "dear" {
		t.Errorf("%q, %v", got, err)
	}
}
