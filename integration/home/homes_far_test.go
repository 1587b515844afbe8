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

// TestRandomHomesWithFarPeerSurviveSiteLoss is TestRandomHomesKeepInvariants with a peer in another building, which is
// the only one left in the end.
func TestRandomHomesWithFarPeerSurviveSiteLoss(t *testing.T) {
	testenv.NeedAll(t, "it plays random homes")
	sizes := []int{2, 1, 3, 2}
	wanted := regexp.MustCompile(*eventFilter)
	for i := range testenv.ByTier(1, 3, 40) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			rng := newRandomSource(testenv.Seed(t))
			Run(t, func(h *Home) {
				s := newRandomScenario(h, rng, sizes[i%len(sizes)])
				for _, e := range slices.Insert(slices.Clone(openingEvents), 1, farPeerJoins) {
					s.runEvent(e)
				}
				for range 4 {
					s.runEvent(s.drawEvent(wanted))
				}

				if siteLoss.isApplicable(s) && i%3 == 1 {
					loseSiteWhileFarPeerLags(s)
					return
				}
				if siteLoss.isApplicable(s) {
					s.runEvent(siteLoss)
				}
				s.checkAllIsFreed()
			})
		})
	}
}

var farPeerJoins = scenarioEvent{"a far peer joins", always, func(s *scenario) {
	w := s.rng.hardware(true)
	w.Zone = farHardware.Zone
	w.CopyLater = pick[int64](s.rng, 256*kiB, miB, 10*miB)
	w.Link = farHardware.Link
	s.members = append(s.members, s.Add(w, s.members[0]))
}}

// siteLoss destroys all machines at home, as soon as the drive is called durable.
var siteLoss = scenarioEvent{"a fire", hasFarPeer, func(s *scenario) {
	s.runUnderLoad(func() { time.Sleep(3 * time.Second) })
	s.awaitHealth()

	offered := s.loseHomeSiteWithLag(false)
	for _, f := range s.folders() {
		newest, err := readDirFiles(s.fastestServer(), f.path)
		earlier, earlierErr := readDirFiles(s.fastestServer(), offered+f.path)
		if err = cmp.Or(err, earlierErr); err != nil || !maps.EqualFunc(newest, earlier, sameContent) {
			s.Failf("%s was durable, but differs in %s: %v", f.path, offered,
				cmp.Or(err, earlier.checkExplainedBy(newest)))
		}
	}

	if s.striped { // such a layout asks for two copies at least, so one machine stays degraded
		s.members[0].SetSide(0)
		s.members = append(s.members, s.Add(serverHardware, s.members[0]))
	}
}}

// loseSiteWhileFarPeerLags destroys the home while photos and changes of durable files wait for the line. The far state
// must be the last durable one. The newest state has lost bytes, so the scenario ends here.
func loseSiteWhileFarPeerLags(s *scenario) {
	s.Logf("======== a fire while the far copy is behind")
	m := s.fastestServer()
	guest := s.newGuest()
	s.Must(m.Use(func(d Mount) error { return d.SaveFile("/diary", s.rng.bytes(kiB)) }))
	s.awaitHealth() // takes a far state, so the next one is due in an hour

	durable := map[*folderModel]dirContents{}
	for _, f := range s.folders() {
		seen, err := readDirFiles(m, f.path)
		s.Must(err)
		durable[f] = seen
	}

	s.Must(m.Use(func(d Mount) error { return d.SaveFile("/photos", s.rng.bytes(4*miB)) }))
	for range 12 {
		s.Must(guest.editFolder(m, pick(s.rng, s.folders()...), false, folderEditor.randomChange))
	}
	time.Sleep(s.rng.upTo(pick(s.rng, 3*time.Second, 40*time.Second)))

	statePath := s.loseHomeSiteWithLag(true)
	for f, want := range durable {
		if seen, err := readDirFiles(s.fastestServer(), statePath+f.path); err != nil ||
			!maps.EqualFunc(seen, want, sameContent) {
			s.Failf("%s differs between the last durable state and the far state: %v", f.path, err)
		}
	}
}

func sameContent(a, b fileModel) bool { return a.mode == b.mode && bytes.Equal(a.data, b.data) }

func hasFarPeer(s *scenario) bool { return len(s.membersWhere((*Machine).IsFar)) > 0 }

// loseHomeSite follows docs/network.md after the loss of all near machines.
func (s *scenario) loseHomeSite() { s.loseHomeSiteWithLag(false) }

// loseHomeSiteWithLag is loseHomeSite, but accepts the loss of data if the far peer is behind. It returns the path of
// the far state.
func (s *scenario) loseHomeSiteWithLag(behind bool) (statePath string) {
	far := s.membersWhere((*Machine).IsFar)[0]
	lost := s.membersExcept(far)
	before := s.snapshots().Snapshots // an earlier recovery may have offered a state too

	far.SetSide(1)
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
				statePath = "/.snapshots/" + snapshot.Name
			}
		}
		return errUnless(statePath != "")
	})
	return statePath
}

// checkFarPeerHasAllData: a far peer has all replicated data, beside the copies at home, and has no vote.
func (s *scenario) checkFarPeerHasAllData() {
	for _, far := range s.membersWhere((*Machine).IsFar) {
		p := peerStatus(s.fastestServer(), far)
		s.Await(far.Name+" has no vote", func() error { return errUnless(!peerStatus(s.fastestServer(), far).Voter) })
		for _, f := range s.folders() {
			for name := range f.files {
				for _, e := range extentsOf(s.fastestServer(), f.pathOf(name)) {
					isStripe := s.striped && len(e.Replicas) == 3
					onFarPeer := slices.Contains(e.Replicas, admin.Replica{Peer: p.ID, State: "ok"})
					if len(e.Replicas) > 0 && !isStripe && (!onFarPeer || len(e.Replicas) <= s.promisedCopies()) {
						s.Failf("the drive is called durable with %s, but %s has %+v", far, f.pathOf(name), e)
					}
				}
			}
		}
	}
}
