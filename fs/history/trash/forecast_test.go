package trash

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
)

// forecastFixture is a drive without a trash, whose first peer reports only when the test says so.
type forecastFixture struct {
	*purgerFixture
	forecast UsageForecast
}

func runForecast(t *testing.T, test func(*forecastFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		drive := &forecastFixture{purgerFixture: newPurgerFixture(t)}
		drive.Machine().Subscribe(&drive.forecast)
		drive.mustApply(meta.SetTrashRetention{Dir: meta.Root})
		drive.create(0, 0o755, "/photos/")
		drive.createWithSize("/photos/a", 20)
		drive.createWithSize("/film", 10)
		drive.peer(0).Stored = 30 * mib
		test(drive)
	})
}

func (f *forecastFixture) checkForecast(after string, mibs int64) {
	f.t.Helper()
	members, _ := f.forecast.Members(f.members, f.view())
	if p := members.Find(f.peer(0).ID); p.Stored+p.InFlight != mibs*mib {
		f.t.Errorf("after %s: %d MiB, want %d", after, (p.Stored+p.InFlight)/mib, mibs)
	}
}

func TestForecastCountsADeletionOnce(t *testing.T) {
	for name, prepare := range map[string]func(*forecastFixture){
		"plain":            func(*forecastFixture) {},
		"clones":           func(drive *forecastFixture) { drive.clone("/photos/a", "/photos/b") },
		"orphaned extents": func(drive *forecastFixture) { drive.peer(0).Stored += 7 * mib },
		"reported writes":  func(drive *forecastFixture) { drive.peer(0).InFlight = 10 * mib },
	} {
		t.Run(name, func(t *testing.T) {
			runForecast(t, func(drive *forecastFixture) {
				prepare(drive)
				before := drive.peer(0).Stored / mib
				film := drive.stat("/film").Ino

				drive.checkForecast("nothing", before)
				drive.remove("/film")
				drive.checkForecast("the removal", before-10)
				drive.mustApply(meta.ReapOrphans{Inos: []meta.Ino{film}})
				drive.checkForecast("the reaping", before-10)
				drive.peer(0).Stored -= 10 * mib
				drive.checkForecast("the report", before-10)
			})
		})
	}
}

func TestForecastKeepsBytesOfSnapshotsAndClones(t *testing.T) {
	runForecast(t, func(drive *forecastFixture) {
		drive.clone("/film", "/copy")
		drive.mustApply(meta.TakeSnapshot{Dir: drive.stat("/photos").Ino, Name: "old"})
		for _, step := range []struct {
			path    string
			wantMiB int64
		}{{"/photos/a", 30}, {"/copy", 30}, {"/film", 20}} {
			ino := drive.stat(step.path).Ino
			drive.remove(step.path)
			drive.checkForecast("the removal of "+step.path, step.wantMiB)
			drive.mustApply(meta.ReapOrphans{Inos: []meta.Ino{ino}})
			drive.checkForecast("the reaping of "+step.path, step.wantMiB)
		}
	})
}

func TestForecastKeepsBytesOfRemovedOpenFiles(t *testing.T) {
	runForecast(t, func(drive *forecastFixture) {
		film := drive.stat("/film").Ino
		drive.forecast.Open = func() []meta.Ino { return []meta.Ino{film} }
		drive.remove("/film", "/photos/a")
		drive.checkForecast("the removal of an open and a closed file", 10)
		time.Sleep(reapDelayMax)
		drive.checkForecast("a wait for another machine", 30)
	})
}

func TestSizeCountsTheNewestEntriesAtOnce(t *testing.T) {
	drive := newPurgerFixture(t)
	var size SizeEstimator
	drive.createWithSize("/photo", 20)
	drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "old"})
	drive.remove("/photo")

	for i, path := range []string{"/a", "/b", "/c"} {
		drive.createAndRemove(1, path)
		if room := size.UpToDate(t.Context(), drive.view()).RoomOn(drive.Peers()[0]); room != int64(i+1)*mib {
			t.Errorf("%d bytes after the removal of %s", room, path)
		}
		if i == 0 {
			drive.must(size.recount(t.Context(), drive.view(), meta.DataAmount{}))
		}
	}
}
