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

// scenarioEvent is something that happens in a home. It begins with a healthy drive, and ends with all members running.
// Programs must not notice it, unless it calls trouble.begin.
type scenarioEvent struct {
	name         string
	isApplicable func(*scenario) bool
	run          func(*scenario)
}

// openingEvents begin each scenario. They leave files in the trash that must stay for days.
var openingEvents = []scenarioEvent{
	{"moving in", always, copyAlbumIn},
	{"a night", always, restartAllOvernight},
	{"tidying up", always, removeAlbumFiles},
}

// endingEvent ends some scenarios. It would leave too little for further events.
var endingEvent = scenarioEvent{
	"moving out",
	func(s *scenario) bool { return len(s.servers()) == 2 && !s.striped },
	leaveWithOnlyGoodCopy,
}

// randomEvents are drawn between the opening events and the ending event.
var randomEvents = []scenarioEvent{
	{"a night", always, restartAllOvernight},
	{"a crash", always, withOutage(crashMachine)},
	{"a stop", always, withOutage(stopMachine)},
	{"a sleep", always, withOutage(suspendMachine)},
	{"a lid closes on open files", hasSeveralMachines, suspendWithOpenFiles},
	{"nobody is home", func(s *scenario) bool { return len(s.members) <= testenv.ByTier(0, 1, 3) }, leaveMachinesIdle},
	{"a plug is pulled", hasSeveralServers, cutPowerOfOneMachine},
	{"a blackout", always, cutAllPowerAfterClose},
	{"a blackout during work", always, cutAllPowerUnderLoad},
	{"a partition", hasSeveralMachines, withOutage(partitionMachine)},
	{"a disk vanishes", hasExtraDisk, withOutage(unplugDisk)},
	{"a note while a server is off", func(s *scenario) bool { return len(s.servers()) == 2 }, saveWhileServerIsOff},
	{"two outages", hasSeveralMachines, overlapTwoOutages},
	{"accidents pile up", always, runOverlappingOutages},
	{"a crash after a close", always, crashAfterClose},
	{"a download fills a disk", always, fillDisksExternally},
	{"a salvage is tried", always, salvageAllDisks},
	{"two writers share a folder", hasSeveralMachines, runTwoWriters},
	{"a letter comes late", hasSeveralMachines, conflictWithJournaledFile},
	{"a database changes hands", hasSeveralMachines, handOverDatabase},
	{"locks change hands", hasSeveralMachines, handOverLocks},
	{"all crash", hasSeveralMachines, crashAllMachines},
	{"a chmod before a replay", hasSeveralMachines, chmodBeforeReplay},
	{"a machine joins", func(s *scenario) bool { return len(s.members) < 5 }, joinMachine},
	{"a machine leaves", hasSpareServer, leaveMachine},
	{"a machine dies", hasSpareServer, destroyRandomMachine},
	{"a vote is changed", hasSeveralMachines, changeRandomVote},
	{"the vote moves", hasVoterAndSpare, moveVoteToSpare},
	{"a move of the vote is disturbed", hasVoterAndSpare, disturbVoteHandOver},
	{"an older copy", hasSeveralServers, restartFromBackup},
	{"a disk dies", func(s *scenario) bool {
		return hasSeveralServers(s) && len(s.membersWithSpareDisk()) > 0
	}, failExtraDisk},
	{"a disk is removed", hasSpareDisk, removeExtraDisk},
	{"disks are slow", always, slowAllDisks},
	{"a disk hangs", always, hangRandomDisk},
	{"a sync fails", hasSeveralServers, failDiskSync},
	{"the power fails during work", hasSeveralServers, withPowerCut(runNormalLoad)},
	{"the power fails during other trouble", hasOnlyOneOrTwoServers, cutPowerDuringOutage},
	{"the power fails during a stop or a start", always, withPowerCut(restartAllOvernight)},
	{"the power fails while a disk is removed", hasSpareDisk, cutPowerDuringDiskRemoval},
	{"the power fails while a machine leaves", hasSpareServer, cutPowerDuringLeave},
	{"one copy rots", hasSeveralServers, corruptOneCopy},
	{"all copies rot", always, corruptAllCopies},
	{"the drive fills", isCheapToFill, fillUntilFull},
	{"a folder is removed by mistake", hasFiles, removeAndRestoreFolder},
	{"a folder is restored from a snapshot", hasFiles, restoreFolderFromSnapshot},
	{"a folder becomes stripes", func(s *scenario) bool { return len(s.servers()) > 2 }, convertDuringCrash},
	{"snapshots are scheduled", always, scheduleSnapshots},
}

