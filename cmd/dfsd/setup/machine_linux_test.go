package setup

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/hook"
	"dfs/net/mountinfo"
)

// newScriptedTerminal returns a terminal that gives these lines, and then Enter.
func newScriptedTerminal(t *testing.T, lines []string) *os.File {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	tty, keys := os.NewFile(uintptr(fds[0]), "tty"), os.NewFile(uintptr(fds[1]), "keys")
	t.Cleanup(func() { tty.Close() })
	defer keys.Close()
	for _, line := range append(lines, make([]string, 20)...) {
		keys.WriteString(line + "\n")
	}
	return tty
}

func TestPlanFollowsMachineKindAndPeerLoss(t *testing.T) {
	newMachine := func(s *machineState) {
		s.isMember = false
		s.running = false
		s.lingerEnabled = true
		s.dataDir = "/var/lib/dfs"
		s.dataDirChoices = []dataDirCandidate{{s.dataDir, 3e9}, {"/srv/disk/dfs-data", 40e9}}
		s.checkData = func(string, bool) error { return nil }
	}

	driveStopped := func(s *machineState) {
		s.recovery = &admin.Recovery{Unreachable: []string{"server"}, LostBytes: 512, Files: []string{"/new"}}
	}
	serverAway := func(s *machineState) { s.absentPeers = []admin.Removal{{Name: "server"}} }
	const install, set, script = "dfsd service install - --mount /dfs", "dfsd config set ", "--yes"
	for name, c := range map[string]struct {
		change                  func(*machineState)
		typed, want, wantOutput string
	}{
		"a script keeps vote and disk": {newMachine, script, install, ""},
		"Enter takes no vote":          {newMachine, "", install + " --vote no", "/srv/disk/dfs-data (40"},
		"a new laptop":                 {newMachine, "laptop", install + " --vote no --no-store", ""},
		"a data disk": {newMachine, "always on,2,/srv/disk",
			install + " --vote yes --zone desktop --data /srv/disk/dfs-data", "write an absolute path"},
		"Enter changes no member": {nil, "", "", ""},
		"beside a server":         {nil, "sometimes off", set + "vote no", ""},
		"without a server": {func(s *machineState) { s.status.Peers[0].Vote = "spare" }, "sometimes off",
			set + "vote spare", ""},
		"a laptop keeps the second copy": {nil, "laptop", set + "vote no", "fewer copies"},
		"unless the user declines":       {nil, "laptop,no", set + "vote no no-store yes", ""},
		"a workstation is a laptop":      {nil, "Workstation,no", set + "vote no no-store yes", "fewer copies"},

		"windows follow": {nil, "desktop,,,,yes", set + "vote no; " + set + "inotify watched", "git status"},
		"Enter keeps all events": {func(s *machineState) { s.settings["inotify"] = "all" }, "desktop", set + "vote no",
			"in file managers right away? [yes]"},

		"a script recovers nothing": {driveStopped, script, "error", "First try to start server"},
		"nor does Enter":            {driveStopped, "", "error", "/new"},
		"nor yes":                   {driveStopped, "yes,desktop", "error", ""},
		"nor a machine without copies": {func(s *machineState) { driveStopped(s); s.status.Peers[1].NoStore = true },
			"server", "error", ""},
		"the name recovers":    {driveStopped, "server", "dfsctl cluster recover --yes", ""},
		"Enter removes nobody": {serverAway, "", "", "server is offline"},
		"the removal is last": {serverAway, "server",
			"dfsctl token create --uses 1; dfsctl peer remove server", "phone"},
	} {
		s := configuredDesktop()
		s.host = "desktop"
		s.settings["vote"] = "auto"
		s.status.Peers[1].Vote = "auto"
		s.status.Peers[0].Role = "admin"
		s.status.Peers[0].Vote = yes
		if c.change != nil {
			c.change(&s)
		}
		expectDefaultsHarmless(t, name, s)

		var out strings.Builder
		d := &dialogue{ctx: t.Context(), out: &out, usedFlags: map[*question]bool{}}
		if !s.isMember {
			d.flagAnswers = map[*question]string{tokenQuestion: "SECRET"}
		}
		if c.typed != script {
			d.tty = newScriptedTerminal(t, strings.Split(c.typed, ","))
		}

		steps, err := newPlanner(d).plan(s)
		var got []string
		for _, s := range steps {
			got = append(got, s.String())
		}
		if err != nil {
			got = append(got, "error")
		}

		if strings.Join(got, "; ") != c.want || !strings.Contains(out.String(), c.wantOutput) {
			t.Errorf("%s: %q, %v; want %q and %q in\n%s", name, got, err, c.want, c.wantOutput, &out)
		}
	}
}

func TestExtraDiskMountPoints(t *testing.T) {
	mounts, err := mountinfo.Parse(`1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 8:2 / /boot rw - ext4 /dev/sda2 rw
3 1 8:3 / /srv/disk rw - xfs /dev/sdb rw
4 1 8:3 /a /srv/bound rw - xfs /dev/sdb rw
5 1 8:4 / /srv/old ro - ext4 /dev/sdc ro
6 1 8:5 / /media/ann/stick rw - ext4 /dev/sdd rw
7 1 0:9 / /tmp rw - tmpfs none rw
`)
	if got := extraDiskMountPoints(mounts, "/var/lib/dfs"); err != nil || !slices.Equal(got, []string{"/srv/disk"}) {
		t.Error(got, err)
	}
}

func TestNtfyPriorityFollowsSeverity(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl")
	}
	priorities := make(chan string, 1)
	ntfy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		priorities <- r.Header.Get("Priority")
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/login", http.StatusFound)
		}
	}))
	defer ntfy.Close()

	for _, c := range []struct{ path, kind, severity, want string }{
		{"/topic", "backup done", "info", "low"}, {"/topic", "test", "info", "default"},
		{"/topic", "peer away", "warning", "default"}, {"/moved", "disk", "error", "high"},
	} {
		cmd := exec.Command("sh", "-c", hook.PostCommand(ntfy.URL+c.path))
		cmd.Env = append(os.Environ(), "no_proxy=*", "DFS_EVENT_KIND="+c.kind, "DFS_EVENT_SEVERITY="+c.severity)
		out, err := cmd.CombinedOutput()
		if (err != nil) != (c.path == "/moved") || len(priorities) == 0 || <-priorities != c.want {
			t.Fatalf("%+v: %v %s", c, err, out)
		}
	}
}

func TestAlertPlanSaysLaptopDoesNotReportDeadServer(t *testing.T) {
	for kind, want := range map[string]string{laptop: "does not report a dead server", sometimesOff: "each reports"} {
		var out strings.Builder
		p := newPlanner(&dialogue{
			ctx:       t.Context(),
			out:       &out,
			usedFlags: map[*question]bool{},
			tty:       newScriptedTerminal(t, nil),
		})
		p.joinsDrive = true
		p.machineKind = kind
		p.planAlert()
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: %s", kind, &out)
		}
	}
}
