package harness

import (
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// linkConditions is what long cables do to the packets that a peer sends.
type linkConditions struct {
	delay time.Duration
	loss  float64 // share of the packets
}

// SetDelayAndLoss delays every packet between two peers, in each direction, and drops a share of them. It needs
// Options.Far.
func (c *Cluster) SetDelayAndLoss(delay time.Duration, loss float64) {
	c.net.distance.Store(&linkConditions{delay, loss})
}

// Delay changes the delay of the host's cable, in each direction. The cable must have begun with a delay.
func (h Host) Delay(d time.Duration) { h.net.cableDelays[h.n].Store(int64(d)) }

// addDelayedCable is like cable, but this process carries the packets, because not every kernel can delay them (netem).
func (n *Net) addDelayedCable(near netNamespace, nearName string, far netNamespace, farName, addr string) {
	n.t.Helper()
	var work sync.WaitGroup
	n.t.Cleanup(work.Wait)
	a, b := n.newTap(near, nearName), n.newTap(far, farName)

	random := rand.New(rand.NewPCG(1, uint64(len(n.namespaces))))
	length := new(atomic.Int64)
	length.Store(int64(n.delays[len(n.namespaces)]))
	n.cableDelays[len(n.namespaces)] = length
	own := func() time.Duration { return time.Duration(length.Load()) }

	work.Go(func() { forwardPackets(a, b, func() (time.Duration, bool) { return own(), false }) })
	work.Go(func() {
		forwardPackets(b, a, func() (time.Duration, bool) {
			if d := n.distance.Load(); d != nil {
				return own() + d.delay, random.Float64() < d.loss
			}
			return own(), false
		})
	})
	n.connect(near, nearName, far, farName, addr)
}

// newTap creates a network device whose packets are read from the returned file, and written to it.
func (n *Net) newTap(s netNamespace, name string) (f *os.File) {
	n.t.Helper()
	err := s.run(func() error {
		device, err := unix.NewIfreq(name)
		if err != nil {
			return err
		}
		device.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)

		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		if err != nil {
			return err
		}
		if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, device); err != nil {
			unix.Close(fd)
			return err
		}
		f = os.NewFile(uintptr(fd), name)
		return nil
	})
	if err != nil {
		SkipOrFail(n.t, "no tap devices here: "+err.Error())
	}
	n.t.Cleanup(func() { f.Close() })
	return f
}

// forwardPackets passes packets on in their order, until from is closed. fate decides on each.
func forwardPackets(from, to *os.File, fate func() (delay time.Duration, lost bool)) {
	type packet struct {
		due   time.Time
		bytes []byte
	}

	cable := make(chan packet, 1<<14)
	var work sync.WaitGroup
	defer work.Wait()
	defer close(cable)
	work.Go(func() {
		for p := range cable {
			if wait := time.Until(p.due); wait > 0 {
				<-time.After(wait)
			}
			_, _ = to.Write(p.bytes) // the device may be down
		}
	})

	for buf := make([]byte, 1<<16); ; {
		size, err := from.Read(buf)
		if err != nil {
			return
		}
		if delay, lost := fate(); !lost {
			cable <- packet{time.Now().Add(delay), slices.Clone(buf[:size])}
		}
	}
}
