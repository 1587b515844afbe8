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
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

const blocksPerFile = 512 // of each file

// handoverFixture is two peers with a further disk each, and with copies of the same files. The leaver, whose peer name
// is "goer", is to give up its copies.
type handoverFixture struct {
	t               *testing.T
	keeper, leaver  *testPeer
	files           []meta.Ino
	keeperSilent    atomic.Bool
	unansweredCalls atomic.Int64
	endFault        func() // ends a fault that no peer can heal; nil if there is none
}

func newHandoverFixture(t *testing.T) *handoverFixture {
	f := &handoverFixture{t: t}
	f.keeper = f.startPeerWithDisk("keeper", 512<<20)
	f.leaver = f.startPeerWithDisk("goer", 16<<20, f.keeper.withNewToken())
	f.keeper.waitUntil("all is well", f.keeper.isHealthy)

	for i := range 16 {
		f.files = append(f.files, f.keeper.writeFile(fmt.Sprint("f", i), testBlocks(blocksPerFile)))
	}

	for _, peer := range []*testPeer{f.keeper, f.leaver} {
		peer.waitUntil("all is on disk", peer.isDurable)
		peer.waitUntil("no scrub will find a fault", func() bool { return peer.upkeep.Scrubber.State().Passes > 0 })
	}
	return f
}

func (f *handoverFixture) startPeerWithDisk(name string, size int64, options ...func(*Config)) *testPeer {
	peer := startPeer(f.t, filepath.Join(f.t.TempDir(), name), append(options, func(c *Config) {
		c.Capacity = max(size/8, 12<<20)
		c.Disks = []disks.DiskSpec{{Path: f.t.TempDir(), Limit: size}}
		c.Trash = trash.DefaultRetention
		c.SurplusAfter = time.Second
	})...)
	peer.upkeep.DropCheck.Stores = silentKeeperStores{peer.upkeep, f}
	return peer
}

// silentKeeperStores lets the keeper seem healthy while it does not answer questions about its copies.
type silentKeeperStores struct {
	repair.PeerStores
	fixture *handoverFixture
}

func (s silentKeeperStores) IntactBlocks(
	ctx context.Context, peer cluster.PeerID, id blockstore.ID,
) (blockset.Set, error) {
	if s.fixture.keeperSilent.Load() && peer == s.fixture.keeper.id.ID() {
		s.fixture.unansweredCalls.Add(1)
		return nil, fault.New("examine", fault.Unreachable, "no answer")
	}
	return s.PeerStores.IntactBlocks(ctx, peer, id)
}

func (s silentKeeperStores) IntactBlocksOfMany(
	ctx context.Context, peer cluster.PeerID, ids []blockstore.ID,
) (map[blockstore.ID]blockset.Set, error) {
	if s.fixture.keeperSilent.Load() && peer == s.fixture.keeper.id.ID() {
		s.fixture.unansweredCalls.Add(1)
		return nil, fault.New("examine", fault.Unreachable, "no answer")
	}
	return s.PeerStores.IntactBlocksOfMany(ctx, peer, ids)
}

func (f *handoverFixture) extents() (all []extent.Extent) {
	view := f.keeper.store.FullView(0)
	defer view.Close()
	for _, ino := range f.files {
		fileExtents, err := view.Extents(ino, 0, meta.SizeMax)
		must(f.t, err)
		all = append(all, fileExtents...)
	}
	return all
}

// givenUpExtents returns the extents of which the leaver has no copy any more.
func (f *handoverFixture) givenUpExtents() []extent.Extent {
	return slices.DeleteFunc(f.extents(), func(e extent.Extent) bool {
		return slices.Contains(e.Holders(), f.leaver.id.ID()) && !f.keeper.lacksMember(f.leaver)()
	})
}

// corruptFiles flips a bit in the same block of each file on a peer's disks.
func (f *handoverFixture) corruptFiles(peer *testPeer) {
	dataDirSegments, _ := filepath.Glob(filepath.Join(peer.dataDir, "blocks", "*.seg"))
	extraDiskSegments, _ := filepath.Glob(filepath.Join(peer.cfg.Disks[0].Path, disks.Folder, "*.seg"))
	flipped := 0

	for _, path := range append(dataDirSegments, extraDiskSegments...) {
		content, err := os.ReadFile(path)
		must(f.t, err)
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		must(f.t, err)
		for _, e := range f.extents() {
			if offset := bytes.Index(content, e.Span.Extent[:]); offset >= 0 {
				offset += blocksPerFile * blockstore.Size / 2
				_, err := file.WriteAt([]byte{content[offset] ^ 1}, int64(offset))
				must(f.t, err)
				flipped++
			}
		}
		must(f.t, file.Close())
	}

	if flipped != len(f.files) {
		f.t.Fatalf("%d of %d files were found", flipped, len(f.files))
	}
}

