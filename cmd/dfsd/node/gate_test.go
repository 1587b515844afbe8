package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/disks"
	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/trash"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const gateBlocks = 512 // of each file

// parting is two peers with a further disk each, and with copies of the same files. The goer is to give up its copies.
type parting struct {
	t            *testing.T
	keeper, goer *live
	files        []meta.Ino
	silent       atomic.Bool
	unanswered   atomic.Int64
	recover      func() // ends a fault that no peer can heal; nil if there is none
}

func newParting(t *testing.T) *parting {
	p := &parting{t: t}
	p.keeper = p.start("keeper", 512<<20)
	p.goer = p.start("goer", 16<<20, p.keeper.token())
	p.keeper.until("all is well", p.keeper.healthy)

	for i := range 16 {
		p.files = append(p.files, p.keeper.write(fmt.Sprint("f", i), content(gateBlocks)))
	}

	for _, l := range []*live{p.keeper, p.goer} {
		l.until("all is on disk", l.durable)
		l.until("no scrub will find a fault", func() bool { return l.upkeep.Scrubber.State().Passes > 0 })
	}
	return p
}

func (p *parting) start(name string, size int64, more ...func(*Config)) *live {
	l := up(p.t, filepath.Join(p.t.TempDir(), name), append(more, func(c *Config) {
		c.Capacity = max(size/8, 12<<20)
		c.Disks = []disks.DiskSpec{{Path: p.t.TempDir(), Limit: size}}
		c.Trash = trash.DefaultRetention
		c.SurplusAfter = time.Second
	})...)
	l.upkeep.Gate.Holders = muted{l.upkeep, p}
	return l
}

// muted lets the keeper seem well while it does not answer for its copies.
type muted struct {
	repair.PeerStores
	p *parting
}

func (m muted) IntactBlocks(ctx context.Context, peer cluster.PeerID, id blockstore.ID) (blockset.Set, error) {
	if m.p.silent.Load() && peer == m.p.keeper.id.ID() {
		m.p.unanswered.Add(1)
		return nil, fault.New("examine", fault.Unreachable, "no answer")
	}
	return m.PeerStores.IntactBlocks(ctx, peer, id)
}

func (m muted) IntactBlocksOfMany(
	ctx context.Context, peer cluster.PeerID, ids []blockstore.ID,
) (map[blockstore.ID]blockset.Set, error) {
	if m.p.silent.Load() && peer == m.p.keeper.id.ID() {
		m.p.unanswered.Add(1)
		return nil, fault.New("examine", fault.Unreachable, "no answer")
	}
	return m.PeerStores.IntactBlocksOfMany(ctx, peer, ids)
}

func (p *parting) extents() (all []extent.Extent) {
	v := p.keeper.store.FullView(0)
	defer v.Close()
	for _, ino := range p.files {
		m, err := v.Extents(ino, 0, meta.SizeMax)
		must(p.t, err)
		all = append(all, m...)
	}
	return all
}

// givenUp returns the extents of which the goer has no copy any more.
func (p *parting) givenUp() []extent.Extent {
	return slices.DeleteFunc(p.extents(), func(e extent.Extent) bool {
		return slices.Contains(e.Holders(), p.goer.id.ID()) && !p.keeper.hasNo(p.goer)()
	})
}

// rot flips a bit in the same block of each file on a peer's disks.
func (p *parting) rot(l *live) {
	first, _ := filepath.Glob(filepath.Join(l.data, "blocks", "*.seg"))
	further, _ := filepath.Glob(filepath.Join(l.cfg.Disks[0].Path, disks.Folder, "*.seg"))
	flipped := 0

	for _, path := range append(first, further...) {
		b, err := os.ReadFile(path)
		must(p.t, err)
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(p.t, err)
		for _, e := range p.extents() {
			if at := bytes.Index(b, e.Span.Extent[:]); at >= 0 {
				at += gateBlocks * blockstore.Size / 2
				_, err := f.WriteAt([]byte{b[at] ^ 1}, int64(at))
				must(p.t, err)
				flipped++
			}
		}
		must(p.t, f.Close())
	}

	if flipped != len(p.files) {
		p.t.Fatalf("%d of %d files were found", flipped, len(p.files))
	}
}

// unplug takes a peer's further disk away.
func (l *live) unplug() (plug func()) {
	store := filepath.Join(l.cfg.Disks[0].Path, disks.Folder)
	must(l.t, os.Rename(store, store+".away"))
	l.until("it misses the disk", func() bool { return !l.upkeep.Blocks.AllDisksInUse() })
	return func() {
		must(l.t, os.Rename(store+".away", store))
		l.until("it has the disk", l.upkeep.Blocks.AllDisksInUse)
	}
}

