//go:build linux

package home

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/net/testenv"
)

// TestHomesWithFarPeer is TestHomes with a peer in another building, which is the only one left in the end.
func TestHomesWithFarPeer(t *testing.T) {
	testenv.NeedAll(t, "it plays random homes")
	sizes := []int{2, 1, 3, 2}
	wanted := regexp.MustCompile(*only)
	for i := range testenv.ByTier(1, 3, 40) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			dice := newDice(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newStory(h, dice, sizes[i%len(sizes)])
				for _, e := range slices.Insert(slices.Clone(opening), 1, farPeerJoins) {
					s.play(e)
				}
				for range 4 {
					s.play(s.drawEvent(wanted))
				}

				if fire.fits(s) && i%3 == 1 {
					fireWhileBehind(s)
					return
				}
				if fire.fits(s) {
					s.play(fire)
				}
				s.checkAllIsFreed()
			})
		})
	}
}

var farPeerJoins = event{"a far peer joins", always, func(s *story) {
	w := s.dice.hardware(true)
	w.Zone = farAway.Zone
	w.CopyLater = pick[int64](s.dice, 256*kiB, miB, 10*miB)
	w.Link = farAway.Link
	s.members = append(s.members, s.Add(w, s.members[0]))
}}

// fire destroys all machines at home, as soon as the drive is called durable.
var fire = event{"a fire", allIsFar, func(s *story) {
	s.busy(func() { time.Sleep(3 * time.Second) })
	s.awaitHealth()

	offered := s.burnLosing(false)
	for _, f := range s.folders() {
		newest, err := read(s.fastest(), f.path)
		earlier, earlierErr := read(s.fastest(), offered+f.path)
		if err = cmp.Or(err, earlierErr); err != nil || !maps.EqualFunc(newest, earlier, sameContent) {
			s.Failf("%s was durable, but differs in %s: %v", f.path, offered, cmp.Or(err, earlier.explainedBy(newest)))
		}
	}

	if s.striped { // such a layout asks for two copies at least, so one machine stays degraded
		s.members[0].Move(0)
		s.members = append(s.members, s.Add(server, s.members[0]))
	}
}}

// fireWhileBehind destroys the home while photos and changes of durable files wait for the line. The far state must be
// the last durable one. The newest state has lost bytes, so the story ends here.
func fireWhileBehind(s *story) {
	s.Logf("======== a fire while the far copy is behind")
	m := s.fastest()
	guest := s.guest()
	s.Must(m.Use(func(d Mount) error { return d.SaveFile("/diary", s.dice.bytes(kiB)) }))
	s.awaitHealth() // takes a far state, so the next one is due in an hour

	durable := map[*folder]files{}
	for _, f := range s.folders() {
		seen, err := read(m, f.path)
		s.Must(err)
		durable[f] = seen
	}

	s.Must(m.Use(func(d Mount) error { return d.SaveFile("/photos", s.dice.bytes(4*miB)) }))
	for range 12 {
		s.Must(guest.session(m, pick(s.dice, s.folders()...), false, editor.change))
	}
	time.Sleep(s.dice.upTo(pick(s.dice, 3*time.Second, 40*time.Second)))

	offered := s.burnLosing(true)
	for f, want := range durable {
		if seen, err := read(s.fastest(), offered+f.path); err != nil || !maps.EqualFunc(seen, want, sameContent) {
			s.Failf("%s differs between the last durable state and the far state: %v", f.path, err)
		}
	}
}

func sameContent(a, b file) bool { return a.mode == b.mode && bytes.Equal(a.data, b.data) }

func allIsFar(s *story) bool { return len(s.those((*Machine).Far)) > 0 }

// burn follows docs/network.md after the loss of all near machines.
func (s *story) burn() { s.burnLosing(false) }

// burnLosing is burn, which accepts the loss of data if the far peer is behind. It returns the path of the far state.
func (s *story) burnLosing(behind bool) (offered string) {
	far := s.those((*Machine).Far)[0]
	lost := s.allBut(far)
	before := s.snapshots().Snapshots // an earlier recovery may have offered a state too

	far.Move(1)
	for _, m := range lost {
		m.Crash()
	}
	s.members = []*Machine{far}
	s.recoverFrom(s.members)

	far.Stop()
	far.CopyLater = 0
	far.Start()
	for _, m := range lost {
		s.removePeer(admin.RemoveAsk{Peer: m.Name, ForceLost: behind})
	}

	s.Await("the far state is offered", func() error {
		for _, snapshot := range s.snapshots().Snapshots {
			old := slices.ContainsFunc(before, func(b admin.Snapshot) bool { return b.ID == snapshot.ID })
			if strings.HasPrefix(snapshot.Name, "far-") && !old {
				offered = "/.snapshots/" + snapshot.Name
			}
		}
		return unless(offered != "")
	})
	return offered
}

// checkFarHasAll: a far peer has all replicated data, beside the copies at home, and has no vote.
func (s *story) checkFarHasAll() {
	for _, far := range s.those((*Machine).Far) {
		p := peerStatus(s.fastest(), far)
		s.Await(far.Name+" has no vote", func() error { return unless(!peerStatus(s.fastest(), far).Voter) })
		for _, f := range s.folders() {
			for name := range f.files {
				for _, e := range extentsOf(s.fastest(), f.at(name)) {
					stripe := s.striped && len(e.Replicas) == 3
					has := slices.Contains(e.Replicas, admin.Replica{Peer: p.ID, State: "ok"})
					if len(e.Replicas) > 0 && !stripe && (!has || len(e.Replicas) <= s.copies()) {
						s.Failf("the drive is called durable with %s, but %s has %+v", far, f.at(name), e)
					}
				}
			}
		}
	}
}
