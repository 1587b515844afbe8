package integration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// POST /lab answers with a picture and the texts of the steps, as in release 0.2.0. The page does not use them.
func TestLabEndpointReturnsPictureAndSteps(t *testing.T) {
	harness.Parallel(t)
	lab := exec.CommandContext(t.Context(), harness.Program("dfsctl"), "lab", "--listen", "127.0.0.1:0")
	out, err := lab.StdoutPipe()
	must(t, err)
	must(t, lab.Start())

	t.Cleanup(func() { _ = lab.Wait() })
	link, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)

	for _, kind := range []string{"sched", "mem", "paging", "banker", "deadlock", "ipc"} {
		response, err := http.Post(strings.TrimRight(link, "/\n")+"/lab", "application/json",
			strings.NewReader(fmt.Sprintf(`{"kind": %q, "seed": 3}`, kind)))
		must(t, err)
		defer response.Body.Close()
		var doc struct {
			Err, Picture string
			Result       map[string]any
		}
		must(t, json.NewDecoder(response.Body).Decode(&doc))
		if !strings.Contains(doc.Picture, "<svg") || doc.Result["step_texts"] == nil || doc.Result["lab"] == nil {
			t.Errorf("%s: %+v", kind, doc)
		}
	}
}