// has fails the test unless a peer has so many good blocks of each extent.
func (p *parting) has(l *live, extents []extent.Extent, blocks uint32) {
	for _, e := range extents {
		c, err := l.upkeep.Blocks.Examine(p.t.Context(), e.Span.Extent)
		if good := c.Live.Minus(c.Bad).Len(); err != nil || good < blocks {
			p.t.Fatalf("%s has %d good blocks of %v, want %d: %v", l.cfg.Name, good, e.Span.Extent, blocks, err)
		}
	}
}

// await waits until the goer has given up so many copies, and checks those of the keeper.
func (p *parting) await(copies int, blocks uint32) {
	if p.silent.Load() {
		p.keeper.until("it is asked in vain", func() bool { return p.unanswered.Load() > 0 })
		p.has(p.keeper, p.givenUp(), blocks)
		p.recover()
	}
	p.keeper.until("copies are given up", func() bool { return len(p.givenUp()) >= copies })
	p.has(p.keeper, p.givenUp(), blocks)
}

// end ends the goer's membership by a command.
func (p *parting) end(blocks uint32, command func() error) {
	if !p.keeper.upkeep.Blocks.AllDisksInUse() {
		if err := command(); !errors.Is(err, fault.Refused) {
			p.t.Fatalf("while the other copies are on a missing disk: %v", err)
		}
		p.recover()
		p.keeper.until("all is well", func() bool { return p.keeper.healthy() && p.goer.healthy() })
	}

	ended := make(chan error, 1)
	go func() { ended <- command() }()
	if p.silent.Load() {
		p.keeper.until("the progress names it", func() bool {
			d, _ := p.keeper.DrainPeer(p.t.Context(), admin.Drain{Peer: "goer", Look: true})
			return d.Verification != nil && strings.Contains(d.Verification.Text(), "of 4.2 MB; keeper cannot")
		})
	}

	p.await(len(p.files), blocks)
	must(p.t, <-ended)
}

func (p *parting) setCopies(n uint8) {
	for _, ino := range p.files {
		_, err := p.keeper.store.Apply(p.t.Context(),
			meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: n}})
		must(p.t, err)
	}
	_, err := p.keeper.rewrites.RequestConversion("/", p.files)
	must(p.t, err)
}

// waysToGiveUp get the number of blocks of each file that must survive.
var waysToGiveUp = map[string]func(p *parting, blocks uint32){
	"leave": func(p *parting, blocks uint32) {
		p.end(blocks, func() error { return p.goer.Leave(p.t.Context()) })
	},
	"remove": func(p *parting, blocks uint32) {
		p.end(blocks, func() error {
			_, err := p.keeper.RemovePeer(p.t.Context(), admin.RemoveAsk{Peer: "goer", Yes: true})
			return err
		})
		_ = p.goer.end() // it says that it was removed
	},
	"drain": func(p *parting, blocks uint32) {
		_, err := p.keeper.DrainPeer(p.t.Context(), admin.Drain{Peer: "goer"})
		must(p.t, err)
		p.setCopies(1) // or the goer would keep the second one
		p.await(len(p.files), blocks)
	},
	"thin": func(p *parting, blocks uint32) {
		p.setCopies(1)
		p.await(0, blocks) // the policy chooses the holders, anew after each refusal
		p.keeper.until("one copy of each is left", func() bool {
			return !slices.ContainsFunc(p.extents(), func(e extent.Extent) bool { return len(e.Holders()) > 1 })
		})
		p.has(p.keeper, p.givenUp(), blocks)
	},
	"rebalance": func(p *parting, blocks uint32) {
		p.start("new", 512<<20, p.keeper.token())
		p.keeper.until("the gate is asked", func() bool {
			_ = p.keeper.rewrites.StartBalancing(p.t.Context()) // a run ends if nothing can move
			return p.unanswered.Load() > 0 || len(p.givenUp()) > 0
		})
		if p.silent.Load() {
			p.has(p.keeper, p.givenUp(), blocks)
			return // the next walk would take long
		}
		p.await(1, blocks)
	},
	"disk remove": func(p *parting, blocks uint32) {
		ask := admin.DiskAsk{Path: p.goer.cfg.Disks[0].Path}
		plug := p.goer.unplug()
		if _, err := p.goer.RemoveDisk(p.t.Context(), ask); !errors.Is(err, fault.Refused) {
			p.t.Fatalf("giving up a disk that may have the last good copies: %v", err)
		}
		plug()
		_, err := p.goer.AddDisk(p.t.Context(), admin.DiskAsk{Path: p.t.TempDir(), Bytes: 64 << 20}) // for the room
		must(p.t, err)
		_, err = p.goer.RemoveDisk(p.t.Context(), ask)
		must(p.t, err)
		p.goer.until("the disk is removed", func() bool { return len(p.goer.upkeep.Blocks.Disks()) == 2 })
		p.has(p.goer, p.extents(), blocks)
	},
}

