package testenv

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// ownProcessVar is set in a process that RanInOwnProcess has started.
const ownProcessVar = "DFS_OWN_PROCESS"

// RanInOwnProcess runs the test in a new process, where no other test disturbs the heap, the goroutines or the limits.
// It returns false in that process, and true in the first one. A test begins with:
//
//	if testenv.RanInOwnProcess(t) {
//		return
//	}
//
// The test fails if the new process fails, and is skipped if the test or one of its subtests is skipped there. NeedAll
// must come earlier, because the new process selects the test with -run.
func RanInOwnProcess(t *testing.T) bool {
	t.Helper()
	if os.Getenv(ownProcessVar) != "" {
		go exitWithParent()
		return false
	}

	out, err := runAgain(t)
	t.Logf("in a process of its own:\n%s", out)
	switch {
	case err != nil:
		t.Fatal(err)
	case bytes.Contains(out, []byte("--- SKIP: ")):
		t.SkipNow() // the reason is the last message of the log
	case !bytes.Contains(out, []byte("--- PASS: "+t.Name()+" (")):
		t.Fatal("the process ended without a result of the test")
	}
	return true
}

// exitWithParent ends this process when its standard input ends. The parent holds the other end of that pipe.
func exitWithParent() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(1)
}

// runAgain runs this program for one test, and returns its output.
func runAgain(t *testing.T) ([]byte, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}

	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	args := []string{program, "-test.v", "-test.run=" + pattern, fmt.Sprint("-test.short=", testing.Short())}
	if deadline, ok := t.Deadline(); ok { // the child times out first, so that the log has its stacks
		args = append(args, fmt.Sprint("-test.timeout=", time.Until(deadline)/10*9))
	}

	// A pipe would stay open in processes that the test leaves behind.
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()

	stdin, held, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	defer held.Close()

	child, err := os.StartProcess(program, args, &os.ProcAttr{
		Env:   append(os.Environ(), ownProcessVar+"=1"),
		Files: []*os.File{stdin, log, log},
	})
	if err != nil {
		return nil, err
	}
	state, err := child.Wait()
	if err != nil {
		return nil, err
	}

	out, err := os.ReadFile(log.Name())
	if !state.Success() {
		err = fmt.Errorf("the process of the test failed: %v", state)
	}
	return out, err
}
