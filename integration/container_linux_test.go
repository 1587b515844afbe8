package integration

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// buildImage imitates the Containerfile's build in root, and returns the image's environment and command.
func buildImage(t *testing.T, root string) (env, command []string) {
	t.Helper()
	text, err := os.ReadFile("../.package/Containerfile")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		switch verb, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case verb == "", verb == "#", verb == "FROM" && rest == "scratch":
		case verb == "COPY":
			words := strings.Fields(rest)
			harness.Shell(t, filepath.Dir(harness.Program("dfsd")), `mkdir -p "$0"; cp "$@" "$0"`,
				append([]string{root + words[len(words)-1]}, words[:len(words)-1]...)...)
		case verb == "VOLUME":
			err = os.MkdirAll(root+rest, 0o755)
		case verb == "ENV":
			env = append(env, rest)
		case verb == "ENTRYPOINT", verb == "CMD":
			var words []string
			err = json.Unmarshal([]byte(rest), &words)
			command = append(command, words...)
		default:
			t.Fatalf("this test cannot build %q", line)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return env, command
}

// A peer runs and mounts in a root that has only what the Containerfile copies. Other containers keep the drive over a
// restart only if they have the parent of its mount point as rslave. `dfsd stop` on the host finds the peer, although
// it has another process id there.
func TestContainerImageSharesDriveAcrossRestarts(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts)
	harness.NeedProgram(t, "ip", "iproute2")
	script, err := filepath.Abs("testdata/container.sh")
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	env, command := buildImage(t, filepath.Join(dir, "root"))

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", slices.Concat(
		[]string{"--mount", "--net", "--pid", "--kill-child", "--mount-proc", "sh", script},
		[]string{filepath.Dir(harness.Program("dfsd"))}, env,
		[]string{harness.NeedProgram(t, "chroot", "coreutils"), "root"}, command, []string{"--mount", "/srv/drive"})...)
	var stderr strings.Builder
	cmd.Dir = dir
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	const want = `at first: srv-rslave srv-rprivate drive-rslave drive-rprivate
after a crash: srv-rslave srv-rprivate drive-rslave drive-rprivate
after a new setting: srv-rslave srv-rprivate drive-rslave drive-rprivate
stopped: 0 mounts
after a stop: srv-rslave
after the container was killed: srv-rslave
`
	if err != nil || string(out) != want {
		log, _ := os.ReadFile(filepath.Join(dir, "log"))
		t.Fatalf("%v\n%s\nwant\n%s\n%s\n%s", err, out, want, &stderr, log)
	}
}
