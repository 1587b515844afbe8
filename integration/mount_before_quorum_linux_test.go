package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cluster/identity"
	"dfs/fs/mount"
	"dfs/integration/harness"
)

// listBeneathMount returns a function that lists the directory below a peer's mount.
func listBeneathMount(t *testing.T, p *harness.Peer) func() []string {
	t.Helper()
	bindPoint := t.TempDir()
	// A bind mount omits the mounts inside it.
	if err := unix.Mount(filepath.Dir(p.Mount), bindPoint, "", unix.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Unmount(bindPoint, unix.MNT_DETACH) })
	return func() (names []string) {
		t.Helper()
		entries, err := os.ReadDir(filepath.Join(bindPoint, filepath.Base(p.Mount)))
		if err != nil {
			t.Error(err)
		}
		for _, e := range entries {
			names = append(names, e.Name())
		}
		return names
	}
}

// awaitMounted waits until something is mounted at the peer's mount point.
func awaitMounted(t *testing.T, p *harness.Peer) {
	t.Helper()
	expectSoon(t, "mounted", func() bool { return len(harness.Mounts(p.Mount)) > 0 })
}

// mountDevice returns the device number of a peer's mount without asking its daemon.
func mountDevice(t *testing.T, p *harness.Peer) string {
	t.Helper()
	top, err := mount.TopMountAt(p.Mount)
	if err != nil || top == nil {
		t.Fatalf("no mount at %s: %v", p.Mount, err)
	}
	return top.Device
}

// returnsWithin runs fn, which uses a mount, and reports whether it returned in time.
func returnsWithin(d time.Duration, fn func()) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		fn()
	}()
	select {
	case <-done:
		return true
	case <-time.After(d):
		return false
	}
}

// A peer mounts the drive while it waits for the others after a start, and answers as --when-cut-off says. No write
// reaches the directory below the mount. The same mount serves when the others are back.
func TestMountBeforeQuorumFollowsWhenCutOff(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--cut-off-after", "2s"}})
	p := c.Peer(3)
	others := []*harness.Peer{c.Peer(1), c.Peer(2)}

	content := seededBytes(1, 100_000)
	if out, code := p.Ctl("layout", "set", p.Mount, "copies=3"); code != 0 {
		t.Fatal(out)
	}
	if err := os.WriteFile(p.Path("old"), content, 0o644); err != nil {
		t.Fatal(err)
	}

	listHidden := listBeneathMount(t, p)
	stopAll := func() {
		t.Helper()
		for _, q := range c.Peers() {
			if code, _ := q.Terminate(); code != 0 {
				t.Errorf("exit code %d", code)
			}
		}
		if leftoverMounts := harness.Mounts(p.Mount); len(leftoverMounts) > 0 {
			t.Errorf("still mounted: %v", leftoverMounts)
		}
	}

	for _, mode := range []string{"fail", "wait", "read"} {
		stopAll()
		p.Up("--when-cut-off", mode)
		awaitMounted(t, p)
		if st := p.Status(); st.Self.Ready || !strings.HasPrefix(st.Self.Reason, "starting") {
			t.Errorf("%s: ready %v, %q", mode, st.Self.Ready, st.Self.Reason)
		}

		var pendingWrite chan error
		switch mode {
		case "fail":
			checkFailMode(t, p)
		case "wait":
			pendingWrite = checkWaitMode(t, p)
		case "read":
			checkReadMode(t, p, content)
		}
		if names := listHidden(); len(names) > 0 {
			t.Errorf("%s: beneath the mount there is %q", mode, names)
		}

		deviceBefore := mountDevice(t, p)
		for _, q := range others {
			q.Up()
		}
		p.WaitReady()
		if pendingWrite != nil {
			if err := <-pendingWrite; err != nil {
				t.Errorf("what waited: %v", err)
			}
		}

		name := "new-" + mode
		if err := os.WriteFile(p.Path(name), content, 0o644); err != nil {
			t.Errorf("%s: the same mount, served: %v", mode, err)
		}
		for _, q := range others {
			q.WaitReady()
			if got, err := os.ReadFile(q.Path(name)); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%s: another mount reads %d bytes, %v", mode, len(got), err)
			}
		}
		if device := mountDevice(t, p); device != deviceBefore {
			t.Errorf("%s: mounted anew: %s was %s", mode, device, deviceBefore)
		}
	}
}

