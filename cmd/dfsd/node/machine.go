package node

import (
	"context"
	"net"
	"net/netip"
	"os"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/suspend"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/addr"
	"dfs/net/localrpc"
	"dfs/net/peer"
	"dfs/net/procstat"
)

// HostEnvironment is the network, the clock, the kernel and the disks of a peer. Besides these, a peer uses only timers
// and beacons. So with Config.NoBeacon and a HostEnvironment in memory, it runs on the fake clock of testing/synctest.
type HostEnvironment struct {
	ID      string // replicas prefer different machines
	Network peer.Network
	Now     func() time.Time        // the wall clock that stamps files, log entries and scheduled snapshots
	Kernel  drive.FakeKernelMounter // nil: the operating system mounts the drive
	Disks   disk.Interceptor        // nil: files are on the disks of the operating system
	NoAES   bool                    // the processor has no instructions for AES

	FollowAddrs func(context.Context, func([]netip.Addr))              // see addr.Follow
	WatchSleep  func(context.Context, suspend.SleepWakeListener) error // see suspend.Watch
	ListenLocal func(dir, name string) (net.Listener, error)           // see localrpc.Listen
	Committing  func(meta.Commit)                                      // see vfs.Options
	Describe    func(thread uint32) procstat.Process                   // see vfs.Options
}

// thisMachine returns the machine on which this process runs.
func thisMachine() *HostEnvironment {
	return &HostEnvironment{
		ID:          hostID(),
		Network:     peer.SystemNetwork{},
		Now:         time.Now,
		NoAES:       !crypt.HasAES(),
		FollowAddrs: addr.Follow,
		WatchSleep:  suspend.Watch,
		ListenLocal: localrpc.Listen,
	}
}

func hostID() string {
	if b, err := os.ReadFile("/etc/machine-id"); err == nil && len(b) > 8 {
		return string(b[:min(len(b)-1, 32)])
	}
	h, _ := os.Hostname()
	return h
}