var faultsOfTheOtherCopy = map[string]func(*parting){
	"rotten": func(p *parting) { p.rot(p.keeper) },
	"missing": func(p *parting) {
		for _, e := range p.extents() {
			must(p.t, p.keeper.upkeep.Blocks.Delete(p.t.Context(), e.Span))
		}
	},
	"unchecked": func(p *parting) {
		p.recover = p.keeper.unplug()
		for _, l := range []*live{p.keeper, p.goer} {
			l.until("it knows that", func() bool { return l.roster.AllHints()[p.keeper.id.ID()].DiskTrouble != "" })
		}
	},
	"silent": func(p *parting) {
		p.rot(p.keeper)
		p.silent.Store(true)
		p.recover = func() { p.silent.Store(false) }
	},
}

func TestNoCopyIsGivenUpUnverified(t *testing.T) {
	testenv.NeedAll(t, "tries every fault in turn")
	t.Parallel()
	for way, giveUp := range waysToGiveUp {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			for name, spoil := range faultsOfTheOtherCopy {
				t.Run(name, func(t *testing.T) {
					onFakeClock(t, func(t *testing.T) {
						p := newParting(t)
						spoil(p)
						giveUp(p, gateBlocks)
					})
				})
			}

			if way == "rebalance" { // it moves other extents instead of a damaged one
				return
			}
			t.Run("bad everywhere", func(t *testing.T) {
				onFakeClock(t, func(t *testing.T) {
					p := newParting(t)
					p.rot(p.keeper)
					p.rot(p.goer)
					giveUp(p, gateBlocks-blockstore.RunBlocks)
					p.keeper.until("it reports that",
						func() bool { _, n := p.keeper.roster.BadReplicas(); return n > 0 })
				})
			})
		})
	}
}

// An extent with a block that is bad everywhere cannot be copied whole. Its other blocks must not be left behind.
func TestLeaveHandsOverTheRemainsOfDamagedExtents(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		p := newParting(t)
		heir := p.start("heir", 512<<20, p.keeper.token())
		heir.until("all is well", heir.healthy)

		p.rot(p.keeper)
		p.rot(p.goer)
		waysToGiveUp["leave"](p, gateBlocks-blockstore.RunBlocks)
		p.has(heir, p.extents(), gateBlocks-blockstore.RunBlocks)
	})
}

// A member that is switched off while it leaves is not removed on the word of the maps, nor by an ordinary request
// once a bad copy is known.
func TestDeadLeaverWithTheLastGoodCopiesStays(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		p := newParting(t)
		p.rot(p.keeper)
		p.goer.stop()
		must(t, p.keeper.ProposeState(t.Context(), p.goer.id.ID(), cluster.Lost))

		p.keeper.until("the rot is found", func() bool { return p.keeper.upkeep.Healer.Stats().Waiting > 0 })
		if _, err := p.keeper.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "goer"}); !errors.Is(err, fault.Refused) {
			t.Fatalf("without --force-lost: %v", err)
		}
		_, err := p.keeper.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "goer", ForceLost: true})
		must(t, err)
	})
}

func TestRemovalOfADeadPeerAwaitsSurveysAndReadsNothing(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	onFakeClock(t, func(t *testing.T) {
		p := newParting(t)
		p.goer.stop()
		p.keeper.until("it is seen as dead", p.keeper.sees(p.goer, cluster.Dead))

		p.silent.Store(true)
		faultsOfTheOtherCopy["missing"](p)
		p.keeper.upkeep.Claims.RequestSurvey()

		if _, err := p.keeper.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "goer"}); !errors.Is(err, fault.Refused) {
			t.Errorf("the survey will find that it has the last copies: %v", err)
		}
		if p.unanswered.Load() > 0 {
			t.Error("copies were verified")
		}
	})
}