// checkFailMode checks `fail`: the first operation waits, and all later ones fail at once.
func checkFailMode(t *testing.T, p *harness.Peer) {
	t.Helper()
	start := time.Now()
	if err := os.WriteFile(p.Path("lost"), []byte("x"), 0o644); !errors.Is(err, syscall.EIO) {
		t.Errorf("a write: %v", err)
	}
	for range 1000 {
		if _, err := os.Stat(p.Path("old")); !errors.Is(err, syscall.EIO) {
			t.Errorf("a look: %v", err)
			break
		}
	}
	if took := time.Since(start); took > 10*time.Second {
		t.Errorf("a thousand looks took %v", took)
	}
}

// checkWaitMode checks `wait`. It returns the outcome of a write that continues to wait.
func checkWaitMode(t *testing.T, p *harness.Peer) chan error {
	t.Helper()
	pendingWrite := make(chan error, 1)
	go func() { pendingWrite <- os.WriteFile(p.Path("patient"), []byte("x"), 0o644) }()

	ls := exec.Command("ls", p.Mount)
	if err := ls.Start(); err != nil {
		t.Fatal(err)
	}
	lsResult := make(chan error, 1)
	go func() { lsResult <- ls.Wait() }()
	select {
	case err := <-pendingWrite:
		t.Errorf("a write did not wait: %v", err)
	case err := <-lsResult:
		t.Errorf("a listing did not wait: %v", err)
	case <-time.After(4 * time.Second): // twice --cut-off-after
	}

	ls.Process.Signal(syscall.SIGINT)
	select {
	case <-lsResult:
	case <-time.After(5 * time.Second):
		t.Error("a listing that waits takes no notice of Ctrl-C")
	}
	return pendingWrite
}

// checkReadMode checks `read`: the mount shows the last known state and refuses changes.
func checkReadMode(t *testing.T, p *harness.Peer, want []byte) {
	t.Helper()
	if got, err := os.ReadFile(p.Path("old")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("it reads %d bytes, %v", len(got), err)
	}
	for call, err := range map[string]error{
		"create": os.WriteFile(p.Path("lost"), []byte("x"), 0o644),
		"write":  os.WriteFile(p.Path("old"), []byte("x"), 0o644),
		"mkdir":  os.Mkdir(p.Path("dir"), 0o755),
		"remove": os.Remove(p.Path("old")),
		"rename": os.Rename(p.Path("old"), p.Path("older")),
		"chmod":  os.Chmod(p.Path("old"), 0o600),
	} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s: %v", call, err)
		}
	}
	expectSoon(t, "marked as read-only", func() bool {
		var st unix.Statfs_t
		return unix.Statfs(p.Mount, &st) == nil && st.Flags&unix.ST_RDONLY != 0
	})
}

