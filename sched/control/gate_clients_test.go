package control

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"dfs/sched/client"
)

// The first message of a client may be large, because the shipped clients show their token in a small one before it.
func TestShippedClientsMaySendLargeFirstMessage(t *testing.T) {
	gate := startGate(t, nil)
	large := strings.Repeat("x", 2*unauthenticatedMax)
	ctx := context.Background()
	for _, token := range []string{gate.token, "wrong"} {
		c, err := client.Dial(ctx, gate.addr, token)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		err = c.Ask(ctx, "GET_MEM", client.Fields{"key": "k", "note": large}, nil)
		clientErr := (*client.Error)(nil)
		if (token == gate.token && err != nil) ||
			(token != gate.token && (!errors.As(err, &clientErr) || clientErr.Kind != "permission denied")) {
			t.Errorf("%s: %v", token, err)
		}
	}

	if err := (&client.Error{Text: "too big"}); err.Error() != "too big" {
		t.Errorf("%q", err.Error())
	}

	out, err := runPython(t, gate.addr, "-c", `
import sys, dfs
with dfs.Client(token=sys.argv[1]) as c:
    c.ask("GET_MEM", key="k", note="x" * int(sys.argv[2]))
with dfs.Client(token="wrong") as c:
    try:
        c.ask("GET_MEM", key="k", note="x" * int(sys.argv[2]))
    except dfs.Error as error:
        print(error.kind)
`, gate.token, "200000")
	if out != "permission denied\n" || err != nil {
		t.Errorf("%q, %v", out, err)
	}
}

// dfs.py cpu shows what a program wrote, and ends with its exit code.
func TestPythonClientShowsFailedPrograms(t *testing.T) {
	program := filepath.Join(t.TempDir(), "p.py")
	if err := os.WriteFile(program, []byte("print(1)\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	script, err := filepath.Abs("../client/dfs.py")
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		answer map[string]any
		out    string
		code   int
	}{
		{map[string]any{
			"state":     "done",
			"exit_code": 0,
			"error":     nil,
			"result":    nil,
			"output":    "one\n",
			"stderr":    "two\n",
		}, "one\ntwo\n", 0},
		{map[string]any{
			"state":     "failed",
			"exit_code": 3,
			"error":     "exited with code 3",
			"result":    nil,
			"output":    "one\n",
			"stderr":    "two\n",
		}, "one\ntwo\n", 3},
		{map[string]any{"state": "failed", "exit_code": nil, "error": "it has lost five machines", "result": nil},
			"it has lost five machines\n", 1},
		{map[string]any{"state": "cancelled", "exit_code": 143, "error": "cancelled", "result": nil, "output": ""},
			"cancelled\n", 130},
		{map[string]any{"state": "done", "exit_code": 0, "error": nil, "result": []int{25}}, "[25]\n", 0},
	} {
		out, err := runPython(t, startFakeGate(t, tc.answer), script, "cpu", program)
		code := 0
		if exitErr := (*exec.ExitError)(nil); errors.As(err, &exitErr) {
			code = exitErr.ExitCode()
		} else if err != nil {
			t.Fatal(err)
		}
		if sortLines(out) != sortLines(tc.out) || code != tc.code {
			t.Errorf("%v: %q, exit code %d", tc.answer, out, code)
		}
	}
}

func TestPythonClientFindsTheTokenOfAMovedService(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has systemd")
	}
	home := t.TempDir()
	t.Setenv("DFS_DATA", "")
	t.Setenv("XDG_DATA_HOME", home)
	t.Setenv("XDG_CONFIG_HOME", home)

	for name, text := range map[string]string{
		`100% "new"/plane.token`:                         "moved",
		"systemd/user/dfsd.service":                      `RequiresMountsFor="` + home + `/100%% \"new\""`,
		"systemd/user/default.target.wants/dfsd.service": "",
	} {
		path := filepath.Join(home, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}

	if out, err := runPython(t, "", "-c", "import dfs; print(dfs.read_token())"); out != "moved\n" {
		t.Errorf("%q, %v", out, err)
	}
}

// sortLines orders lines, because standard output and standard error arrive in any order.
func sortLines(text string) string {
	lines := strings.SplitAfter(text, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// startFakeGate returns the address of a server that reads one message and sends an answer.
func startFakeGate(t *testing.T, answer map[string]any) string {
	t.Helper()
	answer["type"] = "CPU_RESULT"
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })

	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		reader := &jsonRequestStreamReader{conn: conn, in: bufio.NewReader(conn), largeSlots: make(chan struct{}, 1)}
		if _, err := reader.read(true, false); err == nil {
			_ = writeAnswer(conn, answer, false) // the client checks it
		}
	}()
	return l.Addr().String()
}

// runPython runs Python with the client dfs.py and returns all that it wrote.
func runPython(t *testing.T, addr string, args ...string) (string, error) {
	t.Helper()
	path, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("no python3")
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../client", "PYTHONDONTWRITEBYTECODE=1", "DFS_PLANE="+addr)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