func always(*scenario) bool               { return true }
func hasSeveralMachines(s *scenario) bool { return len(s.members) > 1 }
func hasSeveralServers(s *scenario) bool  { return len(s.servers()) > 1 }
func hasFiles(s *scenario) bool           { return len(s.fullestFolder().files) > 0 }
func hasSpareDisk(s *scenario) bool       { return len(s.membersWithSpareDisk()) > 0 }
func hasExtraDisk(s *scenario) bool       { return len(s.membersWithExtraDisk()) > 0 }

// hasSpareServer reports whether all layouts can be met with one server less. Stripes fall back to two copies.
func hasSpareServer(s *scenario) bool {
	return len(s.servers()) > 2 || (hasSeveralServers(s) && !s.striped)
}

// isCheapToFill reports whether the drive can be filled at little cost.
func isCheapToFill(s *scenario) bool {
	servers := s.servers()
	return len(servers) <= 2 &&
		slices.ContainsFunc(servers, func(m *Machine) bool { return m.Capacity+m.Disk < 100*miB }) &&
		!slices.ContainsFunc(servers, func(m *Machine) bool { return m.Link.Rate < 10*mbit })
}

// drawEvent returns one of the fitting events that this home has seen least often.
func (s *scenario) drawEvent(wanted *regexp.Regexp) scenarioEvent {
	var applicable []scenarioEvent
	for _, i := range s.rng.Perm(len(randomEvents)) {
		if e := randomEvents[i]; e.isApplicable(s) && wanted.MatchString(e.name) {
			applicable = append(applicable, e)
		}
	}
	if len(applicable) == 0 {
		return scenarioEvent{"an ordinary day", always, runNormalLoad}
	}
	return slices.MinFunc(applicable, func(a, b scenarioEvent) int {
		return s.eventCounts[a.name] - s.eventCounts[b.name]
	})
}

func runNormalLoad(s *scenario) { s.runUnderLoad(func() { time.Sleep(10 * time.Second) }) }

// copyAlbumIn copies an album to the drive, over the slowest link.
func copyAlbumIn(s *scenario) {
	u := s.newGuest()
	s.album = u.newFolder()
	s.runUnderLoad(func() {
		s.Must(u.editFolder(slices.MinFunc(s.members, byRate), s.album, true, func(e folderEditor) error {
			return cmp.Or(e.createWith(e.rng.bytes(3*miB)), e.createWith(e.rng.bytes(100)), e.create(""))
		}))
		time.Sleep(5 * time.Second)
	})
}

// removeAlbumFiles removes the files of the album.
func removeAlbumFiles(s *scenario) {
	u := s.newGuest()
	for _, name := range s.album.files.names() {
		s.Must(u.editFolder(s.randomMember(), s.album, true, func(e folderEditor) error { return e.remove(name) }))
	}
}

// restartAllOvernight switches all machines off, so that its hours cost nothing. They start in any order.
func restartAllOvernight(s *scenario) {
	for _, i := range s.rng.Perm(len(s.members)) {
		s.members[i].Stop()
	}
	time.Sleep(pick(s.rng, 12*time.Hour, 36*time.Hour))
	s.startAll()
}

func (s *scenario) startAll() {
	for _, i := range s.rng.Perm(len(s.members)) {
		s.members[i].Start()
		time.Sleep(s.rng.upTo(2 * time.Second))
	}
}

// fullestFolder returns the folder with the most files.
func (s *scenario) fullestFolder() *folderModel {
	return slices.MaxFunc(s.folders(), func(a, b *folderModel) int { return len(a.files) - len(b.files) })
}

// removeAndRestoreFolder removes a folder and restores it. It must come back as it was, without the journal that was
// removed before.
func removeAndRestoreFolder(s *scenario) {
	f := s.fullestFolder()
	m := s.randomMember()
	s.Logf("%s: rm -r %s, and trash restore", m, f.path)

	s.Must(m.Use(func(d Mount) error {
		err := cmp.Or(d.SaveFile(f.pathOf("journal"), []byte("undo")), d.Unlink(f.pathOf("journal")))
		time.Sleep(20 * time.Second) // the daemon cannot tell these programs apart, because they are no processes
		return cmp.Or(err, removeBelow(d, f.path), d.Rmdir(f.path))
	}))

	mustCtl(s.randomMember(), func(ctx context.Context, n *node.Node) (admin.Restored, error) {
		return n.RestoreTrash(ctx, admin.TrashAsk{Path: admin.Path(f.path)})
	})
}

// convertDuringCrash converts a folder while a machine fails.
func convertDuringCrash(s *scenario) {
	s.convertToStripes(s.fullestFolder().path)
	withOutage(crashMachine)(s)
}

func scheduleSnapshots(s *scenario) {
	s.setSnapshotSchedule(s.fullestFolder().path, "daily=365")
	runNormalLoad(s)
}
