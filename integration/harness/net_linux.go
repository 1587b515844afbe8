package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

// peerPort is the port on which every peer of a Net listens.
const peerPort = 9001

// Net is a cluster's own ethernet. Each peer has a network namespace and a cable to a switch. The switch is a namespace
// too, and can drop packets from one peer to another. None of them has a name, so they disappear with the test's
// process, however it ends.
type Net struct {
	t          testing.TB
	switchNS   netNamespace   // the switch, with the ports p1, p2, ... for the peers
	namespaces []netNamespace // one for each peer
	uplinks    []netNamespace // for each peer, the one with the cable to the switch: its own, or that of its router

	lossyLinks  bool                  // the cables to the switch are long ones
	delays      map[int]time.Duration // see Options.Delay
	cableDelays map[int]*atomic.Int64 // the present delay of each long cable, see Host.Delay
	conditions  atomic.Pointer[linkConditions]
}

// DialBarrier keeps others from dialling a peer that can dial them.
type DialBarrier int

const (
	NAT      DialBarrier = iota + 1 // a router that translates addresses
	Firewall                        // one that drops every connection from outside
)

// netNamespace is a network namespace that exists while its descriptor is open.
type netNamespace struct{ *os.File }

// NeedNet skips the test on machines that cannot create network namespaces.
func NeedNet(t testing.TB) {
	t.Helper()
	testenv.Need(t, testenv.Networks)
	NeedProgram(t, "ip", "iproute2")
	NeedProgram(t, "nft", "nftables")
}

func newNet(t testing.TB) *Net {
	t.Helper()
	NeedNet(t)
	n := &Net{t: t, cableDelays: map[int]*atomic.Int64{}}
	n.switchNS = n.newNamespace()
	n.run(n.switchNS, "ip", "link", "add", "switch", "type", "bridge")
	n.run(n.switchNS, "ip", "link", "set", "switch", "up")
	n.run(n.switchNS, "nft", `add table bridge cable
		add set bridge cable cut { type ifname . ifname; }
		add chain bridge cable forward { type filter hook forward priority 0; }
		add rule bridge cable forward iifname . oifname @cut drop`)
	return n
}

// newNamespace creates a network namespace.
func (n *Net) newNamespace() netNamespace {
	n.t.Helper()
	var ns netNamespace
	err := onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		f, err := os.Open("/proc/thread-self/ns/net")
		ns = netNamespace{f}
		return err
	})
	if err != nil {
		SkipOrFail(n.t, "no network namespaces here: "+err.Error())
	}
	n.t.Cleanup(func() { ns.Close() })
	return ns
}

// addHost creates the namespace and the cable of one more peer, and returns its address.
func (n *Net) addHost(barrier DialBarrier) string {
	n.t.Helper()
	ns := n.newNamespace()
	n.namespaces = append(n.namespaces, ns)
	i := len(n.namespaces)

	cable := fmt.Sprintf("p%d", i)
	uplink := ns
	if barrier == NAT {
		uplink = n.newNamespace() // the router
	}
	n.uplinks = append(n.uplinks, uplink)

	addr := fmt.Sprintf("10.9.0.%d", i)
	if n.lossyLinks || n.delays[i] > 0 {
		n.addDelayedCable(n.switchNS, cable, uplink, "eth0", addr)
	} else {
		n.addCable(n.switchNS, cable, uplink, "eth0", addr)
	}
	n.run(n.switchNS, "ip", "link", "set", cable, "master", "switch")

	switch barrier {
	case Firewall:
		n.run(ns, "nft", `add table ip wall
			add chain ip wall in { type filter hook input priority 0; policy drop; }
			add rule ip wall in iifname lo accept
			add rule ip wall in ct state established,related accept`)
	case NAT:
		n.run(uplink, "nft", `add table ip router
			add chain ip router out { type nat hook postrouting priority 100; }
			add rule ip router out oifname eth0 masquerade`)
		n.run(uplink, "sysctl", "-qw", "net.ipv4.ip_forward=1")
		addr = "192.168.7.2" // the same behind every router, as in many homes
		n.addCable(uplink, "home", ns, "eth0", addr)
		n.run(uplink, "ip", "addr", "add", "192.168.7.1/24", "dev", "home")
		n.run(ns, "ip", "route", "add", "default", "via", "192.168.7.1")
	}
	return fmt.Sprintf("%s:%d", addr, peerPort)
}

