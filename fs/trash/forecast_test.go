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

func runForecast(t *testing.T, play func(*forecastFixture)) {
	clocktest.Run(t, func(t *testing.T) {
		r := &forecastFixture{purgerFixture: newPurgerFixture(t)}
		r.Machine().Subscribe(&r.forecast)
		r.mustApply(meta.SetTrashRetention{Dir: meta.Root})
		r.create(0, 0o755, "/photos/")
		r.createWithSize("/photos/a", 20)
		r.createWithSize("/film", 10)
		r.peer(0).Stored = 30 * mib
		play(r)
	})
}

func (r *forecastFixture) checkForecast(after string, mibs int64) {
	r.t.Helper()
	members, _ := r.forecast.Members(r.members, r.view())
	if p := members.Find(r.peer(0).ID); p.Stored+p.InFlight != mibs*mib {
		r.t.Errorf("after %s: %d MiB, want %d", after, (p.Stored+p.InFlight)/mib, mibs)
	}
}

func TestForecastCountsADeletionOnce(t *testing.T) {
	for name, prepare := range map[string]func(*forecastFixture){
		"plain":            func(*forecastFixture) {},
		"clones":           func(r *forecastFixture) { r.clone("/photos/a", "/photos/b") },
		"orphaned extents": func(r *forecastFixture) { r.peer(0).Stored += 7 * mib },
		"reported writes":  func(r *forecastFixture) { r.peer(0).InFlight = 10 * mib },
	} {
		t.Run(name, func(t *testing.T) {
			runForecast(t, func(r *forecastFixture) {
				prepare(r)
				before := r.peer(0).Stored / mib
				film := r.stat("/film").Ino

				r.checkForecast("nothing", before)
				r.remove("/film")
				r.checkForecast("the removal", before-10)
				r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{film}})
				r.checkForecast("the reaping", before-10)
				r.peer(0).Stored -= 10 * mib
				r.checkForecast("the report", before-10)
			})
		})
	}
}

func TestForecastKeepsBytesOfSnapshotsAndClones(t *testing.T) {
	runForecast(t, func(r *forecastFixture) {
		r.clone("/film", "/copy")
		r.mustApply(meta.TakeSnapshot{Dir: r.stat("/photos").Ino, Name: "old"})
		for _, step := range []struct {
			path string
			left int64
		}{{"/photos/a", 30}, {"/copy", 30}, {"/film", 20}} {
			ino := r.stat(step.path).Ino
			r.remove(step.path)
			r.checkForecast("the removal of "+step.path, step.left)
			r.mustApply(meta.ReapOrphans{Inos: []meta.Ino{ino}})
			r.checkForecast("the reaping of "+step.path, step.left)
		}
	})
}

func TestForecastKeepsBytesOfRemovedOpenFiles(t *testing.T) {
	runForecast(t, func(r *forecastFixture) {
		film := r.stat("/film").Ino
		r.forecast.Open = func() []meta.Ino { return []meta.Ino{film} }
		r.remove("/film", "/photos/a")
		r.checkForecast("the removal of an open and a closed file", 10)
		time.Sleep(reapDelayMax)
		r.checkForecast("a wait for another machine", 30)
	})
}

func TestSizeCountsTheNewestEntriesAtOnce(t *testing.T) {
	r := newPurgerFixture(t)
	var size SizeEstimator
	r.createWithSize("/photo", 20)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "old"})
	r.remove("/photo")

	for i, path := range []string{"/a", "/b", "/c"} {
		r.createAndRemove(1, path)
		if room := size.UpToDate(t.Context(), r.view()).RoomOn(r.Peers()[0]); room != int64(i+1)*mib {
			t.Errorf("%d bytes after the removal of %s", room, path)
		}
		if i == 0 {
			r.must(size.recount(t.Context(), r.view(), meta.DataAmount{}))
		}
	}
}
