package procstat

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/net/clock"
)

func TestInspectorFindsStartTimeAndInheritedFiles(t *testing.T) {
	f, err := os.Open("/proc/version")
	if err != nil {
		t.Fatal(err)
	}
	info, _ := f.Stat()
	ino := info.Sys().(*syscall.Stat_t).Ino

	before := clock.Boot()
	child := exec.Command("sleep", "600")
	child.Stdin = f
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer child.Wait()
	defer child.Process.Kill()
	f.Close()

	inspector := Inspector{Point: "/proc"}
	childPID := uint32(child.Process.Pid)
	if startTime := inspector.StartTime(childPID); startTime < before-10*time.Millisecond || startTime > clock.Boot() {
		t.Errorf("it began at %v, not just after %v", startTime, before)
	}

	if info, _ := ReadFDInfo(uint32(os.Getpid()), "0"); info.Field("ino") == "" {
		t.Skip("needs Linux 5.14")
	}

	inherited, _ := inspector.HasOpen(childPID, ino)
	openInParent, known := inspector.HasOpen(uint32(os.Getpid()), ino)
	onOtherMount, _ := Inspector{Point: "/"}.HasOpen(childPID, ino)
	if !inherited || openInParent || !known || onOtherMount {
		t.Errorf("inherited: %v, closed: %v (known: %v), on another mount: %v",
			inherited, openInParent, known, onOtherMount)
	}
}

func TestInspectorFindsOnlyExclusiveFlocks(t *testing.T) {
	dir, err := os.Open("/proc/sys")
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	info, _ := dir.Stat()
	ino := info.Sys().(*syscall.Stat_t).Ino
	self := uint32(os.Getpid())

	for _, tc := range []struct {
		name    string
		how     int
		point   string
		process uint32
		want    bool
	}{
		{"exclusive", syscall.LOCK_EX, "/proc", self, true},
		{"any process", syscall.LOCK_EX, "/proc", 0, true},
		{"another mount", syscall.LOCK_EX, "/", self, false},
		{"shared", syscall.LOCK_SH, "/proc", self, false},
		{"unlocked", syscall.LOCK_UN, "/proc", self, false},
		{"unlocked by all", syscall.LOCK_UN, "/proc", 0, false},
	} {
		if err := syscall.Flock(int(dir.Fd()), tc.how); err != nil {
			t.Fatal(err)
		}
		if got := (Inspector{Point: tc.point}).HasFlock(tc.process, ino); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}

func FuzzFlockedDevices(f *testing.F) {
	f.Add("2: POSIX  ADVISORY  WRITE 7 00:30:9 0 EOF\n2: -> FLOCK  ADVISORY  WRITE 8 00:31:9 0 EOF", uint64(9))
	f.Fuzz(func(t *testing.T, text string, ino uint64) {
		held := fmt.Sprintf("lock:\t1: FLOCK  ADVISORY  WRITE 0 fe:2f:%d 0 EOF\n", ino)
		got := flockedDevices(held+text, ino)
		if len(got) == 0 || got[0] != "254:47" || len(got) > 1+strings.Count(text, ": FLOCK ") {
			t.Errorf("got %q, want 254:47 first, and only held flocks", got)
		}
	})
}
