package admin_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
	"dfs/net/testenv"
)

// dialAs connects to a unix socket as another user.
func dialAs(user int, path string) (c net.Conn, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		// Only this thread changes its user. It is never unlocked, so it ends with the goroutine.
		runtime.LockOSThread()
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(user), uintptr(user), uintptr(user)); errno != 0 {
			err = errno
			return
		}
		c, err = net.Dial("unix", path)
	}()
	<-done
	return c, err
}

// On the public socket root may do everything but transfer files. Other users may only ask for the status and for their
// own files.
func TestPublicSocketLimitsVerbsByUser(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	runDir, err := os.MkdirTemp("/tmp", "dfs-run-") // other users can enter it
	if err == nil {
		err = os.Chmod(runDir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(runDir)

	data := t.TempDir()
	publicPath := filepath.Join(runDir, "dfs", admin.SocketName)
	s, err := admin.NewServer(admin.Options{Data: data, Public: publicPath})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	runErr := make(chan error, 1)
	go func() { runErr <- s.Run(ctx, admintest.New(data, "/mnt/dfs")) }()
	defer func() {
		cancel()
		<-runErr
	}()

	if info, err := os.Stat(filepath.Join(data, admin.SocketName)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the data directory's own socket: %v, %v", info, err)
	}

	for _, c := range []struct {
		user       int
		path, want string
	}{
		{0, "/v1/status", "amber-otter"}, {0, "/v1/locks", `"schema":1`}, {65534, "/v1/status", "amber-otter"},
		{65534, "/v1/locks", "with sudo"}, {65534, "/v1/stop", "with sudo"}, {65534, "/debug/pprof/", "with sudo"},
		{65534, "/debug/pprof/mutex", "with sudo"}, {65534, "/debug/pprof/block", "with sudo"},
		{65534, "/v1/locks " + admintest.File, `"schema":1`}, {65534, "/v1/stat " + admintest.File, `"uid":65534`},
		{65533, "/v1/stat " + admintest.File, "with sudo"}, {65534, "/v1/stat /none", "with sudo"},
		{65533, "/v1/du " + admintest.File, "cannot do that"}, // it is admitted, and the fake has no handler
		{65533, "/v1/wait " + admintest.File, "with sudo"}, {65534, "/v1/schedule " + admintest.File, "with sudo"},
		{65534, "/v1/file-get " + admintest.File, "with sudo"}, {0, "/v1/file-put /new", "does not know"},
	} {
		verb, file, _ := strings.Cut(c.path, " ")
		client := http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(context.Context, string, string) (net.Conn, error) {
				return dialAs(c.user, publicPath)
			},
		}}

		resp, err := client.Post("http://dfs"+verb, "application/json", strings.NewReader(`{"path":"`+file+`"}`))
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(text), c.want) {
			t.Errorf("user %d asks for %s: %s %v", c.user, c.path, text, err)
		}
	}
}

func TestPublicSocketDirectoriesIgnoreUmask(t *testing.T) {
	top := t.TempDir()
	if err := os.Chmod(top, 0o710); err != nil {
		t.Fatal(err)
	}
	defer unix.Umask(unix.Umask(0o077))

	l, err := admin.ListenPublic(filepath.Join(top, "run", "dfs", admin.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	for dir, want := range map[string]os.FileMode{".": 0o710, "run": 0o755, "run/dfs": 0o755} {
		info, err := os.Stat(filepath.Join(top, dir))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has the mode %o, want %o", dir, got, want)
		}
	}
}
