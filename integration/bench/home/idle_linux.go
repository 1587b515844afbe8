package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"dfs/fs/coherence"
	"dfs/integration/harness"
)

const (
	calmTime       = 35 * time.Second // from the rest of a mount until its peer has slowed down
	ethernetHeader = 14
)

var letters = fileSet{"letters", 3, 8000}

// startIdle starts a home whose laptop has read some files. It returns the time that the laptop needs to become idle.
func (t *trial) startIdle(server, laptop *machine) time.Duration {
	rest := t.shortenWait("DFS_REST_AFTER", coherence.IdleAfter, 5*time.Second)
	t.startHome(server, &machine{}, laptop).storeOld(letters)
	t.await("the letters", func() bool { return letters.read(laptop.mount) == nil })
	return rest + calmTime
}

func idleLaptop(t *trial) {
	laptop := &machine{}
	time.Sleep(t.startIdle(&machine{}, laptop))
	t.watchIdle(laptop, t.headline, time.Sleep)
}

func idleWithOpenFile(t *trial) {
	laptop := &machine{}
	wait := t.startIdle(&machine{}, laptop)
	shell := t.startInteractive(exec.Command("sh", "-es", filepath.Join(laptop.mount, letters.dir)))
	shell(`cd "$1"; exec 3<>0000; head -c 100 <&3 >/dev/null; echo open`, "open")
	time.Sleep(wait)
	t.watchIdle(laptop, t.headline, time.Sleep)
	shell("head -c 100 <&3 | wc -c", "100")
}

func idleBesideLog(t *trial) {
	const line = "the temperature in the cellar is 12.5 degrees\n"
	server := &machine{}
	laptop := t.withDisk(harness.HardDisk)
	wait := t.startIdle(server, laptop)

	name := filepath.Join(letters.dir, "log")
	lines := 0
	appendFor := func(d time.Duration) {
		tick := time.Tick(time.Second)
		for range d / time.Second {
			f, err := os.OpenFile(filepath.Join(server.mount, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
			t.check(err)
			_, err = f.WriteString(line)
			t.check(errors.Join(err, f.Close()))
			lines++
			<-tick
		}
	}

	t.syncDisk(laptop.disk)
	appendFor(wait + calmTime) // past the sweep that follows a minute after each start
	t.watchIdle(laptop, t.report, func(d time.Duration) {
		began := time.Now()
		work := t.countDiskWork(laptop.disk, func() { appendFor(d) })
		t.headline("its disk flushes a day", float64(work.Flushes)*24/time.Since(began).Hours())
	})

	t.await("all lines", func() bool {
		text, _ := os.ReadFile(filepath.Join(laptop.mount, name))
		return string(text) == strings.Repeat(line, lines)
	})
}

// watchIdle is countIdle for a laptop that must read the letters afterwards.
func (t *trial) watchIdle(laptop *machine, report func(string, float64), pass func(time.Duration)) {
	t.countIdle(laptop, report, pass)
	t.check(letters.read(laptop.mount))
}

// countIdle measures while pass lets the window go by. It asks the laptop nothing, because that would wake it.
func (t *trial) countIdle(laptop *machine, report func(string, float64), pass func(time.Duration)) {
	both := func(sent, received int64) float64 { return float64(sent + received) }
	woken, busy := t.startMeter(laptop, wakeUps), t.startMeter(laptop, nanoseconds)
	bytes := both(laptop.host.Traffic())
	packets := both(laptop.host.Packets())
	began := time.Now()
	pass(*window)
	bytes, packets = both(laptop.host.Traffic())-bytes, both(laptop.host.Packets())-packets
	took := time.Since(began)
	report("MB of traffic a day", (bytes-ethernetHeader*packets)/1e6*24/took.Hours())
	report("wake-ups a second", woken()/took.Seconds())
	t.report("packets a second", packets/took.Seconds())
	t.report("% of a core", 100*busy()/float64(took))
}
