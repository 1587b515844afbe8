package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// systemd stops units in the opposite order of their start. It proves an order by refusing the contrary one.
func TestServiceStopsAfterLoginsAndServers(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd-analyze is missing: apt-get install systemd")
	}
	dir := t.TempDir()

	verifyOrder := func(order string) string {
		const service = "[Service]\nExecStart=/bin/true\n"
		for name, text := range map[string]string{
			unitName:       unitFiles("/bin/true", "/var/lib/dfs", false)[unitName],
			"smbd.service": service,
			"probe.service": service + "[Unit]\nRequires=dfsd.service smbd.service systemd-user-sessions.service " +
				"remote-fs.target\n" + order,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		out, _ := exec.Command("systemd-analyze", "verify", "--man=no", dir+"/probe.service").CombinedOutput()
		return string(out)
	}

	if out := verifyOrder(""); strings.Contains(out, unitName) {
		t.Fatal(out)
	}
	for _, dependentUnit := range []string{"systemd-user-sessions.service", "remote-fs.target", "smbd.service"} {
		if out := verifyOrder("Before=dfsd.service\nAfter=" + dependentUnit); !strings.Contains(out, "ordering cycle") {
			t.Errorf("%s may outlast the drive: %s", dependentUnit, out)
		}
	}
}

func TestStopWaitsOnlyForProgramsThatAreEnding(t *testing.T) {
	const (
		ownJobs     = "31 dfsd.service     stop  running\n35 dbus.service     stop  waiting\n"
		shutdownJob = "22 shutdown.target  start waiting\n"
		editorJob   = "30 app-editor.scope stop  running\n"
	)
	for jobs, want := range map[string]bool{
		ownJobs + shutdownJob + editorJob: true,
		ownJobs + shutdownJob:             false,
		ownJobs + editorJob:               false,
	} {
		if othersAreEnding(jobs) != want {
			t.Errorf("want %v for\n%s", want, jobs)
		}
	}
}
