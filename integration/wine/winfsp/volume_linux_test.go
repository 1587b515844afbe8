package winfsp

import (
	"os"
	"strings"

	"dfs/integration/wine"
)

// Startup and shutdown of a volume. Each scenario begins and ends with a stopped peer, except for the first.

// captureLog returns a function that returns the Windows peer's output from now on.
func (d driveFixture) captureLog() func() string {
	readLog := func() string {
		text, err := os.ReadFile(d.windows.Log)
		d.must(err)
		return string(text)
	}
	before := len(readLog())
	return func() string { return readLog()[before:] }
}

// startPeer starts the peer, and does not wait until it serves.
func (d driveFixture) startPeer() {
	log, err := os.OpenFile(d.windows.Log, os.O_WRONLY|os.O_APPEND, 0)
	d.must(err)
	defer log.Close()
	cmd := d.windows.Command("dfsd", "up", "--data", wine.Path(d.windows.Data))
	cmd.Stdout = log
	cmd.Stderr = log
	d.must(cmd.Start())
	go cmd.Wait() // ends with the peer
}

func (d driveFixture) waitForPeerExit() {
	d.t.Helper()
	d.waitFor("the peer ends", func() bool { return len(d.windows.Processes()) == 0 })
}

func (d driveFixture) stopPeer() {
	d.t.Helper()
	if out, code := d.windows.Run("dfsd", "stop"); code != 0 {
		d.t.Errorf("dfsd stop: exit code %d: %s", code, out)
	}
	d.waitForPeerExit()
}

// triggerNotifications makes changes on Linux of which Windows would be notified.
func (d driveFixture) triggerNotifications() {
	for range 3 {
		d.must(os.Chtimes(d.linuxPath(""), oldTime, oldTime))
		d.writeOnLinux("stirred", "")
		d.must(os.Remove(d.linuxPath("stirred")))
	}
}

func (d driveFixture) checkNoCrash(log string) {
	d.t.Helper()
	if strings.Contains(log, "without a volume") || strings.Contains(log, "restarting it") {
		d.t.Errorf("the daemon crashed:\n%.2000s", log)
	}
}

func (d driveFixture) checkVolumeShutdown() {
	newLog := d.captureLog()
	stopCmd := d.windows.Command("dfsd", "stop", "--data", wine.Path(d.windows.Data))
	d.duringStage("deleted", func() { d.must(stopCmd.Start()) }, d.triggerNotifications)
	d.must(stopCmd.Wait())
	d.waitForPeerExit()
	d.checkNoCrash(newLog())
}

func (d driveFixture) checkRefusedMount() {
	defer d.writeControlFile("refuse", "")()
	newLog := d.captureLog()
	d.duringStage("probed", d.startPeer, func() {})
	d.waitForPeerExit()
	if got := newLog(); strings.Contains(got, "mounted  X:") || strings.Contains(got, "msg=serving") ||
		!strings.Contains(got, "Cannot set WinFsp-FUSE") || !strings.Contains(got, "the reason from WinFsp above") {
		d.t.Errorf("dfsd up printed:\n%s", got)
	}
}

func (d driveFixture) checkVolumeStartup() {
	newLog := d.captureLog()
	d.duringStage("probed", d.startPeer, func() {
		d.triggerNotifications()
		if d.windows.Status().Self.Ready || strings.Contains(newLog(), "mounted  X:") {
			d.t.Errorf("the peer is ready before its volume exists:\n%s", newLog())
		}
	})

	defer d.stopPeer()
	d.waitFor("dfsd up says that the drive is mounted",
		func() bool { return strings.Contains(newLog(), "mounted  X:") })
	d.checkListing("Team/Shared", "Report.docx")
	d.checkNoCrash(newLog())
}

// checkWithoutAccessList shows that the stand-in notices the faults of a mount that leaves access to owners and modes.
func (d driveFixture) checkWithoutAccessList() {
	defer d.writeControlFile("options", "uid=-1,gid=-1,FileSystemName=dfs,FlushOnCleanup=1")()
	d.windows.Restart()
	defer d.stopPeer()
	d.read("/Team/Setup.exe", genericRead)
	d.checkOpenFails(resultDenied, "/Team/Setup.exe", "open", execute)
	d.checkOpenFails(resultDenied, "/Team/new", "create", genericWrite)
	d.asCaller(administrator).checkOpenFails(resultDenied, "/Team/new", "create", genericWrite)
}

// checkWithoutMajority starts the peer alone. It also tries --allow-other.
func (d driveFixture) checkWithoutMajority() {
	for _, p := range d.linux {
		p.Terminate()
	}
	d.windows.Env = append(d.windows.Env, "DFS_ALLOW_OTHER=true")
	newLog := d.captureLog()
	d.duringStage("probed", d.startPeer, func() { d.must(os.Remove(d.dir + "/port")) })
	defer d.stopPeer()
	d.waitFor("the volume exists", func() bool {
		port, _ := os.ReadFile(d.dir + "/port")
		return len(port) > 0
	})

	d.checkOpenFails(resultUnreachable, "/Team", "open", readData)
	for _, p := range d.linux {
		p.Up()
	}

	d.waitFor("dfsd up says that the drive is mounted",
		func() bool { return strings.Contains(newLog(), "mounted  X:") })
	d.asCaller(bob).copyFile("/Team/Later.txt", "later", oldTime)
	d.asCaller(anonymous).checkOpenFails(resultDenied, "/Team/Later.txt", "open", genericRead)
	for _, p := range d.linux {
		p.WaitReady()
	}
	d.checkContent("Team/Later.txt", "later")
	d.checkNoCrash(newLog())
}
