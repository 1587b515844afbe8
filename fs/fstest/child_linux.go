package fstest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// A child process runs the cases, so that the test itself can serve the file system. A process that maps files of its
// own mount, or starts a program from there, waits for itself. The child is another process of the same test program.
// It reads the numbers of cases from its standard input and writes the results to its standard output.

const childVar = "FSTEST_CHILD"

// RunIfChild runs cases if this process was started for that, and then does not return. TestMain of a package that uses
// RunDir or RunRandom must call it first.
func RunIfChild() {
	root := os.Getenv(childVar)
	random := os.Getenv(randomVar)
	var err error
	switch {
	case root != "":
		err = serveCases(root, os.Stdin, os.Stdout)
	case random != "":
		err = randomChild(random)
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// caseResult is the child's result of a case.
type caseResult struct{ Failed string }

func serveCases(root string, in io.Reader, out io.Writer) error {
	runtime.LockOSThread()
	debug.SetPanicOnFault(true)
	os.Unsetenv(childVar)

	scripts, err := Scripts()
	if err != nil {
		return err
	}

	requests := json.NewDecoder(in)
	results := json.NewEncoder(out)
	for {
		var i int
		if err := requests.Decode(&i); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		var result caseResult
		if err := runScriptIn(filepath.Join(root, fmt.Sprint("case", i)), scripts[i]); err != nil {
			result.Failed = err.Error()
		}
		if err := results.Encode(result); err != nil {
			return err
		}
	}
}

// runScriptIn runs s in a new directory, which every user may search and its owner may write to.
func runScriptIn(dir string, s Script) error {
	unix.Umask(0)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := os.Chdir(dir); err != nil {
		return err
	}

	runner := &scriptRunner{switchUser: setCredentials, extraVerbs: kernelVerbs}
	runner.systemCalls = kernelCalls{runner}
	defer func() {
		_ = removeSizeLimit()
		for _, m := range runner.maps {
			_ = unix.Munmap(m)
		}
		_ = os.Chdir("/") // the server of this file system may want to unmount it
	}()
	return runner.runScript(s)
}

// RunDir runs the conformance cases in root. place names its file system. The caller's TestMain must call RunIfChild.
// RunDir omits cases with an exception for place, and cases for which a function of except returns a reason. Without
// root it skips cases that need another user.
func RunDir(t *testing.T, place, root string, except ...func(name string) (why string)) {
	child := &childProcess{root: root}
	defer child.stop()
	for i, s := range mustLoadScripts(t) {
		isExcepted := func(why func(string) string) bool { return why(s.Name) != "" }
		if !s.appliesTo(place) || slices.ContainsFunc(except, isExcepted) {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			if s.needsRoot() {
				testenv.Need(t, testenv.OtherUsers)
			}
			if err := child.runCase(t, i); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// caseTimeout limits the time of one case.
func caseTimeout() time.Duration {
	if isLongRun() {
		return time.Hour
	}
	return 5 * time.Minute // the race detector on a busy machine needs more than one
}

// childProcess is the process that runs the cases.
type childProcess struct {
	root  string
	cmd   *exec.Cmd // nil if there is none
	stdin io.WriteCloser
	lines chan string
}

// runCase runs case i in the child.
func (c *childProcess) runCase(t *testing.T, i int) error {
	if c.cmd == nil {
		if err := c.start(); err != nil {
			return err
		}
	}

	if _, err := fmt.Fprintln(c.stdin, i); err != nil {
		c.stop()
		return err
	}

	timeout := time.NewTimer(caseTimeout())
	defer timeout.Stop()
	select {
	case line, open := <-c.lines:
		var result caseResult
		if !open {
			c.stop()
			return fmt.Errorf("the child process died")
		}
		if err := json.Unmarshal([]byte(line), &result); err != nil {
			return err
		}
		if result.Failed != "" {
			return fmt.Errorf("%s", result.Failed)
		}
		return nil
	case <-timeout.C:
		c.cmd.Process.Kill()
		c.stop()
		return fmt.Errorf("not done after %v", caseTimeout())
	}
}

func (c *childProcess) start() error {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childVar+"="+c.root)
	cmd.Stderr = os.Stderr

	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	lines := make(chan string)
	go func() { // ends when the child has closed its output; stop waits for that
		defer close(lines)
		for in := bufio.NewScanner(out); in.Scan(); {
			lines <- in.Text()
		}
	}()
	c.cmd = cmd
	c.stdin = stdin
	c.lines = lines
	return nil
}

// stop ends the child. runCase starts another one if necessary.
func (c *childProcess) stop() {
	if c.cmd == nil {
		return
	}
	c.stdin.Close()
	for range c.lines {
	}
	_ = c.cmd.Wait()
	c.cmd = nil
}
