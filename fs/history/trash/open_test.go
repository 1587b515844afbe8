package trash

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/cluster"
)

// markOpen runs a new leader's marker for longer than markDelay.
func (f *driveFixture) markOpen(reports OpenFileReports) {
	f.t.Helper()
	var uptime time.Duration
	marker := f.newMarker(&reports, &uptime)
	f.must(marker.Step(f.t.Context()))
	uptime += markDelay
	f.must(marker.Step(f.t.Context()))
}

func (f *driveFixture) newMarker(reports *OpenFileReports, uptime *time.Duration) *OpenFileMarker {
	return &OpenFileMarker{
		View:    func() (*meta.StateView, error) { return meta.NewView(f.Machine().At(0)), nil },
		Propose: f.Apply,
		Reports: func() (OpenFileReports, error) { return *reports, nil },
		Running: func() time.Duration { return *uptime },
	}
}

// openOn returns the reports of a peer that has the files at the given paths open.
func (f *driveFixture) openOn(peer int, paths ...string) OpenFileReports {
	files := map[meta.Ino]bool{}
	for _, p := range paths {
		files[f.stat(p).Ino] = true
	}
	return OpenFileReports{f.Peers()[peer]: files}
}

func (f *driveFixture) openFiles() []OpenFile {
	files, err := OpenFiles(f.view())
	f.must(err)
	return files
}

func TestOpenEntriesCountAsUsed(t *testing.T) {
	for _, logs := range []int{1, heldReadMax + 1} {
		drive := newPurgerFixture(t)
		size := drive.purger.Size
		countJob := size.Job(drive.purger.View, func() meta.SafetySummary { return meta.SafetySummary{} })
		var paths []string
		for i := range logs {
			paths = append(paths, fmt.Sprint("/log", i))
			drive.createWithSize(paths[i], 5)
		}
		reports := drive.openOn(0, paths...)
		drive.remove(paths...)
		drive.createAndRemove(3, "/closed")
		drive.leaveRoom(0, 0, 0)

		checkFree := func(after string, mibs int) {
			t.Helper()
			_, err := countJob.Step(t.Context())
			drive.must(err)
			drive.must(size.recount(t.Context(), drive.view(), meta.DataAmount{}))
			members := size.AsFree(drive.members, drive.view())
			if free := drive.peer(0).Stored - members.Find(drive.peer(0).ID).Stored; free != int64(mibs)*mib {
				t.Errorf("after %s of %d logs, %d bytes count as free, want %d MiB", after, logs, free, mibs)
			}
		}
		checkFree("the removal", 5*logs+3)

		drive.markOpen(reports)
		checkFree("the report", 3)
		note := size.ShortageNote(drive.view(), drive.members, false)
		if want := "keep " + cluster.FormatBytes(int64(logs)*5*mib); !strings.Contains(note, want) {
			t.Errorf("the note is %q, want %q in it", note, want)
		}

		drive.markOpen(drive.openOn(0))
		checkFree("the close", 5*logs+3)
	}
}

func TestMarksFollowReportsAndSessions(t *testing.T) {
	drive := newDriveFixture(t)
	drive.createWithSize("/log", 1)
	a, b := drive.Peers()[0], drive.Peers()[1]
	open := drive.openOn(0, "/log")[a]
	drive.remove("/log")

	for _, step := range []struct {
		name    string
		reports OpenFileReports
		want    []cluster.PeerID
	}{
		{"a report", OpenFileReports{a: open, b: {}}, []cluster.PeerID{a}},
		{"a change of the leader", OpenFileReports{a: nil, b: nil}, []cluster.PeerID{a}},
		{"the end of a session", OpenFileReports{b: open}, []cluster.PeerID{b}},
		{"the close", OpenFileReports{b: {}}, nil},
	} {
		drive.markOpen(step.reports)

		marks, err := drive.view().OpenDeletedFiles()
		drive.must(err)
		if len(marks) != len(step.want) || (len(marks) > 0 && !slices.Equal(marks[0].Peers, step.want)) {
			t.Errorf("after %s the marks are %v, want the peers %v", step.name, marks, step.want)
		}
	}
}

func TestMarkerProposesOnlyLastingChanges(t *testing.T) {
	drive := newDriveFixture(t)
	drive.create(0, 0o644, "/temp", "/log")
	reports, later := drive.openOn(0, "/temp"), drive.openOn(0, "/log")
	drive.remove("/temp", "/log")
	var uptime time.Duration
	marker := drive.newMarker(&reports, &uptime)
	before := drive.Index()

	for range 5 {
		drive.must(marker.Step(t.Context()))
		reports = later
		uptime += markDelay
	}

	if ops := drive.Index() - before; ops != 1 {
		t.Errorf("%d ops, want 1", ops)
	}
}

func TestOpenFilesAreNamedByTheRightsToTheirEntries(t *testing.T) {
	const ann, bob = 1000, 1001
	drive := newDriveFixture(t)
	drive.create(ann, 0o755, "/public/", "/public/log", "/job/", "/job/log")
	drive.create(ann, 0o700, "/private/", "/private/log")
	paths := []string{"/public/log", "/private/log", "/job/log"}
	for i, p := range paths {
		drive.write(p, len(paths)-i)
	}
	reports := drive.openOn(0, paths...)
	lost := lostDirPath(drive.stat("/job").Ino) + "/log"
	drive.remove("/public/log", "/private/log", "/job")
	for range 100 { // the search must go further back than its first stretch
		drive.create(0, 0o644, "/later")
		drive.remove("/later")
	}

	checkNames := func(uid uint32, want ...string) {
		t.Helper()
		namer, err := NewOpenFileNamer(t.Context(), drive.view(), user(uid), drive.openFiles())
		drive.must(err)
		var names []string
		for _, f := range drive.openFiles() {
			path, visible, err := namer.Name(f)
			drive.must(err)
			if visible {
				names = append(names, path)
			}
		}
		if !slices.Equal(names, want) {
			t.Errorf("user %d gets %q, want %q", uid, names, want)
		}
	}

	drive.markOpen(reports)
	checkNames(0, paths...)
	checkNames(ann, paths...)
	checkNames(bob, "/public/log", "/job/log")

	job := drive.openFiles()[2].Entry.Dir
	drive.emptyAs(0, "/")
	drive.mustApply(meta.ReapOrphans{Inos: []meta.Ino{job}})
	reports[drive.Peers()[1]] = reports[drive.Peers()[0]] // a change of a mark keeps the name
	drive.markOpen(reports)
	checkNames(0, "/public/log", "/private/log", lost)
	checkNames(ann, "/public/log", "/private/log", lost)
	checkNames(bob, "/public/log")
}

func TestForecastKeepsBytesThatAreOpenOnOtherMachines(t *testing.T) {
	runForecast(t, func(drive *forecastFixture) {
		reports := drive.openOn(1, "/film")
		drive.remove("/film")

		drive.markOpen(reports)
		drive.checkForecast("the report", 30)

		drive.markOpen(drive.openOn(1))
		drive.checkForecast("the close", 20)
	})
}
