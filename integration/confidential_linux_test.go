package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/integration/harness"
)

// runMarkedTasks runs a program that uses a marker as text, argument, output, checkpoint, result and error. It returns
// the ids of its tasks.
func runMarkedTasks(t *testing.T, ctl func(...string) (string, int), marker string, args ...string) (ids []string) {
	t.Helper()
	text := fmt.Sprintf("def main(x):\n    print('out-%[1]s')\n    checkpoint('kept-%[1]s')\n    return x + "+
		"'%[1]s'\n\ndef wrong(x):\n    fail(x)\n", marker)
	program := filepath.Join(t.TempDir(), "secret.py")
	if err := os.WriteFile(program, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}

	for function, want := range map[string]string{"main": `"arg-` + marker + marker + `"`, "wrong": "arg-" + marker} {
		runArgs := append([]string{"run", "--detach", "--runtime", "starlark", "--function", function, "--args",
			`["arg-` + marker + `"]`}, args...)
		id, code := ctl(append(runArgs, program)...)
		id = strings.TrimSpace(id)
		if code != 0 {
			t.Fatal(id)
		}
		ctl("task", "wait", id)
		if out, _ := ctl("task", "info", id); !strings.Contains(out, want) {
			t.Fatalf("%s: %s", function, out)
		}
		ids = append(ids, id)
	}
	return ids
}

// Data of a confidential task is in no other peer's log or store. The same search finds the data of other tasks there.
func checkConfidentialTasks(t *testing.T, c *harness.Cluster) {
	runMarkedTasks(t, c.Peer(2).Ctl, "known-to-all")
	confidentialIDs := runMarkedTasks(t, c.Peer(2).Ctl, "known-to-one", "--confidential")
	for _, p := range []*harness.Peer{c.Peer(1), c.Peer(3)} {
		eventually(t, "the others have the log", func() error {
			if found, err := raftLogContains(t, p, "known-to-all"); err != nil || !found {
				return errors.Join(err, errors.New("they do not have it yet"))
			}
			return nil
		})
		eventually(t, "their log can be read", func() error {
			found, err := raftLogContains(t, p, "known-to-one")
			if found {
				t.Errorf("%s has confidential data in its log", p.Name())
			}
			return err
		})

		for _, id := range confidentialIDs {
			if out, _ := p.Ctl("task", "logs", id); strings.Contains(out, "known-to-one") {
				t.Errorf("%s is told %q", p.Name(), out)
			}
		}
		if peerStoresText(t, p, "known-to-one") {
			t.Errorf("%s stores confidential data", p.Name())
		}
	}
}

// peerStoresText reports whether a peer's log, or a file of its data directory, contains a text.
func peerStoresText(t *testing.T, p *harness.Peer, text string) bool {
	t.Helper()
	found := p.CountInLog(text) > 0
	filepath.WalkDir(p.Data, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			b, _ := os.ReadFile(path) // the file may be deleted meanwhile
			found = found || bytes.Contains(b, []byte(text))
		}
		return nil
	})
	return found
}

// wireRecorder records what peers send to each other, before and after encryption.
type wireRecorder struct {
	mu   sync.Mutex
	sent bytes.Buffer
}

func (w *wireRecorder) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent.Write(b)
}

func (w *wireRecorder) contains(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Contains(w.sent.Bytes(), []byte(text))
}

// Data of a confidential task never leaves its peer, even if others ask for it. The same search finds the data of other
// tasks on the wire.
func TestConfidentialDataIsNotSent(t *testing.T) {
	harness.Parallel(t)
	wire := &wireRecorder{}
	token := ""
	var ctls []func(...string) (string, int)
	for i := range 3 {
		data := t.TempDir()
		n := startInProcessPeer(t, node.Config{
			Data:     data,
			Name:     fmt.Sprint("peer-", i+1),
			Listen:   "127.0.0.1:0",
			Capacity: 1 << 30,
			Token:    token,
			Record:   wire,
		})
		newToken, err := n.CreateToken(t.Context(), admin.TokenAsk{})
		if err != nil {
			t.Fatal(err)
		}
		token = newToken.Text

		sidecar := exec.Command(harness.Program("dfsplane"), "--data", data, "--listen", "off")
		sidecar.Stderr = t.Output()
		if err := sidecar.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			sidecar.Process.Kill()
			sidecar.Wait()
		})

		ctls = append(ctls, func(args ...string) (string, int) {
			cmd := exec.Command(harness.Program("dfsctl"), append(args, "--data", data)...)
			out, _ := cmd.CombinedOutput() // the exit code reports failures
			return string(out), cmd.ProcessState.ExitCode()
		})
	}

	for _, ctl := range ctls {
		eventually(t, "its sidecar answers", func() error {
			if out, code := ctl("task", "list"); code != 0 {
				return errors.New(out)
			}
			return nil
		})
	}

	runMarkedTasks(t, ctls[1], "known-to-all")
	for _, id := range runMarkedTasks(t, ctls[1], "known-to-one", "--confidential") {
		for _, ctl := range ctls {
			ctl("task", "logs", id)
			ctl("task", "info", id)
		}
	}

	for _, kind := range []string{"out-", "kept-", "arg-", ""} {
		if !wire.contains(kind + "known-to-all") {
			t.Errorf("%sknown-to-all was never sent: the search proves nothing", kind)
		}
	}
	if wire.contains("known-to-one") {
		t.Error("confidential data was sent")
	}
}

// startInProcessPeer runs a peer without a mount in this process until the test ends. It returns when the peer serves.
func startInProcessPeer(t *testing.T, cfg node.Config) *node.Node {
	t.Helper()
	n, err := node.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	runResult := make(chan error)
	go func() { runResult <- n.Run(ctx) }()

	t.Cleanup(func() {
		cancel()
		if err := <-runResult; err != nil {
			t.Error(err)
		}
	})

	eventually(t, "it serves", func() error {
		if s, err := n.Status(t.Context()); err != nil || !s.Self.Ready {
			return fmt.Errorf("%s %w", s.Self.Reason, err)
		}
		return nil
	})
	return n
}
