//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// rewrite saves other bytes in place.
func (h *homeFixture) rewrite(path string) {
	data := h.rng.bytes(len(h.saved[path]))
	h.saved[path] = data
	h.Must(h.first.Use(func(d Mount) error {
		return d.Edit(path, func(f File) error { return cmp.Or(f.WriteAt(data, 0), f.Sync()) })
	}))
}

// discardFile removes a file for good.
func (h *homeFixture) discardFile(path string) {
	delete(h.saved, path)
	h.Must(h.first.Use(func(d Mount) error { return cmp.Or(d.Unlink(path), d.SyncDir("/")) }))
	emptyTrash(h.first, "/")
}

// loseHomeAndCheck destroys all machines at home, and expects the given files in the state that the recovery offers. It
// returns its path.
func (h *homeFixture) loseHomeAndCheck(files map[string][]byte) string {
	if listed := h.snapshots().Snapshots; len(listed) > 0 {
		h.Failf("far states are listed before the loss: %+v", listed)
	}
	top := h.loseHomeSiteWithLag(peerStatus(h.first, h.membersWhere((*Machine).IsFar)[0]).Far.BehindBytes > 0)
	h.first = h.members[0]
	h.first.SetSide(0)

	h.saved = map[string][]byte{}
	for path, data := range files {
		h.saved[top+path] = data
	}
	h.checkSaved(h.first)
	return top
}

func (h *homeFixture) checkUnreadable(path string) {
	if h.first.Use(func(d Mount) error { _, err := d.ReadFile(path); return err }) == nil {
		h.Failf("%s can be read", path)
	}
}

func (h *homeFixture) bytesStoredAtHome() (bytes int64) {
	for _, m := range h.servers() {
		bytes += peerStatus(m, m).StoredBytes
	}
	return bytes
}

// restartAnHourLater lets the time pass while all are off, because idle minutes are costly.
func (h *homeFixture) restartAnHourLater() {
	for _, m := range slices.Backward(h.members) {
		m.Stop()
	}
	time.Sleep(time.Hour)
	h.startAll()
	h.Await("the drive works", h.first.Healthy)
}

func TestLaggingFarPeerRecoversLastCompleteState(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		slowHardware := farHardware
		slowHardware.CopyLater = 64 * kiB
		far := h.join(slowHardware)
		h.save(h.first, "/thesis", 200*kiB)
		h.save(h.first, "/tiny", 100)
		h.save(h.first, "/draft", 100*kiB)
		h.awaitHealth()
		earlier := maps.Clone(h.saved)

		for i := range 8 {
			h.save(h.first, fmt.Sprint("/photo", i), miB)
		}
		time.Sleep(15 * time.Second)
		h.rewrite("/thesis")
		h.rewrite("/tiny")
		h.discardFile("/draft")
		time.Sleep(40 * time.Second)

		if s := peerStatus(h.first, far).Far; s.State == nil || s.StateCurrent || s.BehindBytes == 0 {
			h.Failf("the status is %+v", s)
		}

		top := h.loseHomeAndCheck(earlier)
		for _, path := range []string{"/thesis", "/draft", top + "/photo0"} { // the states are not mixed
			h.checkUnreadable(path)
		}
	})
}

// The program writes twice as fast as the far peer copies, and overwrites parts of the state before they are sent.
func TestFarStateAdvancesUnderSteadyWrites(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/database", 200*kiB)
		h.awaitHealth()
		firstState := *peerStatus(h.first, far).Far.State

		h.restartAnHourLater()
		time.Sleep(10 * time.Second)
		if !peerStatus(h.first, far).Far.State.Equal(firstState) {
			h.Failf("a state was taken without a change")
		}

		h.rewrite("/database")
		secondStateFiles := maps.Clone(h.saved)
		h.saved["/database"] = slices.Clone(secondStateFiles["/database"])
		time.Sleep(3 * time.Second) // the state is taken

		for i := range 30 {
			h.overwriteScattered("/database", 1+i%4)
			h.save(h.first, fmt.Sprint("/recording", i), miB)
			time.Sleep(time.Second)
		}

		h.loseHomeAndCheck(secondStateFiles)
	})
}

func TestBytesOnlyInFarStateAreFreedAtHome(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 2, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/film", 2*miB)
		earlier := maps.Clone(h.saved)
		h.Must(h.first.Use(func(d Mount) error { return cmp.Or(d.Mkdir("/scratch"), d.SyncDir("/")) }))
		mustCtl(h.first, func(ctx context.Context, n *node.Node) (admin.Layout, error) {
			return n.SetLayout(ctx, "/scratch", "copies=1")
		})
		h.save(h.first, "/scratch/file", 2*miB)
		h.awaitHealth()

		h.discardFile("/film")
		h.discardFile("/scratch/file")
		h.waitUntil("the room is free", func() bool { return h.bytesStoredAtHome() == 0 })
		h.Must(h.first.Healthy())
		if report := h.fsck(); len(report.Damaged) > 0 {
			h.Failf("fsck finds %+v", report)
		}

		excluded := h.loseHomeAndCheck(earlier) + "/scratch/file"
		h.checkUnreadable(excluded)
		if h.first.Use(func(d Mount) error { return d.CopyFile(excluded, "/scratch/copy") }) == nil {
			h.Failf("a file without bytes can be copied")
		}

		newServer := h.join(serverHardware)
		h.awaitHealth()
		h.waitUntil("the offered state has two copies", func() bool {
			return peerStatus(far, newServer).StoredBytes >= 2*miB
		})
		h.checkAllIsFreed()
	})
}

