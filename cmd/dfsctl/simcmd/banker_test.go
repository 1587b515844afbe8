package simcmd

import (
	"strings"
	"testing"
)

const textbookBankerTrace = `total 10 5 7
process P0 max 7 5 3 allocated 0 1 0
process P1 max 3 2 2 allocated 2 0 0
process P2 max 9 0 2 allocated 3 0 2
process P3 max 2 2 2 allocated 2 1 1
process P4 max 4 3 3 allocated 0 0 2
`

func TestSimBankerJSONHasOutcomesAndSafeSequence(t *testing.T) {
	doc := runSimJSON(t,
		textbookBankerTrace+"request P1 1 0 2\nrequest P4 3 3 0\nrequest P0 0 2 0\nrequest P0 9 9 9\n"+
			"release P1 9 9 9\nprocess P9 max 99 0 0 allocated 0 0 0\nrelease P2 3 0 2\n", "banker")

	var outcomes []any
	steps := doc["steps"].([]any)
	for _, s := range steps {
		outcomes = append(outcomes, s.(map[string]any)["outcome"])
	}
	expectJSON(t, "outcomes", outcomes, `["granted","waits","denied","error","error","error","granted"]`)
	expectJSON(t, "granted", steps[0],
		`{"op":"request","process":"P1","outcome":"granted","safe_sequence":["P1","P3","P4","P0","P2"]}`)
	expectJSON(t, "denied", steps[2],
		`{"op":"request","process":"P0","outcome":"denied","safe_sequence":[],"reason":"the state would be unsafe"}`)
	expectJSON(t, "safe", doc["safe"], "true")

	doc = runSimJSON(t,
		"total 12\nprocess P0 max 10 allocated 5\nprocess P1 max 4 allocated 2\n"+
			"process P2 max 9 allocated 3\n", "banker")
	expectJSON(t, "safe", doc["safe"], "false")
	expectJSON(t, "sequence", doc["safe_sequence"], "[]")
	expectJSON(t, "steps", doc["steps"], "[]")
}

func TestSimBankerWithoutProcessesIsSafe(t *testing.T) {
	_, out, _ := runSim(t, "total 1\nprocess A max 1 allocated 1\nexit A\n", "banker", "--trace", "-")
	if !strings.HasPrefix(out, "safe: nobody is registered\nexit A") || strings.Contains(out, "unsafe") {
		t.Error(out)
	}
}
