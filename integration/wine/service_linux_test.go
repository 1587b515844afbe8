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
	w := NewPeer(t, "windows")
	w.Log = filepath.Join(w.Data, "service.log")

	service := func(code int, want string, args ...string) {
		t.Helper()
		cmd := w.Command("dfsd", append([]string{"service"}, args...)...)
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
			t.Fatalf("dfsd.exe service %s: exit code %d, want %d and %q: %s", args[0], got, code, want, out)
		}
	}
	t.Cleanup(func() { w.Command("dfsd", "service", "remove").Run() })

	if os.Geteuid() == 0 { // only root can give a directory away
		foreign := t.TempDir()
		if err := os.Chown(foreign, 65534, 65534); err != nil {
			t.Fatal(err)
		}
		service(4, "belongs to another user", "install", "--data", Path(foreign),
			"--no-mount", "--no-beacon", "--listen", "127.0.0.1:0")
	}
	service(1, "a token begins with", "install", "mistyped", "--data", Path(w.Data), "--no-mount", "--no-beacon",
		"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")

	service(3, "not installed", "status")
	service(0, "runs as a service", "install", c.Peer(1).Token(), "--data", Path(w.Data), "--no-mount",
		"--name", w.Name, "--listen", porttest.Reserve(t), "--http", "127.0.0.1:0", "--plane", "127.0.0.1:0")
	w.Must("wait", "ready", "--timeout", WaitTimeout.String())

	first := w.Status()
	if len(first.Peers) != 2 {
		t.Fatalf("the service has not joined: %+v", first.Peers)
	}
	service(0, "active", "status")

	wantOutput := func(want, program string, args ...string) { // without --data
		t.Helper()
		if out, _ := w.Command(program, args...).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("%s.exe %s does not say %q: %s", program, args[0], want, out)
		}
	}

	wantOutput(first.Cluster.Name, "dfsctl", "status")
	wantOutput("these run here: starlark, wasm;", "dfsd", "doctor")
	wantOutput("stopped the peer", "dfsd", "stop")
	wantOutput("next: sc.exe start dfsd", "dfsctl", "status")
	if flags, err := os.ReadFile(filepath.Join(w.Data, "flags.json")); !strings.Contains(string(flags), `"S-1-5-21-`) {
		t.Errorf("the installing user is not stored as --mount-user: %s, %v", flags, err)
	}

	service(0, "runs as a service", "install", "--data", Path(w.Data)) // again, as after an update
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	// After flags that install or the peer refuses, the service runs as before.
	service(3, "knows no account", "install", "--data", Path(w.Data), "--mount-user", "no such user")
	w.Must("wait", "ready", "--timeout", WaitTimeout.String())
	service(1, "choose another", "install", "--data", Path(w.Data), "--listen", taken.Addr().String())
	w.Must("wait", "ready", "--timeout", WaitTimeout.String())
	if id := w.Status().Self.ID; id != first.Self.ID {
		t.Errorf("the peer was %s, and is %s", first.Self.ID, id)
	}

	service(0, "stopped", "remove")
	service(3, "not installed", "status")
	if _, err := os.Stat(filepath.Join(w.Data, "state", "BOOT")); !os.IsNotExist(err) {
		t.Errorf("the state was not closed: %v", err)
	}
	if log, err := os.ReadFile(w.Log); err != nil || len(log) == 0 {
		t.Errorf("the service has logged nothing: %v", err)
	}
}
