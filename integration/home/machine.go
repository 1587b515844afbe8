//go:build linux

package home

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing/synctest"
	"time"

	"dfs/blockstore/disk/disktest"
	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/recovery"
	"dfs/cluster/suspend"
	"dfs/cmd/dfsd/node"
	"dfs/fs/history/trash"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// Hardware describes a machine. Sizes are in bytes.
type Hardware struct {
	Capacity int64 // offered in its data directory; 0: it runs with --no-store
	Disk     int64 // offered on a further disk; 0: it has none
	Link     memnet.Link
	Skew     time.Duration // how far its clock is ahead

	Zone      string
	CopyLater int64 // the rate of its --copy-later
	Vote      cluster.Vote
}

// Machine is a computer that runs dfsd up.
type Machine struct {
	Hardware
	Name           string
	Configure      func(*node.Config) // changes the defaults from the next start on; may be nil
	SurvivalChance float64            // the chance of an unsynced sector or name to survive a power cut

	home          *Home
	dir           string // has all its disks
	host          *memnet.Host
	side          int // of a partition
	token         string
	stop          context.CancelFunc
	stopped       chan struct{}
	daemon        atomic.Pointer[daemon] // the last one that has mounted the drive
	sleepListener atomic.Value           // the suspend.SleepWakeListener of the last daemon

	programs, loops clock.SuspendSimulator // frozen during a sleep
	onlineAt        time.Time              // the end of the last waking

	disks        *disktest.Driver
	rng          *rand.Rand                    // for SurvivalChance
	boots        atomic.Int64                  // power cuts so far
	newestDaemon atomic.Pointer[daemon]        // the last one that was started
	powerCut     atomic.Pointer[briefPowerCut] // a power cut that is ending the newest daemon
}

// Add starts a new machine and waits until it serves. It joins with a token of sponsor, or creates the drive if that is
// nil.
func (h *Home) Add(hw Hardware, sponsor *Machine) *Machine {
	m := h.Build(hw, sponsor)
	m.Start()
	h.Await(m.Name+" serves", m.Ready)
	return m
}

// Build is Add without the Start, which must follow.
func (h *Home) Build(hw Hardware, sponsor *Machine) *Machine {
	name := fmt.Sprint("m", len(h.machines)+1)
	m := &Machine{Hardware: hw, Name: name, home: h, dir: filepath.Join(h.dir, name), host: h.network.Add(hw.Link)}
	h.Logf("%s is new: %s, a further disk of %s, %d Mbit with %v, a clock %v ahead",
		m, cluster.FormatBytes(hw.Capacity), cluster.FormatBytes(hw.Disk), hw.Link.Rate/1e6, hw.Link.Delay, hw.Skew)
	h.Must(os.MkdirAll(m.extraDiskDir(), 0o700))
	m.disks = disktest.NewDriver(m.dir)
	m.rng = rand.New(rand.NewPCG(testenv.FirstSeed(), uint64(len(h.machines))))

	if sponsor != nil {
		h.Must(sponsor.Ctl(func(ctx context.Context, n *node.Node) error {
			token, err := n.CreateToken(ctx, admin.TokenAsk{})
			m.token = token.Text
			return err
		}))
	}

	m.Configure = h.Configure
	h.machines = append(h.machines, m)
	return m
}

func (m *Machine) String() string { return m.Name }

// Stores reports whether the machine holds replicas.
func (m *Machine) Stores() bool { return m.Capacity > 0 }

// IsFar reports whether the machine gets its replicas later.
func (m *Machine) IsFar() bool { return m.CopyLater > 0 }

// Start starts the daemon, and does not wait for it. The test fails if the daemon ends with an error by itself.
func (m *Machine) Start() {
	m.home.Logf("%s starts", m)
	ctx, stop := context.WithCancel(m.loops.Context(context.Background()))
	m.stop = stop
	m.stopped = make(chan struct{})
	go func() {
		defer close(m.stopped)
		err := m.run(ctx)
		for m.awaitRestart(ctx, err) {
			err = m.run(ctx)
		}
		if err != nil && ctx.Err() == nil {
			m.home.Failf("the daemon of %s has ended: %v", m, err)
		}
	}()
}

// awaitRestart reports whether another daemon follows one that has ended with err, and waits until its time has come.
func (m *Machine) awaitRestart(ctx context.Context, err error) bool {
	if cut := m.powerCut.Swap(nil); cut != nil {
		m.prepareRestart(cut.image)
		return clock.Sleep(ctx, cut.downtime)
	}
	if errors.Is(err, fault.NoSpace) && m.disks.Free(m.SystemDisk().dir) < datadir.StartReserve {
		return clock.Sleep(ctx, time.Second) // the service is started again until there is room
	}

	restart := errors.Is(err, recovery.ErrRestart) || (err != nil && m.newestDaemon.Load().mayFail.Load())
	return restart && clock.Sleep(ctx, 100*time.Millisecond)
}