func TestStripesHaveFarCopy(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 3, func(h *homeFixture) {
		saveAsStripe := func(path string) {
			h.save(h.first, path, miB)
			h.awaitHealth()
			h.convertToStripes("/")
			h.waitUntil(path+" is in a stripe", func() bool { return len(extentsOf(h.first, path)) == 2 })
		}

		saveAsStripe("/before")
		saveAsStripe("/removed")
		far := h.join(farHardware)
		saveAsStripe("/after")
		if s := peerStatus(h.first, far).Far; s.BehindBytes+s.ExcludedBytes > 0 || s.State == nil {
			h.Failf("the conversion has taken bytes from the far peer: %+v", s)
		}

		if !far.CorruptExtent(extentsOf(h.first, "/before")[0].ID) || h.fsck().Bad == 0 {
			h.Failf("fsck finds no rot in the far copy")
		}
		h.waitUntil("the far copy is healed", func() bool { return h.fsck().Bad == 0 })

		earlier := maps.Clone(h.saved)
		h.discardFile("/removed")
		newest := h.saved
		h.waitUntil("the room is free", func() bool { return h.bytesStoredAtHome() < 4*miB })

		h.loseHomeAndCheck(earlier)
		maps.Copy(h.saved, newest)
		h.checkSaved(far)

		newServer := h.join(serverHardware)
		h.awaitHealth()
		h.checkSaved(newServer)
		h.checkAllIsFreed()
	})
}

func TestUnfinishedFarStateIsEvictedBeforeTrash(t *testing.T) {
	testenv.NeedAll(t, "it fills a drive")
	runWithServers(t, 1, func(h *homeFixture) {
		h.first.Stop()
		h.first.Capacity = 64 * miB
		h.first.Start()
		h.awaitHealth()

		h.save(h.first, "/film", 32*miB)
		slowHardware := farHardware
		slowHardware.CopyLater = 64 * kiB
		far := h.join(slowHardware)
		time.Sleep(5 * time.Second) // the state is taken

		h.discardFile("/film")
		h.save(h.first, "/letters", 12*miB)
		h.Must(h.first.Use(func(d Mount) error { return d.Unlink("/letters") }))
		h.save(h.first, "/other film", 24*miB)

		s, err := h.first.Status()
		h.Must(err)
		if reason := peerStatus(h.first, far).Far.NoState; s.Trash.Entries != 1 ||
			!strings.Contains(reason, "was dropped") {
			h.Failf("the trash has %d entries, and of the far state the status says %q", s.Trash.Entries, reason)
		}
	})
}

// expectDropState runs dfsctl peer drop-state, and expects a kind of error, or nil.
func (h *homeFixture) expectDropState(request admin.DropStateAsk, want error) {
	err := h.first.Ctl(func(ctx context.Context, n *node.Node) error {
		_, err := n.DropFarState(ctx, request)
		return err
	})
	if !errors.Is(err, want) {
		h.Failf("%+v: %v, want %v", request, err, want)
	}
}

func TestFullFarPeerResumesAfterDropState(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runWithServers(t, 1, func(h *homeFixture) {
		smallHardware := farHardware
		smallHardware.Capacity = 20 * miB
		smallHardware.CopyLater = 8 * miB
		smallHardware.Link = serverHardware.Link
		far := h.join(smallHardware)
		h.save(h.first, "/old film", 12*miB)
		h.awaitHealth()

		h.save(h.first, "/new film", 12*miB)
		far.Stop()
		h.first.Stop()
		time.Sleep(time.Hour) // the next state has both films
		h.startAll()
		time.Sleep(10 * time.Second)

		h.waitUntil("the status names the command", func() bool {
			return strings.Contains(fmt.Sprint(h.first.Healthy()), "dfsctl peer drop-state "+far.Name)
		})

		h.discardFile("/old film")
		h.expectDropState(admin.DropStateAsk{Peer: h.first.Name, Yes: true}, fault.NotExist)
		h.expectDropState(admin.DropStateAsk{Peer: far.Name}, fault.Refused)
		h.expectDropState(admin.DropStateAsk{Peer: far.Name, Force: true}, fault.Refused)
		time.Sleep(20 * time.Second)
		if s := peerStatus(h.first, far).Far; !s.Full || s.State == nil {
			h.Failf("the far peer is not stuck: %+v", s)
		}

		h.expectDropState(admin.DropStateAsk{Peer: far.Name, Yes: true}, nil)
		h.waitUntil("the next state has arrived", func() bool { return peerStatus(h.first, far).Far.StateCurrent })
		h.loseHomeAndCheck(h.saved)
	})
}

func TestDropStateNeedsForceWhileDataIsDamaged(t *testing.T) {
	testenv.NeedAll(t, "it plays minutes of a home")
	runWithServers(t, 1, func(h *homeFixture) {
		far := h.join(farHardware)
		h.save(h.first, "/thesis", 200*kiB)
		h.awaitHealth()

		h.rewrite("/thesis")
		if !h.first.CorruptExtent(extentsOf(h.first, "/thesis")[0].ID) || len(h.fsck().Damaged) == 0 {
			h.Failf("fsck finds no damage")
		}
		h.waitUntil("the status warns", func() bool { return h.first.Healthy() != nil })

		h.expectDropState(admin.DropStateAsk{Peer: far.Name, Yes: true}, fault.Refused)
		h.expectDropState(admin.DropStateAsk{Peer: far.Name, Yes: true, Force: true}, nil)
		if s := peerStatus(h.first, far).Far; s.State != nil {
			h.Failf("the status still claims a state: %+v", s)
		}
	})
}
