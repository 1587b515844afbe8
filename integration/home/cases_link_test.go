//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

// linkBytes returns how many bytes m has "sent" or "received".
func linkBytes(m *Machine, direction string) (sum float64) {
	metrics := func(_ context.Context, n *node.Node) ([]admin.Metric, error) { return n.Metrics(), nil }
	for _, metric := range mustCtl(m, metrics) {
		if metric.Name == "dfs_link_"+direction+"_bytes_total" {
			sum += metric.Value
		}
	}
	return sum
}

func TestBytesCrossLinkOfLaptopOnce(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		h.Add(serverHardware, a)
		laptop := h.Add(Hardware{Link: serverHardware.Link}, a)
		h.Await("the drive is healthy", laptop.Healthy)
		film := newRandomSource(1).bytes(24 * miB)

		expectSentOnce := func(direction string, program func(Mount) error) {
			before := linkBytes(laptop, direction)
			h.Must(laptop.Use(program))
			ratio := (linkBytes(laptop, direction) - before) / float64(len(film))
			if ratio < 1 || ratio > 1.05 {
				t.Errorf("the laptop has %s %.2f bytes for each byte", direction, ratio)
			}
		}

		expectSentOnce("sent", func(d Mount) error {
			for i := range 8 {
				h.Must(d.SaveFile(fmt.Sprint("/photo", i), film[:len(film)/8]))
			}
			return nil
		})
		expectSentOnce("sent", func(d Mount) error { return d.SaveFile("/film", film) })
		for _, e := range extentsOf(laptop, "/film") {
			if len(e.Replicas) != 2 || !e.Safe {
				h.Failf("after the close: %+v", e)
			}
		}

		expectSentOnce("received", func(d Mount) error {
			got, err := d.ReadFile("/film")
			if err == nil && !bytes.Equal(got, film) {
				h.Failf("the laptop reads other bytes")
			}
			return err
		})
	})
}

func TestSaveSurvivesCrashOfForwardingPeer(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	Run(t, func(h *Home) {
		a := h.Add(serverHardware, nil)
		servers := []*Machine{a, h.Add(serverHardware, a), h.Add(serverHardware, a)}
		laptop := h.Add(Hardware{Link: memnet.Link{Rate: 10 * mbit}}, a)
		h.Await("the drive is healthy", laptop.Healthy)

		saveResult := make(chan error, 1)
		go func() {
			saveResult <- laptop.Use(func(d Mount) error {
				return d.SaveFile("/photo", newRandomSource(1).bytes(4*miB))
			})
		}()

		var forwarder *Machine
		for forwarder == nil || linkBytes(forwarder, "sent") < miB {
			time.Sleep(100 * time.Millisecond)
			if len(saveResult) > 0 {
				h.Failf("no holder has forwarded: %v", <-saveResult)
			}
			forwarder = slices.MaxFunc(servers, func(a, b *Machine) int {
				return cmp.Compare(linkBytes(a, "sent"), linkBytes(b, "sent"))
			})
		}

		forwarder.Crash()
		h.Must(<-saveResult)
		for _, e := range extentsOf(laptop, "/photo") {
			if len(e.Replicas) != 2 || e.Replicas[0].State != "ok" || e.Replicas[1].State != "ok" {
				h.Failf("after the close: %+v", e)
			}
		}
	})
}

func TestWritesAvoidPeerOnSlowLink(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	for _, rate := range []int64{100 * mbit, 1000 * mbit} {
		Run(t, func(h *Home) {
			fastHardware, slowHardware := serverHardware, serverHardware
			fastHardware.Link.Rate, slowHardware.Link.Rate = rate, rate/10
			a := h.Add(fastHardware, nil)
			h.Add(fastHardware, a)
			slow := h.Add(slowHardware, a)
			slowStatus, err := slow.Status()
			h.Must(err)
			laptop := h.Add(Hardware{Link: fastHardware.Link}, a)

			for _, writer := range []*Machine{a, laptop} {
				h.Await("the drive is healthy", writer.Healthy)
				path := "/" + writer.Name
				h.Must(writer.Use(func(d Mount) error { return d.SaveFile(path, newRandomSource(1).bytes(16*miB)) }))
				for _, e := range extentsOf(writer, path) {
					if r := e.Replicas; len(r) != 2 || r[0].Peer == slowStatus.Self.ID ||
						r[1].Peer == slowStatus.Self.ID {
						t.Errorf("%d Mbit: %s has written %+v", rate/mbit, writer, e)
					}
				}
			}

			if got := linkBytes(slow, "received"); got > 6*miB {
				t.Errorf("%d Mbit: the slow peer has got %.0f bytes, which is more than probes", rate/mbit, got)
			}
		})
	}
}

