package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestBoundedBufferExampleWorksOnTwoPeers(t *testing.T) {
	testenv.NeedAll(t, "starts a cluster")
	c := harness.Start(t, 2, harness.Options{})

	page := loadPage(t, "docs/objects.md")
	first := slices.IndexFunc(page.blocks, func(b block) bool { return b.file == "producer.sh" })
	producer, consumer, create := page.blocks[first], page.blocks[first+1], page.blocks[first+2]
	runStep(t, c, t.TempDir(), page.name, create.steps()[0])

	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	runScript := func(p *harness.Peer, script block, want string) {
		cmd := exec.CommandContext(ctx, "sh", "-ec", strings.ReplaceAll(script.text, "~/dfs", p.Mount))
		cmd.Env = append(os.Environ(), "DFS_DATA="+p.Data,
			"PATH="+filepath.Dir(harness.Program("dfsctl"))+":"+os.Getenv("PATH"))
		cmd.WaitDelay = time.Second
		if out, err := cmd.CombinedOutput(); err != nil || harness.StripWaitNotices(string(out)) != want {
			t.Errorf("%s: %v: %q, want %q", script.file, err, out, want)
		}
	}

	var wg sync.WaitGroup
	wg.Go(func() { runScript(c.Peer(1), producer, "") })
	wg.Go(func() { runScript(c.Peer(2), consumer, "item 1\nitem 2\nitem 3\nitem 4\nitem 5\n") })
	wg.Wait()
}