// unplugDisk takes a peer's further disk away.
func (peer *testPeer) unplugDisk() (plug func()) {
	storeDir := filepath.Join(peer.cfg.Disks[0].Path, disks.Folder)
	must(peer.t, os.Rename(storeDir, storeDir+".away"))
	peer.waitUntil("it misses the disk", func() bool { return !peer.upkeep.Blocks.AllDisksInUse() })
	return func() {
		must(peer.t, os.Rename(storeDir+".away", storeDir))
		peer.waitUntil("it has the disk", peer.upkeep.Blocks.AllDisksInUse)
	}
}

// requireGoodBlocks fails the test unless a peer has so many good blocks of each extent.
func (f *handoverFixture) requireGoodBlocks(peer *testPeer, extents []extent.Extent, blocks uint32) {
	for _, e := range extents {
		result, err := peer.upkeep.Blocks.Examine(f.t.Context(), e.Span.Extent)
		if good := result.Live.Minus(result.Bad).Len(); err != nil || good < blocks {
			f.t.Fatalf("%s has %d good blocks of %v, want %d: %v", peer.cfg.Name, good, e.Span.Extent, blocks, err)
		}
	}
}

// waitForHandover waits until the leaver has given up so many copies, and checks those of the keeper.
func (f *handoverFixture) waitForHandover(copies int, blocks uint32) {
	if f.keeperSilent.Load() {
		f.keeper.waitUntil("it is asked in vain", func() bool { return f.unansweredCalls.Load() > 0 })
		f.requireGoodBlocks(f.keeper, f.givenUpExtents(), blocks)
		f.endFault()
	}
	f.keeper.waitUntil("copies are given up", func() bool { return len(f.givenUpExtents()) >= copies })
	f.requireGoodBlocks(f.keeper, f.givenUpExtents(), blocks)
}

// endMembership ends the leaver's membership by a command.
func (f *handoverFixture) endMembership(blocks uint32, command func() error) {
	if !f.keeper.upkeep.Blocks.AllDisksInUse() {
		if err := command(); !errors.Is(err, fault.Refused) {
			f.t.Fatalf("while the other copies are on a missing disk: %v", err)
		}
		f.endFault()
		f.keeper.waitUntil("all is well", func() bool { return f.keeper.isHealthy() && f.leaver.isHealthy() })
	}

	commandErr := make(chan error, 1)
	go func() { commandErr <- command() }()
	if f.keeperSilent.Load() {
		f.keeper.waitUntil("the progress names it", func() bool {
			drain, _ := f.keeper.DrainPeer(f.t.Context(), admin.Drain{Peer: "goer", Look: true})
			return drain.Verification != nil && strings.Contains(drain.Verification.Text(), "of 4.2 MB; keeper cannot")
		})
	}

	f.waitForHandover(len(f.files), blocks)
	must(f.t, <-commandErr)
}

func (f *handoverFixture) setCopies(n uint8) {
	for _, ino := range f.files {
		_, err := f.keeper.store.Apply(f.t.Context(),
			meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: n}})
		must(f.t, err)
	}
	_, err := f.keeper.rewrites.RequestConversion("/", f.files)
	must(f.t, err)
}

// waysToGiveUpCopies are the commands that drop copies. Each gets the number of blocks per file that must survive.
var waysToGiveUpCopies = map[string]func(f *handoverFixture, blocks uint32){
	"leave": func(f *handoverFixture, blocks uint32) {
		f.endMembership(blocks, func() error { return f.leaver.Leave(f.t.Context()) })
	},
	"remove": func(f *handoverFixture, blocks uint32) {
		f.endMembership(blocks, func() error {
			_, err := f.keeper.RemovePeer(f.t.Context(), admin.RemoveAsk{Peer: "goer", Yes: true})
			return err
		})
		_ = f.leaver.waitForExit() // it says that it was removed
	},
	"drain": func(f *handoverFixture, blocks uint32) {
		_, err := f.keeper.DrainPeer(f.t.Context(), admin.Drain{Peer: "goer"})
		must(f.t, err)
		f.setCopies(1) // or the leaver would keep the second one
		f.waitForHandover(len(f.files), blocks)
	},
	"thin": func(f *handoverFixture, blocks uint32) {
		f.setCopies(1)
		f.waitForHandover(0, blocks) // the policy chooses the holders, anew after each refusal
		f.keeper.waitUntil("one copy of each is left", func() bool {
			return !slices.ContainsFunc(f.extents(), func(e extent.Extent) bool { return len(e.Holders()) > 1 })
		})
		f.requireGoodBlocks(f.keeper, f.givenUpExtents(), blocks)
	},
	"rebalance": func(f *handoverFixture, blocks uint32) {
		f.startPeerWithDisk("new", 512<<20, f.keeper.withNewToken())
		f.keeper.waitUntil("the gate is asked", func() bool {
			_ = f.keeper.rewrites.StartBalancing(f.t.Context()) // a run ends if nothing can move
			return f.unansweredCalls.Load() > 0 || len(f.givenUpExtents()) > 0
		})
		if f.keeperSilent.Load() {
			f.requireGoodBlocks(f.keeper, f.givenUpExtents(), blocks)
			return // the next walk would take long
		}
		f.waitForHandover(1, blocks)
	},
	"disk remove": func(f *handoverFixture, blocks uint32) {
		ask := admin.DiskAsk{Path: f.leaver.cfg.Disks[0].Path}
		plug := f.leaver.unplugDisk()
		if _, err := f.leaver.RemoveDisk(f.t.Context(), ask); !errors.Is(err, fault.Refused) {
			f.t.Fatalf("giving up a disk that may have the last good copies: %v", err)
		}
		plug()
		_, err := f.leaver.AddDisk(f.t.Context(), admin.DiskAsk{Path: f.t.TempDir(), Bytes: 64 << 20}) // for the room
		must(f.t, err)
		_, err = f.leaver.RemoveDisk(f.t.Context(), ask)
		must(f.t, err)
		f.leaver.waitUntil("the disk is removed", func() bool { return len(f.leaver.upkeep.Blocks.Disks()) == 2 })
		f.requireGoodBlocks(f.leaver, f.extents(), blocks)
	},
}

