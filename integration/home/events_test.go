//go:build linux

package home

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/node"
	"dfs/net/testenv"
)

// event is something that happens in a home. It begins with a healthy drive, and ends with all members running.
// Programs must not notice it, unless it calls weather.trouble.
type event struct {
	name string
	fits func(*story) bool
	play func(*story)
}

// opening begins each story. It leaves files in the trash that must stay for days.
var opening = []event{{"moving in", always, moveIn}, {"a night", always, night}, {"tidying up", always, tidyUp}}

// ending ends some stories. It would leave too little for further events.
var ending = event{"moving out", func(s *story) bool { return len(s.servers()) == 2 && !s.striped }, moveOut}

// events are drawn in between.
var events = []event{
	{"a night", always, night},
	{"a crash", always, outage(crash)},
	{"a stop", always, outage(stop)},
	{"a sleep", always, outage(sleep)},
	{"a lid closes on open files", twoMachines, lidCloses},
	{"nobody is home", func(s *story) bool { return len(s.members) <= testenv.ByTier(0, 1, 3) }, nobodyIsHome},
	{"a plug is pulled", twoServers, plugIsPulled},
	{"a blackout", always, blackout},
	{"a blackout during work", always, blackoutDuringWork},
	{"a partition", twoMachines, outage(partition)},
	{"a disk vanishes", furtherDisk, outage(unplugDisk)},
	{"a note while a server is off", func(s *story) bool { return len(s.servers()) == 2 }, noteOnOneServer},
	{"two outages", twoMachines, twoOutages},
	{"accidents pile up", always, accidentsPileUp},
	{"a crash after a close", always, crashAfterClose},
	{"a download fills a disk", always, download},
	{"a salvage is tried", always, salvageDrill},
	{"two writers share a folder", twoMachines, twoWriters},
	{"a letter comes late", twoMachines, lateLetter},
	{"a database changes hands", twoMachines, databaseChangesHands},
	{"locks change hands", twoMachines, locksChangeHands},
	{"all crash", twoMachines, allCrash},
	{"a chmod before a replay", twoMachines, chmodBeforeReplay},
	{"a machine joins", func(s *story) bool { return len(s.members) < 5 }, join},
	{"a machine leaves", spareServer, leave},
	{"a machine dies", spareServer, death},
	{"a vote is changed", twoMachines, voteIsChanged},
	{"the vote moves", hasPartners, voteMoves},
	{"a move of the vote is disturbed", hasPartners, voteIsDropped},
	{"an older copy", twoServers, olderCopy},
	{"a disk dies", func(s *story) bool { return twoServers(s) && len(s.withSpareDisks()) > 0 }, diskDies},
	{"a disk is removed", spareDisk, diskIsRemoved},
	{"disks are slow", always, disksAreSlow},
	{"a disk hangs", always, diskHangs},
	{"a sync fails", twoServers, syncFails},
	{"the power fails during work", twoServers, powerFailsDuring(ordinaryDay)},
	{"the power fails during other trouble", upToTwoServers, powerFailsDuringTrouble},
	{"the power fails during a stop or a start", always, powerFailsDuring(night)},
	{"the power fails while a disk is removed", spareDisk, powerFailsDuringRemoval},
	{"the power fails while a machine leaves", spareServer, powerFailsDuringLeave},
	{"one copy rots", twoServers, oneCopyRots},
	{"all copies rot", always, allCopiesRot},
	{"the drive fills", smallAndFast, fill},
	{"a folder is removed by mistake", someFiles, mistake},
	{"a folder is restored from a snapshot", someFiles, folderIsRestored},
	{"a folder becomes stripes", func(s *story) bool { return len(s.servers()) > 2 }, stripes},
	{"snapshots are scheduled", always, scheduleSnapshots},
}

func always(*story) bool        { return true }
func twoMachines(s *story) bool { return len(s.members) > 1 }
func twoServers(s *story) bool  { return len(s.servers()) > 1 }
func someFiles(s *story) bool   { return len(s.fullestFolder().files) > 0 }
func spareDisk(s *story) bool   { return len(s.withSpareDisks()) > 0 }
func furtherDisk(s *story) bool { return len(s.withDisks()) > 0 }

