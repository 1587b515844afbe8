//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/fs/meta"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

const remoteRoundTrip = 40 * time.Millisecond

// startRemoteLaptopHome returns one of two servers, and a laptop that is a remoteRoundTrip away from them.
func startRemoteLaptopHome(h *Home, rate int64) (pc, laptop *Machine) {
	fast := serverHardware
	fast.Link.Rate = 1000 * mbit
	pc = h.Add(fast, nil)
	h.Add(fast, pc)
	laptop = h.Add(Hardware{Link: memnet.Link{Rate: rate, Delay: remoteRoundTrip/2 - fast.Link.Delay}}, pc)
	h.Await("the drive is healthy", laptop.Healthy)
	return pc, laptop
}

const letterBytes = 4000

func letterContent(name string) []byte { return bytes.Repeat([]byte(name), letterBytes)[:letterBytes] }

// writePackedLetters writes small files into /letters, and waits until they share extents.
func writePackedLetters(m *Machine, count int) (names []string) {
	m.home.Must(m.Use(func(d Mount) error {
		err := d.Mkdir("/letters")
		for i := 0; i < count && err == nil; i++ {
			names = append(names, fmt.Sprint(i*7919%count, ".txt"))
			err = d.Create("/letters/"+names[i], func(f File) error { return f.WriteAt(letterContent(names[i]), 0) })
		}
		return err
	}))

	time.Sleep(5 * time.Second)
	m.home.Await("the letters are packed", func() error {
		mustCtl(m, func(ctx context.Context, n *node.Node) (admin.Conversion, error) {
			return n.ConvertLayout(ctx, "/letters")
		})
		if a, b := extentsOf(m, "/letters/"+names[0]), extentsOf(m, "/letters/"+names[1]); a[0].ID != b[0].ID {
			return fmt.Errorf("%v, %v", a, b)
		}
		return nil
	})
	return names
}

func TestSequentialSmallFileReadsShareRoundTrips(t *testing.T) {
	testenv.NeedAll(t, "it writes 1,000 files")
	Run(t, func(h *Home) {
		pc, laptop := startRemoteLaptopHome(h, 50*mbit)
		created := writePackedLetters(pc, 1000)

		h.Must(laptop.Use(func(d Mount) error {
			listed, err := d.List("/letters")
			for i, names := range [][]string{created, listed, slices.Sorted(slices.Values(listed))} {
				start := time.Now()
				for _, name := range names {
					if got, err := d.ReadFile("/letters/" + name); err != nil ||
						!bytes.Equal(got, letterContent(name)) {
						h.Failf("%s has other bytes: %v", name, err)
					}
				}
				trips := float64(time.Since(start)) / float64(remoteRoundTrip) / float64(len(names))
				t.Logf("order %d: %.3f round trips for each file", i, trips)
				if trips > 0.15 {
					t.Fail()
				}
			}
			return err
		}))
	})
}

// A seek waits for the bytes that are on their way, so these must be few. Yet a long read must fill the link.
func TestReadAheadFitsTheLink(t *testing.T) {
	testenv.NeedAll(t, "it sends 100 MiB")
	for _, rate := range []int64{50 * mbit, 500 * mbit} {
		Run(t, func(h *Home) {
			pc, laptop := startRemoteLaptopHome(h, rate)
			h.Must(pc.Use(func(d Mount) error { return d.SaveFile("/film", make([]byte, 64*miB)) }))
			part := make([]byte, 128<<10)
			transferTime := func(n int) time.Duration {
				return time.Duration(n) * 8 * time.Second / time.Duration(rate)
			}

			checkRead := func(f File, off, size int, maxWait time.Duration) {
				start := time.Now()
				for pos := off; pos < off+size; pos += len(part) {
					_, err := f.ReadAt(part, pos)
					h.Must(err)
				}
				waited := time.Since(start) - transferTime(size)
				t.Logf("%d Mbit: %d KiB took %v more than the link", rate/mbit, size>>10, waited)
				if waited > maxWait {
					t.Fail()
				}
			}

			h.Must(laptop.Use(func(d Mount) error {
				return d.Open("/film", func(f File) error {
					checkRead(f, 63*miB, len(part), time.Second) // opens the connections
					for _, off := range []int{48, 58, 53} {
						checkRead(f, off*miB, 4*len(part), 5*remoteRoundTrip)
					}
					before := linkBytes(laptop, "received")
					// bytes beyond its end share the link
					checkRead(f, 0, 40*miB, 15*remoteRoundTrip+transferTime(5*miB))
					time.Sleep(5 * time.Second)
					if extraBytes := linkBytes(laptop, "received") - before - 40*miB; extraBytes > float64(rate/8) {
						t.Errorf("%.0f further bytes were on their way, which take more than a second", extraBytes)
					}
					return nil
				})
			}))
		})
	}
}

