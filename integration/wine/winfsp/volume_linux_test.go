package winfsp

import (
	"os"
	"strings"

	"dfs/integration/wine"
)

// The beginning and the end of a volume. Each of these plays begins and ends with a stopped peer, except for the first.

// logged returns a function that returns the Windows peer's output from now on.
func (d desk) logged() func() string {
	read := func() string {
		text, err := os.ReadFile(d.windows.Log)
		d.must(err)
		return string(text)
	}
	before := len(read())
	return func() string { return read()[before:] }
}

// up starts the peer, and does not wait until it serves.
func (d desk) up() {
	log, err := os.OpenFile(d.windows.Log, os.O_WRONLY|os.O_APPEND, 0)
	d.must(err)
	defer log.Close()
	cmd := d.windows.Command("dfsd", "up", "--data", wine.Path(d.windows.Data))
	cmd.Stdout = log
	cmd.Stderr = log
	d.must(cmd.Start())
	go cmd.Wait() // ends with the peer
}

func (d desk) waitEnd() {
	d.t.Helper()
	d.until("the peer ends", func() bool { return len(d.windows.Processes()) == 0 })
}

func (d desk) stop() {
	d.t.Helper()
	if out, code := d.windows.Run("dfsd", "stop"); code != 0 {
		d.t.Errorf("dfsd stop: exit code %d: %s", code, out)
	}
	d.waitEnd()
}

// stir makes changes on Linux of which Windows would be notified.
func (d desk) stir() {
	for range 3 {
		d.must(os.Chtimes(d.at(""), lastYear, lastYear))
		d.onLinux("stirred", "")
		d.must(os.Remove(d.at("stirred")))
	}
}

func (d desk) noCrash(log string) {
	d.t.Helper()
	if strings.Contains(log, "without a volume") || strings.Contains(log, "restarting it") {
		d.t.Errorf("the daemon crashed:\n%.2000s", log)
	}
}

func (d desk) ends() {
	log := d.logged()
	stop := d.windows.Command("dfsd", "stop", "--data", wine.Path(d.windows.Data))
	d.during("deleted", func() { d.must(stop.Start()) }, d.stir)
	d.must(stop.Wait())
	d.waitEnd()
	d.noCrash(log())
}

func (d desk) refusedMount() {
	defer d.put("refuse", "")()
	log := d.logged()
	d.during("probed", d.up, func() {})
	d.waitEnd()
	if got := log(); strings.Contains(got, "mounted  X:") || strings.Contains(got, "msg=serving") ||
		!strings.Contains(got, "Cannot set WinFsp-FUSE") || !strings.Contains(got, "the reason from WinFsp above") {
		d.t.Errorf("dfsd up printed:\n%s", got)
	}
}

func (d desk) begins() {
	log := d.logged()
	d.during("probed", d.up, func() {
		d.stir()
		if d.windows.Status().Self.Ready || strings.Contains(log(), "mounted  X:") {
			d.t.Errorf("the peer is ready before its volume exists:\n%s", log())
		}
	})
	defer d.stop()
	d.until("dfsd up says that the drive is mounted", func() bool { return strings.Contains(log(), "mounted  X:") })
	d.lists("Team/Shared", "Report.docx")
	d.noCrash(log())
}

// withoutAccessList shows that the stand-in notices the faults of a mount that leaves access to owners and modes.
func (d desk) withoutAccessList() {
	defer d.put("options", "uid=-1,gid=-1,FileSystemName=dfs,FlushOnCleanup=1")()
	d.windows.Restart()
	defer d.stop()
	d.read("/Team/Setup.exe", genericRead)
	d.refuses(denied, "/Team/Setup.exe", "open", execute)
	d.refuses(denied, "/Team/new", "create", genericWrite)
	d.as(administrator).refuses(denied, "/Team/new", "create", genericWrite)
}

// withoutMajority starts the peer alone. It also tries --allow-other.
func (d desk) withoutMajority() {
	for _, p := range d.linux {
		p.Terminate()
	}
	d.windows.Env = append(d.windows.Env, "DFS_ALLOW_OTHER=true")
	log := d.logged()
	d.during("probed", d.up, func() { d.must(os.Remove(d.dir + "/port")) })
	defer d.stop()
	d.until("the volume exists", func() bool {
		port, _ := os.ReadFile(d.dir + "/port")
		return len(port) > 0
	})

	d.refuses(unreachable, "/Team", "open", readData)
	for _, p := range d.linux {
		p.Up()
	}

	d.until("dfsd up says that the drive is mounted", func() bool { return strings.Contains(log(), "mounted  X:") })
	d.as(bob).copyFile("/Team/Later.txt", "later", lastYear)
	d.as(anonymous).refuses(denied, "/Team/Later.txt", "open", genericRead)
	for _, p := range d.linux {
		p.WaitReady()
	}
	d.shows("Team/Later.txt", "later")
	d.noCrash(log())
}