// addCable connects two namespaces. The far end gets an address.
func (n *Net) addCable(near netNamespace, nearName string, far netNamespace, farName, addr string) {
	n.t.Helper()
	n.run(near, "ip", "link", "add", nearName, "type", "veth", "peer", "name", farName, "netns",
		fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), far.Fd()))
	n.connect(near, nearName, far, farName, addr)
}

// connect switches both ends of a cable on.
func (n *Net) connect(near netNamespace, nearName string, far netNamespace, farName, addr string) {
	n.t.Helper()
	n.run(near, "ip", "link", "set", nearName, "up")
	n.run(far, "ip", "link", "set", "lo", "up")
	n.run(far, "ip", "addr", "add", addr+"/24", "dev", farName)
	n.run(far, "ip", "link", "set", farName, "up")
}

// run runs a program in a namespace.
func (n *Net) run(ns netNamespace, name string, args ...string) {
	n.t.Helper()
	var out []byte
	err := ns.run(func() (err error) {
		out, err = exec.Command(name, args...).CombinedOutput()
		return err
	})
	if err != nil {
		n.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}

// run runs fn on a thread inside the namespace. Processes that fn starts are inside too.
func (n netNamespace) run(fn func() error) error {
	return onThread(func() error {
		if err := unix.Setns(int(n.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return fn()
	})
}

// onThread runs fn on a new thread, which ends afterwards.
func onThread(fn func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		err := errors.New("did not return")
		defer func() { done <- err }()
		err = fn()
	}()
	return <-done
}

// CutOneWay drops packets from one peer to another.
func (c *Cluster) CutOneWay(from, to int) {
	c.t.Helper()
	c.net.run(c.net.switchNS, "nft", "add", "element", "bridge", "cable", "cut", fmt.Sprintf("{ p%d . p%d }", from, to))
}

// Cut drops all packets between two peers.
func (c *Cluster) Cut(a, b int) {
	c.t.Helper()
	c.net.run(c.net.switchNS, "nft", "add", "element", "bridge", "cable", "cut",
		fmt.Sprintf("{ p%d . p%d, p%d . p%d }", a, b, b, a))
}

// Isolate drops all packets between the group and the other peers.
func (c *Cluster) Isolate(group ...int) {
	c.t.Helper()
	var pairs []string
	inGroup := map[int]bool{}
	for _, i := range group {
		inGroup[i] = true
	}

	for a := range len(c.peers) {
		for b := range len(c.peers) {
			if inGroup[a+1] != inGroup[b+1] {
				pairs = append(pairs, fmt.Sprintf("p%d . p%d", a+1, b+1))
			}
		}
	}
	c.net.run(c.net.switchNS, "nft", "add", "element", "bridge", "cable", "cut", "{ "+strings.Join(pairs, ", ")+" }")
}

// Heal ends all cuts.
func (c *Cluster) Heal() {
	c.t.Helper()
	c.net.run(c.net.switchNS, "nft", "flush", "set", "bridge", "cable", "cut")
}

// Route makes the switch a router between networks, 10.7.N.0/24 each. Broadcasts end there if the peers are also cut
// off from each other, see Isolate.
func (c *Cluster) Route(networks ...int) {
	c.t.Helper()
	c.net.run(c.net.switchNS, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0",
		"net.ipv4.conf.switch.send_redirects=0")
	for _, n := range networks {
		c.net.run(c.net.switchNS, "ip", "addr", "add", fmt.Sprintf("10.7.%d.254/24", n), "dev", "switch")
	}
}

// Renumber moves all machines and routers at the switch to the network 10.9.N.0/24.
func (c *Cluster) Renumber(network int) {
	c.t.Helper()
	for i, ns := range c.net.uplinks {
		c.net.run(ns, "ip", "-4", "addr", "flush", "dev", "eth0")
		c.net.run(ns, "ip", "addr", "add", fmt.Sprintf("10.9.%d.%d/24", network, i+1), "dev", "eth0")
	}
}

// Move gives a peer another address, in a network of Route, and returns it.
func (p *Peer) Move(network int) string {
	p.cluster.t.Helper()
	addr := fmt.Sprintf("10.7.%d.%d", network, p.number)
	ns := p.cluster.net.namespaces[p.number-1]
	p.cluster.net.run(ns, "ip", "addr", "flush", "dev", "eth0")
	p.cluster.net.run(ns, "ip", "addr", "add", addr+"/24", "dev", "eth0")
	p.cluster.net.run(ns, "ip", "route", "add", "default", "via", fmt.Sprintf("10.7.%d.254", network))
	return addr
}