// A daemon is killed while it waits for the others. It is restarted, and the directory below its mount never becomes
// visible. SIGTERM ends the peer in time, even if programs wait in the mount.
func TestCrashAndStopBeforeQuorumKeepMountPointClean(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--when-cut-off", "wait"}})
	voter, p := c.Peer(1), c.Peer(2)
	p.Terminate()
	voter.Terminate()

	p.Up()
	awaitMounted(t, p)
	listHidden := listBeneathMount(t, p)
	startWrite := func(name string) chan error {
		result := make(chan error, 1)
		go func() { result <- os.WriteFile(p.Path(name), []byte("x"), 0o644) }()
		return result
	}

	// By then its supervisor knows the daemon.
	expectSoon(t, "waiting for the voter", func() bool { return p.CountInLog("waiting for the cluster") > 0 })
	firstPID, deviceBefore, earlyWrite := p.Daemon(), mountDevice(t, p), startWrite("before")
	p.Crash()
	expectSoon(t, "taken over", func() bool { return p.CountInLog("took over the mount") > 0 })
	if current := mountDevice(t, p); current != deviceBefore {
		t.Errorf("the mount is %s, and was %s", current, deviceBefore)
	}
	if current := p.Daemon(); current == firstPID || current == 0 {
		t.Errorf("the daemon is %d, and was %d", current, firstPID)
	}

	lateWrite := startWrite("after")
	if code, took := p.Terminate(); code != 0 || took > 10*time.Second {
		t.Errorf("exit code %d after %v", code, took)
	}
	if <-earlyWrite == nil || <-lateWrite == nil {
		t.Error("a write into the mount of a peer that waited succeeded")
	}

	if leftoverMounts := harness.Mounts(p.Mount); len(leftoverMounts) > 0 {
		t.Errorf("still mounted: %v", leftoverMounts)
	}
	if names := listHidden(); len(names) > 0 {
		t.Errorf("beneath the mount there was %q", names)
	}
	c.RestartAll()
}

// A peer has just been admitted and cannot reach the others yet. It mounts the drive, which is still empty.
func TestNewPeerMountsBeforeReachingOthers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{Args: []string{"--cut-off-after", "1s", "--when-cut-off", "read"}})
	first := c.Peer(1)
	if err := os.WriteFile(first.Path("f"), []byte("x"), 0o644); err != nil {
		t.Fatal(err)
	}

	p := c.AddWithoutWaiting(first.Token())
	expectSoon(t, "admitted", func() bool {
		_, err := identity.Load(filepath.Join(p.Data, "identity"), nil)
		return err == nil
	})

	first.FreezeDaemon()
	defer first.Thaw()
	awaitMounted(t, p)
	listHidden := listBeneathMount(t, p)
	if err := os.WriteFile(p.Path("lost"), []byte("x"), 0o644); !errors.Is(err, syscall.EIO) &&
		!errors.Is(err, syscall.EROFS) {
		t.Errorf("a write: %v", err)
	}
	if st := p.Status(); st.Self.Ready {
		t.Error("it is ready without the others")
	}

	first.Thaw()
	p.WaitReady()
	if got, err := os.ReadFile(p.Path("f")); err != nil || string(got) != "x" {
		t.Errorf("%q, %v", got, err)
	}
	if names := listHidden(); len(names) > 0 {
		t.Errorf("beneath the mount there is %q", names)
	}
}

// A daemon that crashes or fails leaves its mount in place for the next daemon. Programs write all the time, and
// no write reaches the directory below.
func TestCrashedDaemonKeepsItsMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, harness.Options{})
	p := c.Peer(1)
	listHidden := listBeneathMount(t, p)

	stop := make(chan struct{})
	var writers sync.WaitGroup
	for w := range 2 {
		writers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
					os.WriteFile(p.Path(fmt.Sprintf("f%d-%d", w, i%100)), []byte("x"), 0o644)
				}
			}
		})
	}

	partsFile := filepath.Join(p.Data, "parts.json")
	killDaemon := func(daemon int) error { return syscall.Kill(daemon, syscall.SIGKILL) }
	// The daemon notices that its data is incomplete.
	failDaemon := func(int) error { return os.Rename(partsFile, partsFile+".away") }
	for _, endDaemon := range []func(int) error{killDaemon, failDaemon, killDaemon, killDaemon} {
		daemon := p.Daemon()
		if err := endDaemon(daemon); err != nil {
			t.Fatal(err)
		}
		expectSoon(t, "started again", func() bool { pid := p.Daemon(); return pid != 0 && pid != daemon })
		os.Rename(partsFile+".away", partsFile)
		p.WaitReady()
		if n := len(harness.Mounts(p.Mount)); n != 1 {
			t.Errorf("%d mounts lie on each other", n)
		}
	}

	close(stop)
	if !returnsWithin(20*time.Second, writers.Wait) {
		t.Error("the writers hang")
	}
	if names := listHidden(); len(names) > 0 {
		t.Errorf("beneath the mount there is %q", names)
	}
}
