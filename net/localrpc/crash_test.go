package localrpc

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// A panic in a request ends the process, and shows where it happened. A handler may still abort its answer.
func TestPanicInARequestEndsTheProcess(t *testing.T) {
	const childEnv = "DFS_TEST_PANIC"
	if os.Getenv(childEnv) != "" {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/abort" {
				panic(http.ErrAbortHandler)
			}
			panic("a bug")
		}))
		LimitServer(s.Config)
		s.Start()
		for _, path := range []string{"/abort", "/bug"} {
			if _, err := http.Get(s.URL + path); err == nil {
				t.Errorf("%s was answered", path)
			}
		}
		return
	}

	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childEnv+"=1")
	out, err := cmd.CombinedOutput()
	if text := string(out); err == nil || !strings.Contains(text, `panic: a bug, in a request for "/bug"`) ||
		!strings.Contains(text, "crash_test.go") {
		t.Errorf("the process ended with %v:\n%s", err, out)
	}
}
