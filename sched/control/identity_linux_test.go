package control

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"dfs/sched/plane"
)

// A task runs as the user whose process asked for it. A client cannot choose another one.
func TestTasksRunAsCallingUser(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	s := startService(t, newTestPeer(t))
	op, err := s.submitter.buildSubmitOp(Caller(t.Context(), conn), TaskAsk{
		Command: []string{"true"},
		Env:     []string{"DFS_TASK_AS=7:7", "A=b"},
		Array:   &Array{First: 1, Last: 2},
	}, s.submitter.newLanguageChooser())
	if err != nil {
		t.Fatal(err)
	}

	for _, task := range op.Tasks {
		options, env := task.RunOptions()
		if options.As == nil || int(options.As.UID) != os.Getuid() || int(options.As.GID) != os.Getgid() ||
			len(env) != 7 { // A, the number under two names, and four variables about the array
			t.Errorf("%+v %q", options.As, env)
		}
	}
}

func TestProtocolTasksNeverRunAsRoot(t *testing.T) {
	data := t.TempDir()
	want := os.Getuid()
	if want == 0 {
		want = nobody
	}
	if id := protocolIdentity(data); int(id.UID) != want {
		t.Errorf("%+v", id)
	}

	if os.Getuid() != 0 {
		return
	}
	if err := os.Chown(data, 1234, 1234); err != nil {
		t.Fatal(err)
	}
	if id := protocolIdentity(data); id.UID != 1234 || id.GID != 1234 {
		t.Errorf("%+v", id)
	}
	var noIdentity *plane.Identity
	if got := identityOf(t.Context()); got != noIdentity {
		t.Errorf("%+v", got)
	}
}