// spareServer reports whether all layouts can be met with one server less. Stripes fall back to two copies.
func spareServer(s *story) bool { return len(s.servers()) > 2 || (twoServers(s) && !s.striped) }

// smallAndFast reports whether the drive can be filled at little cost.
func smallAndFast(s *story) bool {
	servers := s.servers()
	return len(servers) <= 2 &&
		slices.ContainsFunc(servers, func(m *Machine) bool { return m.Capacity+m.Disk < 100*miB }) &&
		!slices.ContainsFunc(servers, func(m *Machine) bool { return m.Link.Rate < 10*mbit })
}

// drawEvent returns one of the fitting events that this home has seen least often.
func (s *story) drawEvent(wanted *regexp.Regexp) event {
	var fitting []event
	for _, i := range s.dice.Perm(len(events)) {
		if e := events[i]; e.fits(s) && wanted.MatchString(e.name) {
			fitting = append(fitting, e)
		}
	}
	if len(fitting) == 0 {
		return event{"an ordinary day", always, ordinaryDay}
	}
	return slices.MinFunc(fitting, func(a, b event) int { return s.played[a.name] - s.played[b.name] })
}

func ordinaryDay(s *story) { s.busy(func() { time.Sleep(10 * time.Second) }) }

// moveIn copies an album to the drive, over the slowest link.
func moveIn(s *story) {
	p := s.guest()
	s.album = p.newFolder()
	s.busy(func() {
		s.Must(p.session(slices.MinFunc(s.members, byRate), s.album, true, func(e editor) error {
			return cmp.Or(e.createWith(e.dice.bytes(3*miB)), e.createWith(e.dice.bytes(100)), e.create(""))
		}))
		time.Sleep(5 * time.Second)
	})
}

// tidyUp removes the files of the album.
func tidyUp(s *story) {
	p := s.guest()
	for _, name := range s.album.files.names() {
		s.Must(p.session(s.anyone(), s.album, true, func(e editor) error { return e.remove(name) }))
	}
}

// night switches all machines off, so that its hours cost nothing. They start in any order.
func night(s *story) {
	for _, i := range s.dice.Perm(len(s.members)) {
		s.members[i].Stop()
	}
	time.Sleep(pick(s.dice, 12*time.Hour, 36*time.Hour))
	s.startAll()
}

func (s *story) startAll() {
	for _, i := range s.dice.Perm(len(s.members)) {
		s.members[i].Start()
		time.Sleep(s.dice.upTo(2 * time.Second))
	}
}

// fullestFolder returns the folder with the most files.
func (s *story) fullestFolder() *folder {
	return slices.MaxFunc(s.folders(), func(a, b *folder) int { return len(a.files) - len(b.files) })
}

// mistake removes a folder and restores it. It must come back as it was, without the journal that was removed before.
func mistake(s *story) {
	f := s.fullestFolder()
	m := s.anyone()
	s.Logf("%s: rm -r %s, and trash restore", m, f.path)
	s.Must(m.Use(func(d Mount) error {
		err := cmp.Or(d.SaveFile(f.at("journal"), []byte("undo")), d.Unlink(f.at("journal")))
		time.Sleep(20 * time.Second) // the daemon cannot tell these programs apart, because they are no processes
		return cmp.Or(err, removeBelow(d, f.path), d.Rmdir(f.path))
	}))
	ask(s.anyone(), func(ctx context.Context, n *node.Node) (admin.Restored, error) {
		return n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(f.path)})
	})
}

// stripes converts a folder while a machine fails.
func stripes(s *story) {
	s.convertToStripes(s.fullestFolder().path)
	outage(crash)(s)
}

func scheduleSnapshots(s *story) {
	s.schedule(s.fullestFolder().path, "daily=365")
	ordinaryDay(s)
}
