package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// unshaped is a rate in Mbit/s that limits nothing.
const unshaped = 20_000

// machine is one computer of a home.
type machine struct {
	mbit   int                // of its link; 0: no limit
	delay  time.Duration      // of its link, in each direction
	disk   *harness.ModelDisk // nil: memory
	home   string             // without a disk: a directory instead of memory
	laptop bool               // stores nothing
	noAES  bool               // dfs does not use the AES instructions of its processor
	flags  []string           // for dfsd

	// These are set at the start.
	host  harness.Host
	mount string
	peer  *harness.Peer // only with dfs
}

// dataDir returns a directory on the machine's disk that does not exist yet.
func (m *machine) dataDir(t *trial) string {
	if m.home != "" {
		return filepath.Join(m.home, "data")
	}
	if m.disk != nil {
		return filepath.Join(m.disk.Dir, "data")
	}
	return filepath.Join(t.TempDir(), "data")
}

func (m *machine) connect(h harness.Host) {
	m.host = h
	if m.mbit > 0 {
		h.LimitBandwidth(m.mbit)
	}
}

func delays(machines []*machine) map[int]time.Duration {
	all := map[int]time.Duration{}
	for i, m := range machines {
		all[i+1] = m.delay
	}
	return all
}

// connectAll connects the machines for another system than dfs.
func (t *trial) connectAll(machines []*machine) {
	for i, h := range harness.Hosts(t, len(machines), delays(machines)) {
		machines[i].connect(h)
	}
}

// mountedDrive is a file system that is mounted on several machines.
type mountedDrive struct {
	t        *trial
	machines []*machine
	// lacking counts the extents or chunks of a file that have fewer good copies.
	lacking func(m *machine, name string, copies int) int
}

// start runs the trial's system on the machines. The first one leads.
func (t *trial) start(machines ...*machine) mountedDrive {
	switch t.system {
	case "sshfs":
		t.startSSHFS(machines)
		return mountedDrive{t: t, machines: machines}
	case "syncthing":
		t.startSyncthing(machines)
		return mountedDrive{t: t, machines: machines}
	case "moosefs":
		t.startMooseFS(machines)
		return mountedDrive{t, machines, t.lackingChunks}
	}

	opts := harness.Options{
		Net:         true,
		ProgramsDir: t.programs(),
		Delay:       delays(machines),
		DataOf:      func(n int) string { return machines[n-1].dataDir(t) },
	}
	if t.system == "dfs" {
		opts.Args = strings.Fields(*flags)
	}

	c := harness.Start(t, 0, opts)
	for _, m := range machines {
		if m.laptop {
			m.flags = slices.Concat(m.flags, []string{"--no-store"})
		}
		if m.noAES {
			t.check(os.Setenv("GODEBUG", "cpu.aes=off"))
		}
		m.peer = c.AddWithFlags(m.flags...)
		t.check(os.Unsetenv("GODEBUG"))
		m.mount = m.peer.Mount
		m.connect(m.peer.Host())
		t.saveLog(m.peer.Name(), m.peer.Log)
	}

	c.WaitHealthy()
	return mountedDrive{t, machines, t.lackingExtents}
}

// startHome starts the home of docs/guide.md, and a laptop. Only the server votes.
func (t *trial) startHome(server, desktop, laptop *machine) mountedDrive {
	laptop.laptop = true
	d := t.start(server, desktop, laptop)
	if server.peer != nil && server.peer.Status().Cluster.Voters != 1 {
		t.Fatal("the home has more than one vote")
	}
	return d
}

// shortenWait sets a waiting time of the daemons that start from now on, unless -patient is given. It returns the time
// that applies.
func (t *trial) shortenWait(variable string, shipped, short time.Duration) time.Duration {
	if *patient {
		return shipped
	}
	t.check(os.Setenv(variable, short.String()))
	return short
}

// storeOld stores files on the second machine, and lists them on the first. No mount has them to itself afterwards.
func (d mountedDrive) storeOld(s fileSet) {
	d.t.check(s.write(d.machines[1].mount))
	d.awaitDurable(d.machines[1], s)
	d.t.await("the files", func() bool {
		list, _ := os.ReadDir(filepath.Join(d.machines[0].mount, s.dir))
		return len(list) == s.count
	})
}

// programs returns the directory with the trial's version of dfs.
func (t *trial) programs() string {
	dir := *bin
	if t.system == "base" {
		dir = *base
	}
	dir, err := filepath.Abs(dir)
	t.check(err)
	return dir
}

func (t *trial) ctl(m *machine, args ...string) {
	if out, code := m.peer.Ctl(args...); code != 0 {
		t.Fatalf("dfsctl %v: %s", args, out)
	}
}

func (t *trial) extents(m *machine, name string) []admin.Extent {
	where, err := m.peer.Admin.Where(t.ctx, "/"+name)
	if err != nil || len(where.Extents) == 0 || where.Next != 0 {
		t.Fatalf("cannot list all extents of %s: %v", name, err)
	}
	return where.Extents
}

// storedBytes returns the bytes of the files that are stored on a peer.
func (t *trial) storedBytes(m *machine, s fileSet) (bytes float64) {
	self := m.peer.Status().Self.ID
	for _, name := range s.names() {
		for _, e := range t.extents(m, name) {
			if slices.ContainsFunc(e.Replicas, func(r admin.Replica) bool { return r.Peer == self }) {
				bytes += float64(e.Blocks) * blockstore.Size
			}
		}
	}
	return bytes
}

func (t *trial) lackingExtents(m *machine, name string, copies int) (lacking int) {
	for _, e := range t.extents(m, name) {
		good := slices.DeleteFunc(e.Replicas, func(r admin.Replica) bool { return r.State != "ok" })
		if len(good) < copies {
			lacking++
		}
	}
	return lacking
}

// mkdir creates the directory of the files on the second machine if -old-dir asks for that.
func (d mountedDrive) mkdir(s fileSet) {
	if *oldDir {
		d.t.check(os.Mkdir(filepath.Join(d.machines[1].mount, s.dir), 0o755))
		_, err := os.ReadDir(filepath.Join(d.machines[0].mount, s.dir)) // ends the delegation
		d.t.check(err)
	}
}

// awaitDurable waits until dfs has synced all copies. MooseFS has no such call.
func (d mountedDrive) awaitDurable(m *machine, s fileSet) {
	if m.peer != nil {
		d.t.ctl(m, "wait", "durable", filepath.Join(m.mount, s.dir), "--timeout", timeout.String())
	}
}

// countUnderReplicated counts the extents or chunks of the files that have fewer good copies now.
func (d mountedDrive) countUnderReplicated(m *machine, s fileSet, copies int) (count int) {
	for _, name := range s.names() {
		count += d.lacking(m, name, copies)
	}
	return count
}

// verify lifts the limits of the hardware, and checks bytes and copies. The reader should not have them in its cache.
func (d mountedDrive) verify(reader *machine, copies int, sets ...fileSet) {
	for _, m := range d.machines {
		m.host.LimitBandwidth(unshaped)
		if m.disk != nil {
			m.disk.Pace(false)
		}
	}
	for _, s := range sets {
		d.t.check(s.read(reader.mount))
		d.t.await("the copies of "+s.dir, func() bool { return d.countUnderReplicated(reader, s, copies) == 0 })
	}
}
