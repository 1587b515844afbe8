//go:build linux

package home

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"dfs/cmd/dfsd/node"
	"dfs/fs/drive"
	"dfs/fs/vfs"
)

// ErrOff is the answer of a machine that sleeps, or has no daemon.
var ErrOff = errors.New("no daemon runs")

// daemon is one run of dfsd. It admits requests while its drive is mounted.
type daemon struct {
	*kernel
	machine *Machine
	node    *node.Node
	mounted context.Context
	unmount context.CancelFunc
	stop    context.CancelFunc
	killed  atomic.Bool
	mayFail atomic.Bool // a disk has given it an error

	admitMu  sync.Mutex // orders new requests and the unmount
	requests sync.WaitGroup
}

var (
	_ drive.FakeKernelMounter = (*daemon)(nil)
	_ drive.OSMountFrontend   = (*daemon)(nil)
)

func newDaemon(m *Machine) *daemon {
	d := &daemon{machine: m}
	d.mounted, d.unmount = context.WithCancel(context.Background())
	return d
}

func (d *daemon) Mount(fs *vfs.FS) drive.OSMountFrontend {
	d.kernel = newKernel(fs)
	d.machine.daemon.Store(d)
	d.machine.home.daemons.Store(d.node.FileAdminService.ID.ID(), d)
	return d
}

func (d *daemon) Run(ctx context.Context) error {
	defer d.requests.Wait()
	select {
	case <-ctx.Done():
	case <-d.mounted.Done():
	}
	return d.Unmount()
}

func (d *daemon) Unmount() error {
	d.admitMu.Lock()
	defer d.admitMu.Unlock()
	d.unmount()
	return nil
}

// kill makes all pending and later requests fail with ErrOff.
func (d *daemon) kill() { d.killed.Store(true) }

// serve runs a request. d may be nil.
func (d *daemon) serve(request func(context.Context) error) error {
	if d == nil || !d.admitRequest() {
		return ErrOff
	}
	defer d.requests.Done()

	ctx, cancel := context.WithTimeout(d.mounted, AwaitTimeout)
	defer cancel()
	if err := request(ctx); !d.killed.Load() {
		return err
	}
	return ErrOff
}

func (d *daemon) admitRequest() bool {
	d.admitMu.Lock()
	defer d.admitMu.Unlock()
	if d.mounted.Err() != nil || d.killed.Load() || d.machine.programs.Frozen() {
		return false
	}
	d.requests.Add(1)
	return true
}