// run runs one daemon.
func (m *Machine) run(ctx context.Context) (err error) {
	d := newDaemon(m)
	ctx, d.stop = context.WithCancel(ctx)
	defer d.stop()
	m.newestDaemon.Store(d)

	cfg := node.Config{
		Name:      m.Name,
		Data:      filepath.Join(m.dir, "data"),
		Mount:     filepath.Join(m.dir, "drive"),
		Listen:    m.host.Addr(9001),
		NoBeacon:  true,
		Token:     m.token,
		Zone:      m.Zone,
		CopyLater: m.CopyLater,
		Capacity:  m.Capacity,
		NoStore:   !m.Stores(),
		Vote:      m.Vote,
		Trash:     trash.DefaultRetention,
		Log:       m.home.logger(m.Name),
		Machine: &node.HostEnvironment{
			ID:          m.Name,
			Network:     m.host,
			Now:         m.Now,
			Kernel:      d,
			Disks:       m.disks,
			Committing:  m.home.checkSynced,
			FollowAddrs: func(context.Context, func([]netip.Addr)) {},
			WatchSleep: func(_ context.Context, s suspend.SleepWakeListener) error {
				m.sleepListener.Store(s)
				return nil
			},
			ListenLocal: func(_, _ string) (net.Listener, error) { return m.host.Listen(m.host.Addr(0)) },
		},
	}
	if m.Disk > 0 {
		cfg.Disks = []disks.DiskSpec{{Path: m.extraDiskDir(), Limit: m.Disk}}
	}
	if m.Configure != nil {
		m.Configure(&cfg)
	}

	d.node, err = node.Open(ctx, cfg)
	if err != nil {
		return err
	}
	if !d.killed.Load() {
		m.token = ""
	}
	return d.node.Run(ctx)
}

// Now returns the time on the machine's clock.
func (m *Machine) Now() time.Time { return time.Now().Add(m.Skew) }

// Stop is dfsd stop.
func (m *Machine) Stop() {
	m.home.Logf("%s stops", m)
	m.halt()
}

// stopTimeout is the time in which a daemon must end. A request for a recovery expires after it.
const stopTimeout = time.Minute

func (m *Machine) halt() {
	m.programs.Thaw()
	m.loops.Thaw()
	m.stop()
	select {
	case <-m.stopped:
	case <-time.After(stopTimeout):
		m.home.Failf("the daemon of %s does not end", m)
	}
}

// Crash kills the daemon.
func (m *Machine) Crash() {
	synctest.Wait()
	m.home.Logf("%s crashes", m)
	image := m.Backup()
	m.isolate()
	m.haltAndRestore(image)
}

// isolate cuts the daemon off from programs and peers. Goroutines cannot be killed, so it must still end.
func (m *Machine) isolate() {
	m.newestDaemon.Load().kill()
	m.host.Move(memnet.Unplugged)
}

// haltAndRestore lets an isolated daemon end, and puts its files back as they were.
func (m *Machine) haltAndRestore(image DiskImage) {
	m.halt()
	m.prepareRestart(image)
}

// prepareRestart prepares the machine for the successor of an isolated daemon.
func (m *Machine) prepareRestart(image DiskImage) {
	m.host.Reset()
	m.host.Move(m.side)
	m.Restore(image)
}

// Sleep suspends the machine, which tells the daemon beforehand if announced is set. Programs stop at their next calls,
// with their open files and locks. They go on first, before the daemon's loops can notice that time has passed. The
// network returns after the time offline.
func (m *Machine) Sleep(announced bool, offline time.Duration) (wake func()) {
	m.home.Logf("%s falls asleep, announced: %v", m, announced)

	listener := m.sleepListener.Load().(suspend.SleepWakeListener)
	if announced {
		listener.Sleep(context.Background())
	}
	m.programs.Freeze()
	m.loops.Freeze()
	m.host.Move(memnet.Unplugged)

	return func() {
		m.home.Logf("%s wakes, and has its network in %v", m, offline)
		m.programs.Thaw()
		time.AfterFunc(time.Millisecond, m.loops.Thaw)
		side := m.side
		time.AfterFunc(offline, func() { m.host.Move(side) })
		m.onlineAt = time.Now().Add(offline + time.Millisecond)
		if announced {
			listener.Wake()
		}
	}
}

// SetSide puts the machine on a side of a partition. All begin on side 0.
func (m *Machine) SetSide(side int) {
	m.home.Logf("%s is on side %d of the network", m, side)
	m.side = side
	m.host.Move(side)
}

// Ctl makes a request to the daemon, as dfsctl does.
func (m *Machine) Ctl(request func(context.Context, *node.Node) error) error {
	d := m.daemon.Load()
	return d.serve(func(ctx context.Context) error {
		defer d.node.Attend(ctx)()
		return request(ctx, d.node)
	})
}

// Status is dfsctl status.
func (m *Machine) Status() (s admin.Status, err error) {
	err = m.Ctl(func(ctx context.Context, n *node.Node) error {
		s, err = n.Status(ctx)
		return err
	})
	return s, err
}

// Ready returns nil if the status says that the mount serves.
func (m *Machine) Ready() error {
	s, err := m.Status()
	if err == nil && !s.Self.Ready {
		return errors.New(s.Self.Reason)
	}
	return err
}

// Healthy returns nil if the status says so.
func (m *Machine) Healthy() error {
	s, err := m.Status()
	if err == nil && s.Cluster.Health != admin.Healthy {
		return fmt.Errorf("%s: %s", s.Cluster.Health, s.Cluster.Reason)
	}
	return err
}
