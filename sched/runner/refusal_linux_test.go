package runner

import (
	"strings"
	"testing"
)

func TestFailureOnRefusalOfSandboxNamesTheFlag(t *testing.T) {
	r := startSandboxRunner(t)
	for script, wantsNote := range map[string]bool{
		"unshare --user true":    true,
		"touch /usr/file":        true,
		"touch /usr/file; true":  false,
		"cat /usr/no-such-thing": false,
	} {
		_, outcome := runForOutput(t, r, Job{Command: []string{"sh", "-c", script}, MayLeaveSandbox: true})
		if strings.Contains(strings.Join(outcome.Notes, ""), "--no-sandbox") != wantsNote {
			t.Errorf("%s: got the notes %q, want one with the flag: %v", script, outcome.Notes, wantsNote)
		}
	}
}
