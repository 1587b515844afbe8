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

// linkConditions has the delay and loss of the packets that a peer sends.
type linkConditions struct {
	delay time.Duration
	loss  float64 // share of the packets
}

// SetDelayAndLoss delays every packet between two peers, in each direction, and drops a share of them. It needs
// Options.LossyLinks.
func (c *Cluster) SetDelayAndLoss(delay time.Duration, loss float64) {
	c.net.conditions.Store(&linkConditions{delay, loss})
}

// Delay changes the delay of the host's cable, in each direction. The cable must have begun with a delay.
func (h Host) Delay(d time.Duration) { h.net.cableDelays[h.n].Store(int64(d)) }

// addDelayedCable is like addCable, but this process carries the packets: not every kernel can delay them (netem).
func (n *Net) addDelayedCable(near netNamespace, nearName string, far netNamespace, farName, addr string) {
	n.t.Helper()
	var wg sync.WaitGroup
	n.t.Cleanup(wg.Wait)
	nearTap, farTap := n.newTap(near, nearName), n.newTap(far, farName)

	random := rand.New(rand.NewPCG(1, uint64(len(n.namespaces))))
	cableDelay := new(atomic.Int64)
	cableDelay.Store(int64(n.delays[len(n.namespaces)]))
	n.cableDelays[len(n.namespaces)] = cableDelay
	currentDelay := func() time.Duration { return time.Duration(cableDelay.Load()) }

	wg.Go(func() { forwardPackets(nearTap, farTap, func() (time.Duration, bool) { return currentDelay(), false }) })
	wg.Go(func() {
		forwardPackets(farTap, nearTap, func() (time.Duration, bool) {
			if conditions := n.conditions.Load(); conditions != nil {
				return currentDelay() + conditions.delay, random.Float64() < conditions.loss
			}
			return currentDelay(), false
		})
	})
	n.connect(near, nearName, far, farName, addr)
}

// newTap creates a network device whose packets are read from the returned file, and written to it.
func (n *Net) newTap(ns netNamespace, name string) (f *os.File) {
	n.t.Helper()
	err := ns.run(func() error {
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

// forwardPackets passes packets on in their order, until from is closed. decideFate delays or drops each.
func forwardPackets(from, to *os.File, decideFate func() (delay time.Duration, lost bool)) {
	type packet struct {
		due   time.Time
		bytes []byte
	}

	queue := make(chan packet, 1<<14)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(queue)
	wg.Go(func() {
		for p := range queue {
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
		if delay, lost := decideFate(); !lost {
			queue <- packet{time.Now().Add(delay), slices.Clone(buf[:size])}
		}
	}
}
