package admin

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

func TestCallerHasAllGroups(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	var groups []int
	var want []uint32
	for g := range 100 { // more than the first buffer takes
		groups = append(groups, 1000+g)
		want = append(want, uint32(1000+g))
	}

	dialErr := make(chan error)
	go func() {
		runtime.LockOSThread() // only this thread changes its groups, and it ends with the goroutine
		err := unix.Setgroups(groups)
		if err == nil {
			var c net.Conn
			if c, err = net.Dial("unix", path); err == nil {
				defer c.Close()
			}
		}
		dialErr <- err
	}()
	if err := <-dialErr; err == unix.EPERM || err == unix.EINVAL { // of Setgroups: Dial wraps its errors
		t.Skipf("root cannot choose these groups here, as in a user namespace: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}

	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	got := CallerOf(withUser(t.Context(), c))
	if want = append(want, uint32(os.Getegid())); got.UID != 0 || !slices.Equal(got.Groups, want) {
		t.Errorf("%+v, want the groups %v", got, want)
	}
}