func TestChecksReadEachExtentOnce(t *testing.T) {
	Run(t, func(h *Home) {
		m := h.Add(serverHardware, nil)
		s := &scenario{Home: h, members: []*Machine{m}}

		var bytesRead atomic.Int64
		defer m.SystemDisk().OnRequest(func(c disk.Syscall) error {
			if c.Op == disk.OpRead {
				bytesRead.Add(c.N)
			}
			return nil
		})()

		expectReadOnce := func(what string, size int, check func()) {
			bytesRead.Store(0)
			check()
			ratio := float64(bytesRead.Load()) / float64(size)
			t.Logf("%s: %.2f bytes for each byte", what, ratio)
			if ratio < 1 || ratio > 1.1 {
				t.Fail()
			}
		}

		letters := writePackedLetters(m, 100)
		expectReadOnce("fsck of a pack", len(letters)*letterBytes, func() { s.fsck() })

		h.Must(m.Use(func(d Mount) error {
			h.Must(d.SaveFile("/image", make([]byte, 4*miB)))
			return d.Edit("/image", func(f File) error {
				for i := range 20 {
					h.Must(f.WriteAt(make([]byte, 4096), (i+1)<<17))
				}
				return f.Sync()
			})
		}))
		expectReadOnce("fsck", 4*miB+len(letters)*letterBytes, func() { s.fsck() })
		expectReadOnce("where", 4*miB, func() { extentsOf(m, "/image") })

		m.CorruptExtent(extentsOf(m, "/image")[0].ID)
		m.CorruptExtent(extentsOf(m, "/letters/"+letters[0])[0].ID)
		if damaged := s.fsck().Damaged; len(damaged) != 2 {
			t.Errorf("fsck names %+v", damaged)
		}
		for i, e := range extentsOf(m, "/image") {
			if (e.Replicas[0].State == "ok") == (i == 0) {
				t.Errorf("piece %d: %+v", i, e)
			}
		}
	})
}

func TestWritersAvoidAESForAMemberThatIsOff(t *testing.T) {
	Run(t, func(h *Home) {
		pc := h.Add(serverHardware, nil)

		expectCipher := func(path string, chaCha bool) {
			h.Must(pc.Use(func(d Mount) error { return d.SaveFile(path, letterContent(path)) }))
			h.Must(pc.Ctl(func(ctx context.Context, n *node.Node) error {
				return n.WithInode(ctx, path, func(v *meta.StateView, st meta.Inode) error {
					extents, err := v.Extents(st.Ino, 0, st.Size)
					if err == nil && (extents[0].Location.Key%2 == 1) != chaCha {
						t.Errorf("%s has the key %d", path, extents[0].Location.Key)
					}
					return err
				})
			}))
		}

		board := h.Build(serverHardware, pc)
		startBoard := func(noAES bool) {
			board.Configure = func(c *node.Config) { c.Machine.NoAES = noAES }
			board.Start()
			h.Await("the drive is healthy", board.Healthy)
			time.Sleep(time.Second)
		}

		startBoard(true)
		board.Stop()
		pc.Stop()
		pc.Start()
		h.Await("the PC serves", pc.Ready)

		expectCipher("/for the board", true)
		startBoard(false)
		expectCipher("/for its successor", !crypt.HasAES())
	})
}

// Programs and defragmentation change a large file during every check of it.
func TestFsckFindsDamageInAFileThatChanges(t *testing.T) {
	Run(t, func(h *Home) {
		pc := h.Add(serverHardware, nil)
		laptop := h.Add(Hardware{Link: memnet.Link{Rate: 50 * mbit, Delay: remoteRoundTrip}}, pc)
		h.Await("the laptop serves", laptop.Ready)

		overwrite := func(from, to int) error {
			return pc.Use(func(d Mount) error {
				return d.Edit("/image", func(f File) (err error) {
					for i := from; i < to && err == nil; i++ {
						err = f.WriteAt(make([]byte, 4096), miB-(i+1)*16*kiB)
					}
					return cmp.Or(err, f.Sync())
				})
			})
		}

		h.Must(pc.Use(func(d Mount) error { return d.SaveFile("/image", make([]byte, miB)) }))
		for i := range 30 { // each costs fsck a read
			h.Must(overwrite(i, i+1))
		}
		time.Sleep(5 * time.Second)
		h.Must(errUnless(pc.CorruptExtent(extentsOf(pc, "/image")[0].ID)))

		defer pc.SystemDisk().OnRequest(func(c disk.Syscall) error {
			if c.Op == disk.OpRead {
				time.Sleep(remoteRoundTrip)
			}
			return nil
		})()

		writeResult := make(chan error, 1)
		time.AfterFunc(10*remoteRoundTrip, func() { writeResult <- overwrite(0, 40) }) // also divides the damaged piece
		report := mustCtl(laptop, func(ctx context.Context, n *node.Node) (admin.Fsck, error) {
			return n.Fsck(ctx, "/image", false)
		})

		if len(writeResult) == 0 {
			t.Error("fsck ended too early for this test")
		}
		h.Must(<-writeResult)
		if d := report.Damaged; report.Bad != 1 || len(d) != 1 || len(d[0].Ranges) != 1 || d[0].Ranges[0].Offset != 0 {
			t.Errorf("fsck finds %+v", report)
		}
	})
}
