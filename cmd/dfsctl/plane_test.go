package main

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"dfs/cmd/dfsctl/locate"
	"dfs/cmd/dfsd/node"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/localrpc"
	"dfs/net/testenv"
	"dfs/sched/control"
	"dfs/sched/launch"
	"dfs/sched/plane/link"
	"dfs/sched/runner"
	"dfs/sched/worker"
)

const asDfsctlEnv = "TEST_AS_DFSCTL" // the variable that makes this test program dfsctl

func TestMain(m *testing.M) {
	runner.Main() // the runner starts this test program as its worker
	if os.Getenv(asDfsctlEnv) != "" {
		main()
	}
	testenv.DefaultSignals()
	os.Exit(m.Run())
}

// sidecarFixture is a peer without a mount and its sidecar. Both run in this process.
type sidecarFixture struct {
	t    *testing.T
	data string
}

func newSidecar(t *testing.T) sidecarFixture { return newSlowSidecar(t, "") }

// newSlowSidecar returns a sidecar that delays the requests of one verb.
func newSlowSidecar(t *testing.T, verb string) sidecarFixture {
	t.Helper()
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DFS_DATA", "")
	s := sidecarFixture{t, t.TempDir()}
	peer, err := node.Open(t.Context(), node.Config{
		Data:     s.data,
		Listen:   "127.0.0.1:0",
		Capacity: 1 << 30,
		Name:     "host-a",
	})
	if err != nil {
		t.Fatal(err)
	}

	listener, err := localrpc.Listen(s.data, control.SocketName)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := peer.Run(ctx); err != nil {
			t.Error(err)
		}
	})

	service := control.New(link.Dial(s.data), nil)
	programs, err := runner.New(runner.Options{})
	if err != nil {
		t.Fatal(err)
	}
	tasks := worker.New(worker.Options{
		Daemon:   link.Dial(s.data),
		Launcher: launch.New(programs, service),
		Dir:      filepath.Join(s.data, "tasks"),
	})
	service.Work(tasks)

	mux := http.NewServeMux()
	service.Register(mux)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/"+verb {
			time.Sleep(300 * time.Millisecond)
		}
		localrpc.LimitRequestTime(mux).ServeHTTP(w, r)
	})}

	for _, run := range []func(context.Context) error{service.Run, tasks.Run, programs.Run} {
		wg.Go(func() {
			if err := run(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Go(func() { srv.Serve(listener) })
	t.Cleanup(func() {
		srv.Close()
		cancel()
		wg.Wait()
	})
	s.waitUntilServing()
	return s
}

// waitUntilServing waits until the peer answers.
func (s sidecarFixture) waitUntilServing() {
	s.t.Helper()
	deadline := time.After(30 * time.Second)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if code, _, _ := s.runCtl("kv", "list"); code == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-deadline:
			_, _, stderr := s.runCtl("kv", "list")
			s.t.Fatal("the peer does not serve: ", stderr)
		}
	}
}

func (s sidecarFixture) runCtl(args ...string) (code int, stdout, stderr string) {
	return s.runCtlWithInput(s.t.Context(), "", args...)
}

func (s sidecarFixture) runCtlWithInput(
	ctx context.Context, stdin string, args ...string,
) (code int, stdout, stderr string) {
	cmd := newRootCmd(&locate.Locator{ListMounts: func() ([]mounttab.Mount, error) { return nil, nil }})
	var outBuf, errBuf bytes.Buffer
	cmd.SetOut(&outBuf)
	cmd.SetErr(&errBuf)
	cmd.SetIn(strings.NewReader(stdin))
	cmd.SetArgs(append([]string{"--data", s.data}, args...))
	code = cli.Main(ctx, cmd, &errBuf)
	return code, outBuf.String(), errBuf.String()
}

// expectOutput runs a command and compares its exit code and the beginning of its output, or of its errors if it fails.
func (s sidecarFixture) expectOutput(code int, prefix string, args ...string) string {
	s.t.Helper()
	got, out, stderr := s.runCtl(args...)
	output := out
	if code != 0 {
		output = stderr
		if code != cli.Usage && !strings.Contains(stderr, "\nnext: ") {
			s.t.Errorf("%q says no next step: %s", args, stderr)
		}
	}
	if got != code || !strings.HasPrefix(output, prefix) {
		s.t.Errorf("%q: exit code %d, want %d: %q, want %q (%s)", args, got, code, output, prefix, stderr)
	}
	return out
}

func TestKVCommandsReadWriteAndTransact(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(cli.NotFound, "dfsctl: kv get: a: does not exist\n", "kv", "get", "a")
	s.expectOutput(0, "set at revision 1\n", "kv", "set", "a", "1")
	s.expectOutput(0, "1\n", "kv", "get", "a")

	s.expectOutput(cli.Conflict, "", "kv", "cas", "a", "2", "3")
	s.expectOutput(0, "set at revision 2\n", "kv", "cas", "a", "1", "2")
	s.expectOutput(cli.Conflict, "", "kv", "cas", "a", "3", "--absent")
	s.expectOutput(cli.Conflict, "", "kv", "cas", "a", "3", "--revision", "1")
	s.expectOutput(0, "", "kv", "cas", "a", "3", "--revision", "2")
	s.expectOutput(0, "", "kv", "cas", "b", "x", "--absent")

	s.expectOutput(0, "the conditions hold; revision 5\n", "kv", "txn", "--if", "a=3", "--if", "b@version=1", "--if",
		"c@absent", "--then", "set c=a=b", "--then", "delete b", "--then", "get a")
	s.expectOutput(0, "a=b\n", "kv", "get", "c")
	refusedOutput := s.expectOutput(cli.Conflict, "", "kv", "txn", "--if", "c@absent",
		"--then", "get a", "--else", "get c")
	if refusedOutput != "the conditions do not hold; revision 5\nc  a=b\n" {
		t.Errorf("a refused transaction prints %q", refusedOutput)
	}

	s.expectOutput(cli.Usage, "", "kv", "txn", "--if", "nonsense", "--then", "get a")
	s.expectOutput(cli.Usage, "", "kv", "set", "", "x")
	s.expectOutput(cli.Failed, "", "kv", "set", "big", strings.Repeat("x", 32<<10+1))
	s.expectOutput(cli.NotFound, "", "kv", "delete", "b")

	s.expectOutput(0, "a\nc\n", "kv", "list", "--keys")
	out := s.expectOutput(0, "", "kv", "list", "--json", "--limit", "1")
	var doc control.Entries
	if err := json.Unmarshal([]byte(out), &doc); err != nil || doc.Schema != 1 || len(doc.Entries) != 1 || !doc.More ||
		doc.Entries[0].Value != "3" {
		t.Errorf("%v %s", err, out)
	}

	if code, out, stderr := s.runCtl("kv", "get", "a", "--stale"); code != 0 || out != "3\n" ||
		!strings.HasPrefix(stderr, "as of ") {
		t.Errorf("%d %q %q", code, out, stderr)
	}
	s.expectOutput(0, "1 set a 1\n2 set a 2\n3 set a 3\n", "kv", "watch", "a", "--from", "1", "--count", "3")
	s.expectOutput(cli.TimedOut, "", "kv", "watch", "--timeout", "50ms")

	if code, _, stderr := s.runCtlWithInput(t.Context(), "a\x00\xffb", "kv", "set", "bytes", "-"); code != 0 {
		t.Error(stderr)
	}
	if _, out, _ := s.runCtl("kv", "get", "bytes"); out != "a\x00\xffb\n" {
		t.Errorf("%q", out)
	}
}

func TestKVWatchPrintsLaterChanges(t *testing.T) {
	s := newSidecar(t)
	output := make(chan string)
	go func() {
		_, out, stderr := s.runCtl("kv", "watch", "w", "--count", "2", "--timeout", "20s", "--from", "1")
		output <- out + stderr
	}()

	s.expectOutput(0, "", "kv", "set", "other", "x")
	s.expectOutput(0, "", "kv", "set", "w1", "short-lived", "--ttl", "1s")
	if out := <-output; out != "2 set w1 short-lived\n3 delete w1\n" {
		t.Errorf("%q", out)
	}
}

func TestKVPeerKeysAreSeparateFromClusterKeys(t *testing.T) {
	s := newSidecar(t)
	s.expectOutput(0, "", "kv", "set", "a", "mine", "--peer", "host-a")
	s.expectOutput(0, "mine\n", "kv", "get", "a", "--peer", "host-a")
	s.expectOutput(cli.NotFound, "", "kv", "get", "a")
	s.expectOutput(cli.NotFound, "", "kv", "get", "a", "--peer", "nobody")
	s.expectOutput(0, "", "kv", "delete", "a", "--peer", "host-a")
}

func TestKVFailsWithoutControlPlane(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	s := sidecarFixture{t, t.TempDir()}
	s.expectOutput(cli.Failed, "dfsctl: kv/get: no control plane runs on ", "kv", "get", "a")
	if entries, err := os.ReadDir(s.data); err != nil || len(entries) != 0 {
		t.Errorf("the data directory should stay empty: %v, %v", entries, err)
	}
}

// waitUntil waits until condition returns true.
func waitUntil(t *testing.T, condition func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(30 * time.Second)
	for !condition() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatal("waited in vain")
		}
	}
}
