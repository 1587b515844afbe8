package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// SIGTERM arrives while files are written. The peer ends within ten seconds with exit code 0, unmounts, and keeps every
// file that was closed.
func TestSIGTERMDuringWritesKeepsClosedFiles(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	busy, other := c.Peer(1), c.Peer(2)
	driveDevice := deviceOf(t, busy.Mount)

	var mu sync.Mutex
	closedFiles := map[string][]byte{}
	enoughWritten := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ; i++ {
			name := fmt.Sprintf("f%d", i)
			data := seededBytes(uint64(i), 1+i*997%50_000)
			if err := writeOnDevice(driveDevice, busy.Path(name), data); err != nil {
				return // unmounted
			}
			mu.Lock()
			closedFiles[name] = data
			mu.Unlock()
			if i == 50 {
				close(enoughWritten)
			}
		}
	})

	<-enoughWritten
	code, took := busy.Terminate()
	writer.Wait()
	if code != 0 || took > 10*time.Second {
		t.Errorf("exit code %d after %v", code, took)
	}
	if leftoverMounts := harness.Mounts(busy.Mount); len(leftoverMounts) > 0 {
		t.Errorf("still mounted: %v", leftoverMounts)
	}

	lost := 0
	for name, want := range closedFiles {
		if got, err := os.ReadFile(other.Path(name)); err != nil || !bytes.Equal(got, want) {
			lost++
			if lost <= 5 {
				t.Errorf("%s: %d of %d bytes, %v", name, len(got), len(want), err)
			}
		}
	}
	if lost > 0 {
		t.Errorf("%d of %d files lost", lost, len(closedFiles))
	}

	// The mount point is an ordinary directory again. The writer may have created one file in it.
	os.RemoveAll(busy.Mount)
	busy.Restart()
	c.WaitHealthy()
}

// deviceOf returns the number of the file system that contains path.
func deviceOf(t *testing.T, path string) uint64 {
	t.Helper()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	return st.Dev
}

