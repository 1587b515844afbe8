package clocktest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestEndlessWaitPanicsWithTestName(t *testing.T) {
	if place := os.Getenv("DFS_WAIT_IN"); place != "" {
		Run(t, func(t *testing.T) {
			t.Cleanup(pollForever)
			if place == "test" {
				pollForever()
			}
		})
	}

	for _, place := range []string{"test", "cleanup"} {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
		child.Env = append(os.Environ(), "DFS_WAIT_IN="+place)
		out, err := child.CombinedOutput()
		if !strings.Contains(string(out), t.Name()+" still waits") || !strings.Contains(string(out), "pollForever") {
			t.Errorf("in the %s: %v\n%s", place, err, out)
		}
	}
}

func pollForever() {
	for {
		time.Sleep(time.Minute)
	}
}
