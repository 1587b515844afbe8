package wine

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/porttest"
)

// Wine has a real service manager. Its netsh accepts every rule and does nothing.
func TestWindowsServiceInstallsAndRemoves(t *testing.T) {
	Program(t, "dfsd") // build before the cluster runs
	c := harness.Start(t, 1, harness.Options{})
	windows := NewPeer(t, "windows")
	windows.Log = filepath.Join(windows.Data, "service.log")

	runService := func(code int, want string, args ...string) {
		t.Helper()
		cmd := windows.Command("dfsd", append([]string{"service"}, args...)...)
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
			t.Fatalf("dfsd.exe service %s: exit code %d, want %d and %q: %s", args[0], got, code, want, out)
		}
	}
	t.Cleanup(func() { windows.Command("dfsd", "service", "remove").Run() })

	if os.Geteuid() == 0 { // only root can give a directory away
		foreignDir := t.TempDir()
		if err := os.Chown(foreignDir, 65534, 65534); err != nil {
			t.Fatal(err)
		}
		runService(4, "belongs to another user", "install", "--data", Path(foreignDir),
			"--no-mount", "--no-beacon", "--listen", "127.0.0.1:0")
	}
	runService(1, "a token begins with", "install", "mistyped", "--data", Path(windows.Data), "--no-mount",
		"--no-beacon", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")

	runService(3, "not installed", "status")
	runService(0, "runs as a service", "install", c.Peer(1).Token(), "--data", Path(windows.Data), "--no-mount",
		"--name", windows.Name, "--listen", porttest.Reserve(t), "--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")
	windows.Must("wait", "ready", "--timeout", WaitTimeout.String())

	firstStatus := windows.Status()
	if len(firstStatus.Peers) != 2 {
		t.Fatalf("the service has not joined: %+v", firstStatus.Peers)
	}
	runService(0, "active", "status")

	checkOutput := func(want, program string, args ...string) { // without --data
		t.Helper()
		if out, _ := windows.Command(program, args...).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s.exe %s does not say %q: %s", program, args[0], want, out)
		}
	}

	checkOutput(firstStatus.Cluster.Name, "dfsctl", "status")
	checkOutput("these run here: starlark, wasm;", "dfsd", "doctor")
	checkOutput("stopped the peer", "dfsd", "stop")
	checkOutput("next: sc.exe start dfsd", "dfsctl", "status")
	if flags, err := os.ReadFile(filepath.Join(windows.Data, "flags.json")); !strings.Contains(
		string(flags), `"S-1-5-21-`) {
		t.Errorf("the installing user is not stored as --mount-user: %s, %v", flags, err)
	}

	runService(0, "runs as a service", "install", "--data", Path(windows.Data)) // again, as after an update
	takenPort, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer takenPort.Close()
	// After flags that install or the peer refuses, the service runs as before.
	runService(3, "knows no account", "install", "--data", Path(windows.Data), "--mount-user", "no such user")
	windows.Must("wait", "ready", "--timeout", WaitTimeout.String())
	runService(1, "choose another", "install", "--data", Path(windows.Data), "--listen", takenPort.Addr().String())
	windows.Must("wait", "ready", "--timeout", WaitTimeout.String())
	if id := windows.Status().Self.ID; id != firstStatus.Self.ID {
		t.Errorf("the peer was %s, and is %s", firstStatus.Self.ID, id)
	}

	runService(0, "stopped", "remove")
	runService(3, "not installed", "status")
	if _, err := os.Stat(filepath.Join(windows.Data, "state", "BOOT")); !os.IsNotExist(err) {
		t.Errorf("the state was not closed: %v", err)
	}
	if log, err := os.ReadFile(windows.Log); err != nil || len(log) == 0 {
		t.Errorf("the service has logged nothing: %v", err)
	}
}