// writeOnDevice writes a new file and closes it. It fails if path is no longer on the device.
func writeOnDevice(dev uint64, path string, data []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil || st.Dev != dev {
		f.Close()
		return fmt.Errorf("another device: %v", err)
	}
	if _, err := f.Write(data); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// A peer without a quorum ends in time, too.
func TestSIGTERMEndsPeerWithoutQuorum(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	c.Peer(2).Kill()
	c.Peer(3).Kill()
	if code, took := c.Peer(1).Terminate(); code != 0 || took > 10*time.Second {
		t.Errorf("exit code %d after %v", code, took)
	}
	if leftoverMounts := harness.Mounts(c.Peer(1).Mount); len(leftoverMounts) > 0 {
		t.Errorf("still mounted: %v", leftoverMounts)
	}
	c.RestartAll()
}

// A killed daemon leaves a dead mount. The mount soon stops answering from the kernel's cache, and the next start
// removes it.
func TestStaleMountIsCleared(t *testing.T) {
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	if err := os.WriteFile(p.Path("kept"), []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(p.Path("kept")); err != nil {
		t.Fatal(err)
	}

	p.Kill()
	if mounts := harness.Mounts(p.Mount); len(mounts) != 1 {
		t.Fatalf("a killed daemon leaves %v", mounts)
	}

	for killTime := time.Now(); ; {
		elapsed := time.Since(killTime) // before the call, so that a delay of this process cannot make an answer late
		_, err := os.Stat(p.Path("kept"))
		if errors.Is(err, syscall.ENOTCONN) {
			break
		}
		if elapsed > 2*time.Second { // a lease and a margin; a kernel caches names for ten seconds
			t.Fatalf("%v after its daemon was killed the mount still says: %v", elapsed, err)
		}
	}

	p.Restart()
	if mounts := harness.Mounts(p.Mount); len(mounts) != 1 {
		t.Errorf("mounted %v", mounts)
	}
	if got, err := os.ReadFile(p.Path("kept")); err != nil || string(got) != "x" {
		t.Errorf("%q, %v", got, err)
	}
}

// Only the daemon crashes. `dfsd up` restarts it, and the mount works again.
func TestCrashedDaemonComesBack(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	p := c.Peer(2)
	if err := os.WriteFile(p.Path("kept"), []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}

	firstPID := p.Daemon()
	if err := syscall.Kill(firstPID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for p.Daemon() == firstPID || p.Daemon() == 0 {
		select {
		case <-tick.C:
		case <-t.Context().Done():
			t.Fatal("no other daemon")
		}
	}

	p.WaitReady()
	if got, err := os.ReadFile(p.Path("kept")); err != nil || string(got) != "x" {
		t.Errorf("%q, %v", got, err)
	}
	c.WaitHealthy()
}

// A daemon is killed while its kernel invalidates a name. It cannot end: the kernel waits for a program that creates
// another name in the same directory, and that program waits for the daemon. `dfsd up` resolves this, and the mount
// works again.
func TestUnkillableDaemonIsReplaced(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	other, p, frozen := c.Peer(1), c.Peer(2), c.Peer(3)
	if err := os.Mkdir(other.Path("d"), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := os.ReadDir(p.Path("d")); err != nil {
		t.Fatal(err)
	}

	firstPID := p.Daemon()
	var wg sync.WaitGroup
	defer wg.Wait()
	for attempt := 0; !isInvalidating(firstPID); attempt++ {
		frozen.FreezeDaemon() // delays the release of changes
		for i := range 2 {
			// Fails if this call is what blocks the kernel.
			wg.Go(func() { _ = os.Mkdir(p.Path("d", fmt.Sprint("here", attempt, i)), 0o755) })
			wg.Go(func() { _ = os.Mkdir(other.Path("d", fmt.Sprint("there", attempt, i)), 0o755) })
		}

		for deadline := time.Now().Add(time.Second); time.Now().Before(deadline) && !isInvalidating(firstPID); {
			time.Sleep(time.Millisecond)
		}
		if !isInvalidating(firstPID) {
			frozen.Thaw()
			wg.Wait()
		}
		if attempt == 20 {
			t.Fatal("the kernel never waits")
		}
	}

	if err := syscall.Kill(firstPID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	frozen.Thaw()
	for deadline := time.Now().Add(20 * time.Second); p.Daemon() == firstPID ||
		p.Daemon() == 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			unix.Unmount(p.Path(), unix.MNT_FORCE) // otherwise the test itself would never end
			t.Fatal("no other daemon")
		}
	}

	p.WaitReady()
	if _, err := os.ReadDir(p.Path("d")); err != nil {
		t.Error(err)
	}
}

// isInvalidating reports whether a thread of the process waits in the kernel for a directory whose name it invalidates.
func isInvalidating(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	return slices.ContainsFunc(threads, func(thread string) bool {
		stat, _ := os.ReadFile(filepath.Join(thread, "stat"))
		if !bytes.Contains(stat, []byte(") D ")) {
			return false
		}
		stack, _ := os.ReadFile(filepath.Join(thread, "stack"))
		return bytes.Contains(stack, []byte("fuse_reverse_inval_entry"))
	})
}

// Ctrl-C on `dfsd dev` leaves no process and no mount, even after a peer was killed.
func TestInterruptedDevLeavesNoProcessOrMount(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)

	dir := filepath.Join(t.TempDir(), "run")
	dev := exec.Command(harness.Program("dfsd"), "dev", "--peers", "3", "--dir", dir)
	out := &outputWatcher{found: make(chan struct{}), want: "Ctrl-C"}
	dev.Stdout, dev.Stderr = out, out
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- dev.Wait() }()

	t.Cleanup(func() {
		dev.Process.Kill()
		for _, pid := range harness.Processes(dir) {
			syscall.Kill(pid, syscall.SIGKILL)
		}
		for _, m := range harness.Mounts(dir) {
			unix.Unmount(m, unix.MNT_DETACH)
		}
		if t.Failed() {
			t.Log(out.String())
		}
	})

	select {
	case <-out.found:
	case err := <-exited:
		t.Fatalf("it ended: %v\n%s", err, out.String())
	}

	mountPath := func(i int, elem ...string) string {
		return filepath.Join(append([]string{dir, fmt.Sprint(i), "mnt"}, elem...)...)
	}
	if err := os.WriteFile(mountPath(1, "a"), []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(mountPath(3, "a")); err != nil || string(got) != "x" {
		t.Fatalf("%q, %v", got, err)
	}

	// All processes of peer 2 are killed, and its dead mount stays.
	data := filepath.Join(dir, "2", "data")
	for _, pid := range harness.Processes(data) {
		syscall.Kill(pid, syscall.SIGKILL)
	}
	if err := os.WriteFile(mountPath(3, "b"), []byte("y"), 0o644); err != nil {
		t.Errorf("with a peer away: %v", err)
	}

	dev.Process.Signal(syscall.SIGINT)
	if err := <-exited; err != nil {
		t.Errorf("dev: %v", err)
	}
	if leftovers := harness.Processes(dir); len(leftovers) > 0 {
		t.Errorf("processes left: %v", leftovers)
	}
	if leftovers := harness.Mounts(dir); len(leftovers) > 0 {
		t.Errorf("mounts left: %v", leftovers)
	}
}

// outputWatcher collects output. It closes found when the output contains want.
type outputWatcher struct {
	mu    sync.Mutex
	text  strings.Builder
	want  string
	found chan struct{}
	done  bool
}

func (w *outputWatcher) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text.Write(p)
	if !w.done && strings.Contains(w.text.String(), w.want) {
		w.done = true
		close(w.found)
	}
	return len(p), nil
}

func (w *outputWatcher) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}