// The leader learns of a receiver's earlier restart only in the middle of a long batch, and must repeat that batch.
func TestLeaveCompletesWithSlowRestartedReceiver(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	Run(t, func(h *Home) {
		slowHardware := serverHardware
		slowHardware.Link.Rate = 2 * mbit
		leader := h.Add(serverHardware, nil)
		slow := h.Add(slowHardware, leader)
		s := &scenario{Home: h, rng: newRandomSource(1), members: []*Machine{leader, slow}}
		save := func(path string, size int) {
			s.Must(leader.Use(func(d Mount) error { return d.SaveFile(path, s.rng.bytes(size)) }))
		}

		s.awaitHealth()
		save("/photo", miB)
		leaver := h.Add(serverHardware, leader)
		s.members = append(s.members, leaver)
		s.awaitHealth()

		slow.Stop()
		save("/film", 8*miB)
		slow.Start()
		s.awaitHealth()

		s.leaveCluster(leaver)
		s.awaitHealth()
	})
}

// The first burst on a thin link delays the pings to all peers, before any frame is seen to crawl. It is one put that
// is too small to count as load, or the probes before a large one.
func TestFsyncGetsAllCopiesDuringFirstBurst(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	for _, size := range []int{400 << 10, miB} {
		for phase := time.Duration(0); phase < 100*time.Millisecond; phase += 25 * time.Millisecond {
			Run(t, func(h *Home) {
				slowHardware := serverHardware
				slowHardware.Link = memnet.Link{Rate: 2 * mbit, Delay: 10 * time.Millisecond}
				a := h.Add(slowHardware, nil)
				for range 3 {
					h.Add(slowHardware, a)
				}
				h.Await("the drive is healthy", a.Healthy)

				save := func(path string, size int, delay time.Duration) {
					err := a.Use(func(d Mount) error {
						return d.Create(path, func(f File) error {
							time.Sleep(delay)
							return cmp.Or(f.WriteAt(newRandomSource(1).bytes(size), 0), f.Sync())
						})
					})
					if extents := extentsOf(a, path); err != nil || len(extents[0].Replicas) != 2 {
						t.Errorf("%d bytes at %v: %v, %+v", size, delay, err, extents)
					}
				}

				var background sync.WaitGroup
				background.Go(func() { save("/photo", size, phase) })
				save("/letter", 40_000, phase+600*time.Millisecond)
				background.Wait()
			})
		}
	}
}

// With --when-cut-off wait, a cut in the middle of a request for bytes only delays a program.
func TestWhenCutOffWaitSurvivesLongNetworkOutage(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	Run(t, func(h *Home) {
		_, laptop := startRemoteLaptopHome(h, 20*mbit)
		laptop.Configure = func(c *node.Config) { c.WhenCutOff = "wait" }
		laptop.Stop()
		laptop.Start()
		h.Await("the drive is healthy", laptop.Healthy)

		save := func(d Mount) error { return d.SaveFile("/film", newRandomSource(1).bytes(4*miB)) }
		read := func(d Mount) error { _, err := d.ReadFile("/film"); return err }
		for i, program := range []func(Mount) error{save, read} {
			start := time.Now()
			time.AfterFunc(500*time.Millisecond, func() { laptop.host.Move(memnet.Unplugged) })
			time.AfterFunc(90*time.Second, func() { laptop.host.Move(0) })
			if err := laptop.Use(program); err != nil || time.Since(start) < 90*time.Second {
				h.Failf("program %d has ended after %v: %v", i, time.Since(start), err)
			}
			h.Await("the drive is healthy", laptop.Healthy)
		}
	})
}

// A cut that is shorter than --cut-off-after only delays the programs of a laptop.
func TestShortNetworkOutageCausesNoErrors(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	Run(t, func(h *Home) {
		_, laptop := startRemoteLaptopHome(h, 20*mbit)
		photo := newRandomSource(1).bytes(miB)
		saved := 0
		save := func(d Mount) error { saved++; return d.SaveFile(fmt.Sprint("/photo", saved), photo) }
		read := func(d Mount) error { _, err := d.ReadFile("/photo1"); return err }

		for _, cut := range []time.Duration{2 * time.Second, 7 * time.Second, 11 * time.Second} {
			for i, program := range []func(Mount) error{save, read} {
				time.AfterFunc(300*time.Millisecond, func() { laptop.host.Move(memnet.Unplugged) })
				time.AfterFunc(300*time.Millisecond+cut, func() { laptop.host.Move(0) })
				for end := time.Now().Add(cut + 5*time.Second); time.Now().Before(end); time.Sleep(time.Second / 4) {
					if err := laptop.Use(program); err != nil {
						t.Errorf("program %d in a cut of %v: %v", i, cut, err)
					}
				}
			}
		}
	})
}
