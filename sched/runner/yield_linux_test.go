package runner

import (
	"os"
	"testing"
	"time"
)

func TestProgramsYieldTheProcessor(t *testing.T) {
	own, err := os.ReadFile("/proc/self/autogroup")
	script := `test $(nice) -ge 10`
	if err == nil && len(own) > 0 && os.Getuid() == 0 { // other users are limited to ten changes a second
		script += ` && while grep -qv 'nice 10' /proc/self/autogroup; do sleep 0.1; done`
	}

	out := run(t, wholeSandboxed(t), Job{Command: []string{"sh", "-c", script}, Limits: Limits{Time: time.Minute}})
	if out.Cause != Exited || out.ExitCode != 0 {
		t.Errorf("%+v", out)
	}
	if after, _ := os.ReadFile("/proc/self/autogroup"); string(after) != string(own) {
		t.Errorf("the runner's own session has changed from %q to %q", own, after)
	}
}

func TestMemoryInUse(t *testing.T) {
	const script = `head -c 40M /dev/zero >/tmp/f; sleep 999`
	p := begin(t, wholeSandboxed(t), Job{Command: []string{"sh", "-c", script}})
	await(t, "the temporary file counts", func() bool { return p.MemoryInUse() >= 40<<20 })
	p.Kill()
	p.Wait()
}
