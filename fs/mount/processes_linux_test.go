package mount

import (
	"os"
	"os/exec"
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

	inspector := ProcessInspector{Point: "/proc"}
	childPID := uint32(child.Process.Pid)
	if startTime := inspector.StartTime(childPID); startTime < before-10*time.Millisecond || startTime > clock.Boot() {
		t.Errorf("it began at %v, not just after %v", startTime, before)
	}

	if text, _ := os.ReadFile("/proc/self/fdinfo/0"); infoField(text, "ino") == "" {
		t.Skip("needs Linux 5.14")
	}

	inherited, _ := inspector.HasOpen(childPID, ino)
	openInParent, known := inspector.HasOpen(uint32(os.Getpid()), ino)
	onOtherMount, _ := ProcessInspector{Point: "/"}.HasOpen(childPID, ino)
	if !inherited || openInParent || !known || onOtherMount {
		t.Errorf("inherited: %v, closed: %v (known: %v), on another mount: %v",
			inherited, openInParent, known, onOtherMount)
	}
}
