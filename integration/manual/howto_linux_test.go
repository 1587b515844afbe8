package manual

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// howToPages are the pages whose examples need more than the cluster of TestExamplesWorkAsPrinted, and have their own
// tests.
var howToPages = []string{"README.md", "docs/guide.md", "docs/serve.md"}

// terminal runs the commands of a how-to, with the test's paths and addresses in place of those on the page.
type terminal struct {
	t        *testing.T
	home     string
	replacer *strings.Replacer
	prelude  string // shell code that precedes each command
	env      []string
}

func (term terminal) command(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", term.prelude+"\n"+term.replacer.Replace(line))
	cmd.Dir = term.home
	cmd.WaitDelay = time.Second
	// The user's own variables could lead restic and rclone to real repositories.
	cmd.Env = append([]string{"HOME=" + term.home,
		"PATH=" + filepath.Dir(harness.Program("dfsd")) + ":" + os.Getenv("PATH")}, term.env...)
	return cmd
}

// run requires that a command succeeds, and that it prints want if that is given.
func (term terminal) run(line string, want ...string) {
	term.t.Helper()
	ctx, cancel := context.WithTimeout(term.t.Context(), 3*stepTimeout)
	defer cancel()
	if out, err := term.command(ctx, line).CombinedOutput(); err != nil || !matchesOutput(want, string(out)) {
		term.t.Fatalf("%s: %v\n%s\nwant\n%s", line, err, out, strings.Join(want, "\n"))
	}
}

// runPage runs the console blocks of a page.
func (term terminal) runPage(p page) {
	term.t.Helper()
	for _, b := range p.blocks {
		if b.lang == "console" {
			for _, s := range b.steps() {
				term.run(s.command, s.want...)
			}
		}
	}
}

// findOnPage returns the first group of an expression on a page.
func findOnPage(t *testing.T, p page, expression string) string {
	t.Helper()
	m := regexp.MustCompile(expression).FindStringSubmatch(p.text)
	if m == nil {
		t.Fatalf("%s has no %s", p.name, expression)
	}
	return m[1]
}

func waitFor(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * stepTimeout); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain for ", what)
		}
	}
}