var keeperFaults = map[string]func(*handoverFixture){
	"rotten": func(f *handoverFixture) { f.corruptFiles(f.keeper) },
	"missing": func(f *handoverFixture) {
		for _, e := range f.extents() {
			must(f.t, f.keeper.upkeep.Blocks.Delete(f.t.Context(), e.Span))
		}
	},
	"unchecked": func(f *handoverFixture) {
		f.endFault = f.keeper.unplugDisk()
		for _, l := range []*testPeer{f.keeper, f.leaver} {
			l.waitUntil("it knows that", func() bool { return l.roster.AllHints()[f.keeper.id.ID()].DiskTrouble != "" })
		}
	},
	"silent": func(f *handoverFixture) {
		f.corruptFiles(f.keeper)
		f.keeperSilent.Store(true)
		f.endFault = func() { f.keeperSilent.Store(false) }
	},
}

func TestNoCopyIsGivenUpUnverified(t *testing.T) {
	testenv.NeedAll(t, "tries every fault in turn")
	t.Parallel()
	for way, giveUp := range waysToGiveUpCopies {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			for name, injectFault := range keeperFaults {
				t.Run(name, func(t *testing.T) {
					runOnFakeClock(t, func(t *testing.T) {
						f := newHandoverFixture(t)
						injectFault(f)
						giveUp(f, blocksPerFile)
					})
				})
			}

			if way == "rebalance" { // it moves other extents instead of a damaged one
				return
			}
			t.Run("bad everywhere", func(t *testing.T) {
				runOnFakeClock(t, func(t *testing.T) {
					f := newHandoverFixture(t)
					f.corruptFiles(f.keeper)
					f.corruptFiles(f.leaver)
					giveUp(f, blocksPerFile-blockstore.RunBlocks)
					f.keeper.waitUntil("it reports that",
						func() bool { _, n := f.keeper.roster.BadReplicas(); return n > 0 })
				})
			})
		})
	}
}

// An extent with a block that is bad everywhere cannot be copied whole. Its other blocks must not be left behind.
func TestLeaveHandsOverIntactBlocksOfDamagedExtents(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		f := newHandoverFixture(t)
		heir := f.startPeerWithDisk("heir", 512<<20, f.keeper.withNewToken())
		heir.waitUntil("all is well", heir.isHealthy)

		f.corruptFiles(f.keeper)
		f.corruptFiles(f.leaver)
		waysToGiveUpCopies["leave"](f, blocksPerFile-blockstore.RunBlocks)
		f.requireGoodBlocks(heir, f.extents(), blocksPerFile-blockstore.RunBlocks)
	})
}

// A member that is switched off while it leaves is not removed only because the maps list other copies, nor by an
// ordinary request once a bad copy is known.
func TestDeadLeaverWithLastGoodCopiesNeedsForceLost(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		f := newHandoverFixture(t)
		f.corruptFiles(f.keeper)
		f.leaver.stop()
		must(t, f.keeper.ProposeState(t.Context(), f.leaver.id.ID(), cluster.Lost))

		f.keeper.waitUntil("the rot is found", func() bool { return f.keeper.upkeep.Healer.Stats().Waiting > 0 })
		if _, err := f.keeper.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "goer"}); !errors.Is(err, fault.Refused) {
			t.Fatalf("without --force-lost: %v", err)
		}
		_, err := f.keeper.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "goer", ForceLost: true})
		must(t, err)
	})
}

func TestDeadPeerRemovalAwaitsSurveyWithoutVerifying(t *testing.T) {
	testenv.NeedAll(t, "its peers take about a second or more")
	runOnFakeClock(t, func(t *testing.T) {
		f := newHandoverFixture(t)
		f.leaver.stop()
		f.keeper.waitUntil("it is seen as dead", f.keeper.seesInState(f.leaver, cluster.Dead))

		f.keeperSilent.Store(true)
		keeperFaults["missing"](f)
		f.keeper.upkeep.MissingDetector.RequestSurvey()

		if _, err := f.keeper.RemovePeer(t.Context(), admin.RemoveAsk{Peer: "goer"}); !errors.Is(err, fault.Refused) {
			t.Errorf("the survey will find that it has the last copies: %v", err)
		}
		if f.unansweredCalls.Load() > 0 {
			t.Error("copies were verified")
		}
	})
}
