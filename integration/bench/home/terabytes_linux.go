package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/integration/harness"
)

var (
	stepNames = flag.String("steps", "", "steps of the rows with a size, with commas (default all)")
	stripes   = flag.Bool("stripes", false, "the rows with a size have three peers and stripes of 2+1")
	history   = flag.Int("history", 0, "snapshots in the rows with a size")
	diskCount = flag.Int("disks", 1, "hard disks of each peer in the rows with a size")
	limit     = flag.Duration("limit", time.Hour, "time limit of each wait in a step")
)

const (
	fullExtent = 4 << 20
	largeDisk  = 8e12            // bytes, to which figures are extrapolated
	offered    = ":8TB"          // of each disk, which so gets segments of full size
	grace      = 3 * time.Second // instead of ten minutes
)

// sizedRows are the rows with a size, as in tiny:200000. Each fills one drive, which its steps share.
var sizedRows = []struct {
	name, about string
	fill        func(*archiveDrive, int)
	steps       []string
}{
	{"tiny", "extents of 512 bytes", (*archiveDrive).fillTiny, []string{"durable", "index", "back", "alone", "loss"}},
	{"full", "extents of 4 MiB a disk", (*archiveDrive).fillFull,
		[]string{"fsck", "scrub", "index", "back", "alone", "replace"}},
	{"files", "files, most of them empty", (*archiveDrive).fillNames, []string{"durable"}},
}

var steps = map[string]func(*archiveDrive){
	"durable": (*archiveDrive).waitDurable,
	"index":   (*archiveDrive).rottenIndex,
	"back":    (*archiveDrive).diskReturns,
	"alone":   (*archiveDrive).diskReturnsAlone,
	"loss":    (*archiveDrive).largeLoss,
	"fsck":    (*archiveDrive).fullCheck,
	"scrub":   (*archiveDrive).readsInScrub,
	"replace": (*archiveDrive).replaceDisk,
}

func isStepChosen(step string) bool {
	return *stepNames == "" || slices.Contains(strings.Split(*stepNames, ","), step)
}

// sizedRow returns the row for a name like tiny:200000, or none if it lacks all chosen steps.
func sizedRow(name string) ([]benchmark, error) {
	for step := range strings.SplitSeq(*stepNames, ",") {
		if step != "" && steps[step] == nil {
			return nil, fmt.Errorf("there is no step %q; see -help", step)
		}
	}

	for _, k := range sizedRows {
		size, err := strconv.Atoi(strings.TrimPrefix(name, k.name+":"))
		if err != nil || size < 16 || *diskCount < 1 {
			continue
		}
		todo := slices.DeleteFunc(slices.Clone(k.steps), func(step string) bool { return !isStepChosen(step) })
		if len(todo) == 0 {
			return nil, nil
		}
		return []benchmark{{name, k.about, nil, func(t *trial) {
			a := t.startArchive()
			a.run("fill", func(a *archiveDrive) { k.fill(a, size) })
			for _, step := range todo {
				a.run(step, steps[step])
			}
		}}}, nil
	}
	return nil, fmt.Errorf("there is no row %q with %d disks; sizes begin at 16; see -help", name, *diskCount)
}

// archiveDrive is a drive of a server and a desktop, with all data on further hard disks. Stripes add a third machine.
type archiveDrive struct {
	*trial
	machines        []*machine
	server, desktop *machine
	disks           map[*machine][]*harness.ModelDisk
	gauges          []*usageMonitor

	files fileSet
	full  bool    // the extents have their full size, so times can be extrapolated
	share float64 // bytes of the files that the server holds
	step  string
}

func (t *trial) startArchive() *archiveDrive {
	a := &archiveDrive{trial: t, disks: map[*machine][]*harness.ModelDisk{}}
	for len(a.machines) < 2 || (*stripes && len(a.machines) < 3) {
		// The data directory is as on an SSD. Files in memory would count against the limit.
		m := &machine{home: harness.NewLoopDisk(t, "ext4", 32<<30).Dir}
		m.flags = []string{"--capacity", "1M"}
		a.machines = append(a.machines, m)
		for _, d := range a.newDisks(m) {
			m.flags = append(m.flags, "--disk", d.Dir+offered)
		}
	}

	a.server, a.desktop = a.machines[0], a.machines[1]
	t.start(a.machines...)
	t.ctl(a.server, "scrub", "pause")
	for _, m := range a.machines {
		a.gauges = append(a.gauges, t.limitMemory(m))
	}
	return a
}

func (a *archiveDrive) newDisks(m *machine) []*harness.ModelDisk {
	a.disks[m] = nil
	for range *diskCount {
		a.disks[m] = append(a.disks[m], harness.NewModelDisk(a, 64<<30, harness.HardDisk))
	}
	return a.disks[m]
}

func (a *archiveDrive) run(name string, step func(*archiveDrive)) {
	began := time.Now()
	a.step = name
	step(a)
	a.Logf("%s ended after %.0f s", name, time.Since(began).Seconds())
}

// reportNow reports a figure, and prints it at once.
func (a *archiveDrive) reportNow(name string, value float64) {
	a.report(a.step+": "+name, value)
	a.Logf("%s: %s: %.4g", a.step, name, value)
}

// require notes a wrong result or a missed time limit. The trial goes on, and only that of -bin fails.
func (a *archiveDrive) require(ok bool, what string) bool {
	if !ok {
		a.reportNow("FAILED: "+what, 1)
		if a.system != "base" {
			a.failed.Store(true)
		}
	}
	return ok
}

