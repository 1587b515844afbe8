package mount

import (
	"cmp"
	"errors"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/testenv"
)

// A user without rights on /dev/fuse learns that before the mount.
func TestCheckReadyReportsMissingAccessToDevFuse(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	var st unix.Stat_t
	if err := cmp.Or(CheckReady(), unix.Stat("/dev/fuse", &st)); err != nil {
		testenv.Lacks(t, testenv.FUSE, err)
	}
	if _, err := exec.LookPath("fusermount3"); err != nil {
		t.Skip("needs fusermount3")
	}

	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with this goroutine, and its user with it
		const unchanged, nobody = ^uintptr(0), 65534
		for _, call := range [][4]uintptr{
			{unix.SYS_SETGROUPS, 0, 0, 0},
			{unix.SYS_SETRESGID, unchanged, nobody, unchanged},
			{unix.SYS_SETRESUID, unchanged, nobody, unchanged},
		} {
			if _, _, errno := unix.RawSyscall(call[0], call[1], call[2], call[3]); errno != 0 {
				result <- errno
				return
			}
		}
		result <- CheckReady()
	}()

	err := <-result
	if st.Mode&0o006 == 0o006 {
		if err != nil {
			t.Error(err)
		}
	} else if !errors.Is(err, fault.Permission) || fault.NextStep(err) == "" {
		t.Errorf("mode %04o: %v", st.Mode&0o777, err)
	}
}
