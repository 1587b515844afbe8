package harness

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Host is a machine of a Net: a network namespace with its cable.
type Host struct {
	net *Net
	n   int
}

// Hosts creates a Net for other programs than dfs. For delays, see Options.Delay.
func Hosts(t testing.TB, count int, delays map[int]time.Duration) (hosts []Host) {
	t.Helper()
	net := newNet(t)
	net.delays = delays
	for i := range count {
		net.addHost(0)
		hosts = append(hosts, Host{net, i + 1})
	}
	return hosts
}

// Host returns the peer's machine. It needs Options.Net.
func (p *Peer) Host() Host { return Host{p.cluster.net, p.number} }

// IP returns the address with which the host was plugged into the switch.
func (h Host) IP() string { return fmt.Sprint("10.9.0.", h.n) }

// Do runs fn on the host. Sockets and processes that fn creates stay there.
func (h Host) Do(fn func() error) error { return h.net.namespaces[h.n-1].run(fn) }

// LimitBandwidth limits the cable to mbit Mbit/s in each direction. Its queues are short, so that pings stay fast and a
// full link loses packets.
func (h Host) LimitBandwidth(mbit int) {
	n := h.net
	n.t.Helper()
	NeedProgram(n.t, "tc", "iproute2")
	for device, ns := range map[string]netNamespace{"eth0": n.uplinks[h.n-1], fmt.Sprint("p", h.n): n.switchNS} {
		n.run(ns, "tc", "qdisc", "replace", "dev", device, "root", "tbf", "rate", fmt.Sprint(mbit, "mbit"),
			"burst", "75kb", "latency", "30ms")
	}
}

// Traffic returns the bytes that the cable has carried since it was plugged in.
func (h Host) Traffic() (sent, received int64) { return h.linkCounters(0) }

// Packets is like Traffic, but counts packets.
func (h Host) Packets() (sent, received int64) { return h.linkCounters(1) }

// linkCounters returns a column of the kernel's counters for each direction.
func (h Host) linkCounters(column int) (sent, received int64) {
	h.net.t.Helper()
	var table []byte
	err := h.Do(func() (err error) {
		table, err = os.ReadFile("/proc/thread-self/net/dev")
		return err
	})

	_, rest, _ := strings.Cut(string(table), "eth0:")
	counters := strings.Fields(rest)
	if len(counters) < 16 {
		h.net.t.Fatalf("no counters of eth0 in %q: %v", table, err)
	}

	received, _ = strconv.ParseInt(counters[column], 10, 64)
	sent, _ = strconv.ParseInt(counters[8+column], 10, 64)
	return sent, received
}

// LimitBandwidth limits the peer's cable, see Host.LimitBandwidth.
func (p *Peer) LimitBandwidth(mbit int) { p.Host().LimitBandwidth(mbit) }

// Received returns the bytes that the peer's cable has brought since it was plugged in.
func (p *Peer) Received() int64 {
	_, received := p.Host().Traffic()
	return received
}