// pollUntil polls within the time limit, and reports whether it came true.
func (a *archiveDrive) pollUntil(what string, done func() bool) bool {
	for end := time.Now().Add(*limit); !done(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			a.Logf("status: %s; %+v", a.status().Cluster.Reason, a.status().Repair)
			return a.require(false, fmt.Sprint(what, " within ", *limit))
		}
	}
	return true
}

// command runs dfsctl within the time limit, and requires an exit code.
func (a *archiveDrive) command(m *machine, code int, args ...string) []byte {
	ctx, cancel := context.WithTimeout(a.ctx, *limit)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(a.programs(), "dfsctl"), append(args, "--data", m.peer.Data)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if !a.require(cmd.ProcessState.ExitCode() == code, fmt.Sprintf("%s ends with %d in %v", args[0], code, *limit)) {
		a.Logf("dfsctl %v: %v: %.500s %.500s", args, errors.Join(err, ctx.Err()), out, &stderr)
	}
	return out
}

func (a *archiveDrive) wait(m *machine, what ...string) {
	a.command(m, 0, append([]string{"wait", "--timeout", "0"}, what...)...)
}

func (a *archiveDrive) status() admin.Status { return a.server.peer.Status() }

func (a *archiveDrive) up(m *machine, flags ...string) {
	m.peer.Up(flags...)
	a.wait(m, "ready")
}

// settle waits until the log stands still and the peers are nearly idle, but no longer than maxWait.
func (a *archiveDrive) settle(maxWait time.Duration) {
	state := func() (index uint64, seconds float64) {
		for _, g := range a.gauges {
			seconds += g.sample().seconds
		}
		return a.status().Cluster.Index, seconds
	}
	for end := time.Now().Add(min(maxWait, *limit)); time.Now().Before(end); {
		index, seconds := state()
		time.Sleep(settleTime)
		if i, s := state(); i == index && s-seconds < settleTime.Seconds()/5 {
			return
		}
	}
	a.Logf("%s: the peers are still busy", a.step)
}

// stepCost is that of one measurement.
type stepCost struct {
	seconds  float64
	disk     harness.DiskStats // of all the server's hard disks
	received float64           // bytes, by the server
}

// measure reports the time and the memory that work takes. With extents of full size, the disks are slow meanwhile.
func (a *archiveDrive) measure(what string, work func()) (c stepCost) {
	var before []float64
	for i, m := range a.machines {
		before = append(before, a.gauges[i].reset())
		for _, d := range a.disks[m] {
			d.Pace(a.full)
			defer d.Pace(false)
		}
	}

	began := time.Now()
	received := a.server.peer.Received()
	disk := a.diskWork()
	work()
	c = stepCost{time.Since(began).Seconds(), a.diskWork(), float64(a.server.peer.Received() - received)}
	c.disk.Time -= disk.Time
	c.disk.Read -= disk.Read
	c.disk.Written -= disk.Written

	var all resourceUsage
	var further float64
	for i, g := range a.gauges {
		l := g.sample()
		all = resourceUsage{
			seconds: all.seconds + l.seconds,
			peak:    max(all.peak, l.peak),
			mapped:  max(all.mapped, l.mapped),
		}
		further = max(further, l.peak-before[i])
		a.require(!g.exceeded(), "each peer stays below 1 GiB")
	}

	a.Logf("%s: %s: %.2f s, processor %.1f s, disk %.1f s; a peer's peak %.0f MiB (+%.0f), %.0f with mapped files",
		a.step, what, c.seconds, all.seconds, c.disk.Time.Seconds(), all.peak, further, all.mapped)
	what = a.step + ": " + what
	a.report(what+", seconds", c.seconds)
	a.report(what+", seconds of processor time", all.seconds)
	a.report(what+", MiB of a peer at most", all.peak)
	a.report(what+", further MiB", further)
	return c
}

func (a *archiveDrive) diskWork() (sum harness.DiskStats) {
	for _, d := range a.disks[a.server] {
		w := d.Work()
		sum.Time += w.Time
		sum.Read += w.Read
		sum.Written += w.Written
	}
	return sum
}

// reportExtrapolated extrapolates the seconds that the server's share took, for the manual's table.
func (a *archiveDrive) reportExtrapolated(what string, seconds float64) {
	for _, tb := range []float64{2, 8, 20} {
		a.reportNow(fmt.Sprintf("E: hours %s for %.0f TB", what, tb), seconds*tb*1e12/a.share/3600)
	}
}

// flipBit inverts one bit in a file, at a share of its size.
func (a *archiveDrive) flipBit(path string, share float64) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	a.check(err)
	info, err := f.Stat()
	a.check(err)
	b := []byte{0}
	off := int64(float64(info.Size()) * share)
	_, err = f.ReadAt(b, off)
	a.check(err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, off)
	a.check(errors.Join(err, f.Sync(), f.Close()))
}

func (a *archiveDrive) largestFile(paths []string) (path string) {
	var maxSize int64
	for _, name := range paths {
		if info, err := os.Stat(name); err == nil && info.Size() > maxSize {
			path, maxSize = name, info.Size()
		}
	}
	if path == "" {
		a.Fatal("the server has no file that could rot")
	}
	return path
}

func segmentsOn(list ...*harness.ModelDisk) (paths []string) {
	for _, d := range list {
		names, _ := filepath.Glob(filepath.Join(d.Dir, disks.Folder, "*.seg")) // the pattern is valid
		paths = append(paths, names...)
	}
	return paths
}
