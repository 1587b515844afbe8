package manual

import (
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

func TestSweepExampleIsFinishedByARetry(t *testing.T) {
	testenv.NeedAll(t, "starts a cluster")
	harness.NeedProgram(t, "python3", "python3")
	c := harness.Start(t, 2, harness.Options{})

	page := loadPage(t, "docs/tasks.md")
	page.blocks = page.blocks[:4] // the script, the grid, the retry and the merge
	if page.blocks[0].file != "model.py" {
		t.Fatal("the page does not begin with the sweep")
	}

	runPage(t, c, page)
}
