package manual

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// howTos are the pages whose examples need more than the cluster of TestExamples, and have their own tests.
var howTos = []string{"docs/guide.md", "docs/serve.md"}

// terminal runs the commands of a how-to, with the test's paths and addresses in place of those on the page.
type terminal struct {
	t       *testing.T
	home    string
	places  *strings.Replacer
	prelude string // shell code that precedes each command
	env     []string
}

func (x terminal) command(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", x.prelude+"\n"+x.places.Replace(line))
	cmd.Dir, cmd.WaitDelay = x.home, time.Second
	// The user's own variables could lead restic and rclone to real repositories.
	cmd.Env = append([]string{"HOME=" + x.home,
		"PATH=" + filepath.Dir(harness.Program("dfsd")) + ":" + os.Getenv("PATH")}, x.env...)
	return cmd
}

// run requires that a command succeeds, and that it prints want if that is given.
func (x terminal) run(line string, want ...string) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(x.t.Context(), 3*stepWithin)
	defer cancel()
	if out, err := x.command(ctx, line).CombinedOutput(); err != nil || !printed(want, string(out)) {
		x.t.Fatalf("%s: %v\n%s\nwant\n%s", line, err, out, strings.Join(want, "\n"))
	}
}

// follow runs the console blocks of a page.
func (x terminal) follow(p page) {
	x.t.Helper()
	for _, b := range p.blocks {
		if b.lang == "console" {
			for _, s := range b.steps() {
				x.run(s.command, s.want...)
			}
		}
	}
}

// find returns the first group of an expression on a page.
func find(t *testing.T, p page, expression string) string {
	t.Helper()
	m := regexp.MustCompile(expression).FindStringSubmatch(p.text)
	if m == nil {
		t.Fatalf("%s has no %s", p.name, expression)
	}
	return m[1]
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * stepWithin); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("waited in vain for ", what)
		}
	}
}

// sudo lets root act as the people of the guide, who have no accounts on this machine.
const sudo = `sudo() {
	if [ "$1" = -u ]; then setpriv --reuid "$2" --regid "$2" --groups 2000 "${@:3}"; else "$@"; fi
}`

// The guide ends with private and shared folders, snapshots, a backup that can be restored, and an alert from each
// machine. The harness starts the peers; the tests of the packages cover the service.
func TestGuide(t *testing.T) {
	testenv.NeedAll(t, "follows the guide")
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	for program, pkg := range map[string]string{"restic": "restic", "curl": "curl", "setfacl": "acl",
		"setpriv": "util-linux"} {
		harness.Need(t, program, pkg)
	}
	harness.Together(t)
	var alerts [2]atomic.Bool
	guide := pageNamed(t, "docs/guide.md")
	c := harness.Start(t, 0, harness.Options{})
	for i := range alerts {
		phone := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if text, _ := io.ReadAll(r.Body); matches([]string{"...: backup ... is complete..."}, string(text)) {
				alerts[i].Store(true)
			}
		}))
		defer phone.Close()
		p, hook := c.Add(), find(t, guide, `config set on-event '([^:]* )https://\S+'`)+phone.URL
		if out, code := p.Dfsd("config", "set", "on-event", hook); code != 0 {
			t.Fatal(out)
		}
		await(t, "the start of the hook", func() bool { // it skips earlier events
			_, err := os.Stat(filepath.Join(p.Data, "hook.json"))
			return err == nil
		})
	}
	c.WaitHealthy()
	server, desktop := c.Peer(1), c.Peer(2)
	x := terminal{t: t, home: t.TempDir(), prelude: sudo,
		env: []string{"DFS_DATA=" + server.Data, "RESTIC_PASSWORD=written down"},
		places: strings.NewReplacer(" /dfs", " "+server.Mount, "DESKTOP", desktop.Mount, "/mnt/usb", t.TempDir(),
			" ann", " 1000", " bob", " 1001", " family", " 2000")}
	for dir := filepath.Dir(server.Mount); strings.HasPrefix(dir, filepath.Dir(x.home)); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	x.follow(guide)
	await(t, "an alert from each machine", func() bool { return alerts[0].Load() && alerts[1].Load() })

	x.run("echo eggs | sudo -u bob tee -a DESKTOP/shared/shopping")
	x.run("sudo -u ann cat /dfs/shared/shopping", "milk", "eggs")
	x.run("sudo -u ann touch DESKTOP/ann/diary")
	x.run("! sudo -u bob ls DESKTOP/ann", "...Permission denied")
	x.run("until sudo -u bob test -r DESKTOP/.snapshots/$(ls DESKTOP/.snapshots | grep -m1 Z$)/shared/shopping\n" +
		"do sleep 0.1; done")
}
