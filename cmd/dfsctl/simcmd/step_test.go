package simcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSimStepsForwardAndBack(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trace")
	if err := os.WriteFile(file, []byte("allocate A 10\nallocate B 10\nfree A\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	code, out, stderr := runSim(t, "\nb\nb\n3\n\n9\nq\n", "mem", "--trace", file, "--size", "64", "--step")
	var seen []string
	for line := range strings.Lines(out) {
		if i := strings.Index(line, "--- step "); i >= 0 {
			seen = append(seen, line[i+9:i+10])
		}
	}

	if code != 0 || strings.Join(seen, "") != "1213" || stderr != "" {
		t.Errorf("%d: steps %v %s\n%s", code, seen, stderr, out)
	}
	for _, want := range []string{"this is the first step", "this is the last step", "there are steps 1 to 3",
		"free A"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
}

// A page or a script gets a text for each step, and the picture without a file.
func TestSimWritesStepTextsAndSVGToStdout(t *testing.T) {
	code, out, stderr := runSim(t, "A 0 2\nB 0 1\n", "sched", "--trace", "-", "--step", "--json")
	var doc struct {
		Processes []struct{ ID string }
		Texts     []string `json:"step_texts"`
	}
	if err := json.Unmarshal([]byte(out), &doc); err != nil || code != 0 {
		t.Fatal(code, err, out, stderr)
	}
	if len(doc.Processes) != 2 || len(doc.Texts) < 3 || !strings.HasPrefix(doc.Texts[0], "t = 0: A arrives\n") {
		t.Errorf("%+v", doc)
	}

	if code, out, stderr := runSim(t, "1 2 3", "paging", "--trace", "-", "--svg", "-"); code != 0 ||
		!strings.HasPrefix(out, "<svg ") || !strings.HasSuffix(out, "</svg>\n") {
		t.Errorf("%d %.100s %s", code, out, stderr)
	}
}
