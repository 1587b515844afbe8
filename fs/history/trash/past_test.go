package trash

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/testenv"
)

// pastFixture is a drive on which each change takes a minute.
type pastFixture struct{ *driveFixture }

func newPastFixture(t *testing.T, formatLevel uint32) pastFixture {
	f := pastFixture{newDriveFixtureAtLevel(t, formatLevel)}
	f.now = time.Now() // not before the creation of the root
	return f
}

func (f pastFixture) tick() meta.Time {
	f.now = f.now.Add(time.Minute)
	return f.metaTime()
}

func (f pastFixture) nameOf(p string) meta.NameInDir {
	return meta.NameInDir{Dir: f.stat(path.Dir(p)).Ino, Name: path.Base(p)}
}

// opFor returns the op for a command such as "mv /a /b".
func (f pastFixture) opFor(command string) meta.Op {
	words := strings.Fields(command)
	from := f.nameOf(words[1])
	to := f.nameOf(words[len(words)-1])
	now := f.tick()

	switch words[0] {
	case "touch":
		return meta.Create{Dir: to.Dir, Name: to.Name, Type: meta.File, Mode: 0o644, Time: now}
	case "mkdir":
		return meta.Create{Dir: to.Dir, Name: to.Name, Type: meta.Dir, Mode: 0o755, Time: now}
	case "mv", "swap":
		op := meta.Rename{OldDir: from.Dir, OldName: from.Name, NewDir: to.Dir, NewName: to.Name, Time: now}
		if words[0] == "swap" {
			op.Flags = meta.RenameExchange
		}
		return op
	case "ln":
		return meta.Link{Ino: f.stat(words[1]).Ino, Dir: to.Dir, Name: to.Name, Time: now}
	case "rm":
		return meta.Unlink{Dir: to.Dir, Name: to.Name, Time: now}
	case "rmdir":
		return meta.Rmdir{Dir: to.Dir, Name: to.Name, Time: now}
	case "backdate":
		return meta.SetAttr{Ino: f.stat(words[1]).Ino, Mask: meta.SetBtime, Btime: 1, Time: now}
	case "postdate":
		return meta.SetAttr{Ino: f.stat(words[1]).Ino, Mask: meta.SetBtime, Btime: now, Time: now}
	}

	var keys []meta.TrashKey
	bin, err := Open(f.t.Context(), f.view(), root)
	f.must(err)
	f.must(bin.Each(f.t.Context(), words[1], func(e PathEntry) error {
		keys = append(keys, e.Key)
		return nil
	}))
	if words[0] == "drop" || len(keys) == 0 {
		return meta.DropTrash{Keys: keys, Time: now}
	}
	return meta.RestoreFromTrash{Names: []meta.RestoreTarget{{Key: keys[len(keys)-1], To: to}}, Time: now}
}

// run runs comma-separated commands, and returns a time after the last one.
func (f pastFixture) run(script string) meta.Time {
	for command := range strings.SplitSeq(script, ",") {
		f.mustApply(f.opFor(command))
	}
	return f.tick()
}

func (f pastFixture) pastAt(uid uint32, at meta.Time) *Past {
	bin, err := Open(f.t.Context(), f.view(), user(uid))
	f.must(err)
	past, err := bin.PastAt(f.t.Context(), at)
	f.must(err)
	return past
}

func (f pastFixture) resolve(p string, at meta.Time) Occupant {
	o, err := f.pastAt(0, at).Resolve(f.t.Context(), p)
	f.must(err)
	return o
}

func (f pastFixture) wantUncertainty(p string, at meta.Time, want Uncertainty) {
	f.t.Helper()
	if got := f.resolve(p, at); got.Unknown != want {
		f.t.Errorf("%s: got %+v, want the uncertainty %d", p, got, want)
	}
}

func (f pastFixture) movesByDir() map[meta.Ino]int {
	counts, err := countMoves(f.t.Context(), f.view())
	f.must(err)
	total := 0
	for _, n := range counts {
		total += n
	}
	if trash, _ := f.view().Trash(); trash.Moves != uint64(total) {
		f.t.Errorf("the state counts %d records, but has %d", trash.Moves, total)
	}
	return counts
}

func (f pastFixture) purgeMoves(limit uint64, cramped bool) {
	pg := &Purger{
		View:     func() (*meta.StateView, error) { return meta.NewView(f.Machine().At(0)), nil },
		Propose:  f.Apply,
		Now:      func() time.Time { return f.now },
		Running:  func() time.Duration { return 0 },
		Cramped:  func() bool { return cramped },
		movesMax: limit,
	}
	f.must(pg.purgeMoves(f.t.Context()))
}

func TestPastAgreesWithCopiesOfTheTree(t *testing.T) {
	paths := strings.Fields("/a /b /c /a/a /a/b /b/a /b/b /a/a/a")
	for seed := range uint64(testenv.ByTier(20, 300, 3000)) {
		rng := rand.New(rand.NewPCG(seed, 0))
		pick := func(list []string) string { return list[rng.IntN(len(list))] }
		commands := strings.Fields("touch mkdir mkdir mv mv mv swap ln rm rmdir restore backdate postdate")
		lossy := seed%2 == 1
		if lossy {
			commands = append(commands, "drop")
		}

		f := newPastFixture(t, level.Newest)
		copies := map[meta.Time]map[string]meta.Ino{}
		for range 80 {
			_, _ = f.Apply(t.Context(), f.opFor(fmt.Sprint(pick(commands), " ", pick(paths), " ", pick(paths))))
			now := f.tick()
			copies[now] = map[string]meta.Ino{}
			for _, p := range paths {
				copies[now][p] = f.stat(p).Ino
			}
		}

		for _, at := range slices.Sorted(maps.Keys(copies)) {
			past := f.pastAt(0, at)
			for p, want := range copies[at] {
				got, err := past.Resolve(t.Context(), p)
				f.must(err)
				if (got.Unknown == Known && got.Ino != want) || (got.Unknown != Known && !lossy) {
					t.Fatalf("seed %d: %s at %d: got %+v, want inode %d", seed, p, at, got, want)
				}
			}
		}
		f.movesByDir()
	}
}

func TestPastLocatesMovedAndRemovedInodes(t *testing.T) {
	f := newPastFixture(t, level.Newest)
	then := f.run("mkdir /d, touch /d/kept, touch /d/gone")
	f.run("mv /d/kept /here, mv /d/gone /there, rm /there")

	kept, err := f.pastAt(0, then).Locate(f.resolve("/d/kept", then).Ino)
	f.must(err)
	gone, err := f.pastAt(0, then).Locate(f.resolve("/d/gone", then).Ino)
	f.must(err)

	if !slices.Equal(kept.Names, []meta.NameInDir{f.nameOf("/here")}) {
		t.Errorf("the moved file has the names %v, want /here", kept.Names)
	}
	if len(gone.Entries) != 1 || gone.Entries[0].Path != "/there" {
		t.Errorf("the removed file has the entries %v, want /there", gone.Entries)
	}
}

func TestDroppedEntryLeavesVacantNamesUnknownOnlyDuringItsLife(t *testing.T) {
	f := newPastFixture(t, level.Newest)
	before := f.run("touch /other")
	during := f.run("touch /f")
	after := f.run("rm /f")

	f.run("drop /f")

	f.wantUncertainty("/f", before, Known)
	f.wantUncertainty("/f", during, EntryDropped)
	f.wantUncertainty("/other", during, Known)
	f.wantUncertainty("/f", after, Known)
}

func TestTimesAgainstTheOrderOfTheLogAreUnknown(t *testing.T) {
	for _, c := range []struct{ first, slow string }{
		{"mv /d/f /d/g", "mv /d/g /d/f"},
		{"mv /d/f /d/g", "touch /d/f"},
		{"rm /d/f", "touch /d/f"},
		{"mv /d /e", "swap /e/f /e/other"},
		{"swap /d/f /d/other", "rm /d/f"},
	} {
		f := newPastFixture(t, level.Newest)
		early := f.run("mkdir /d, touch /d/f, touch /d/other")
		f.now = f.now.Add(time.Hour)
		between := f.tick()
		late := f.run(c.first)

		f.now = f.now.Add(-30 * time.Minute)
		f.run(c.slow)

		f.wantUncertainty("/d/f", early, Known)
		f.wantUncertainty("/d/f", between, Contradictory)
		f.wantUncertainty("/d/f", late, Known)
	}
}

func TestTimesBeforeTheFormatLevelAreUnknown(t *testing.T) {
	f := newPastFixture(t, level.Cooperation-1)
	before := f.run("mkdir /d, touch /d/f")
	f.run("mv /d/f /d/g")
	if counts := f.movesByDir(); len(counts) > 0 {
		t.Errorf("records below their level: %v", counts)
	}

	_, err := f.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Cooperation}))
	f.must(err)
	after := f.tick()
	f.run("mv /d /e, mv /e/g /e/h")

	f.wantUncertainty("/d/f", before, Unrecorded)
	f.wantUncertainty("/d/g", after, Known)
}

func TestRecordLivesForTheLongerTrashTimeOfItsDirectories(t *testing.T) {
	f := newPastFixture(t, level.Newest)
	f.run("mkdir /off, mkdir /on, touch /off/f, touch /off/x")
	f.mustApply(meta.SetTrashRetention{Dir: f.stat("/off").Ino})

	beforeRename := f.tick()
	beforeRemoval := f.run("mv /off/f /off/g")
	f.wantUncertainty("/off/f", beforeRename, Unrecorded)
	beforeMove := f.run("rm /off/x")
	f.wantUncertainty("/off/x", beforeRemoval, Unrecorded)
	if counts := f.movesByDir(); len(counts) > 0 {
		t.Errorf("records with the trash off: %v", counts)
	}

	afterMove := f.run("mv /off/g /on/g")
	f.now = f.now.Add(DefaultRetention.Duration() - time.Hour)
	f.purgeMoves(0, false)
	f.wantUncertainty("/off/g", beforeMove, Known)

	f.now = f.now.Add(time.Hour)
	f.purgeMoves(0, false)
	f.wantUncertainty("/off/g", beforeMove, Unrecorded)
	f.wantUncertainty("/on/g", afterMove, Known)
	if counts := f.movesByDir(); len(counts) > 0 {
		t.Errorf("records after their time: %v", counts)
	}
}

func TestBusyDirectoryLosesOnlyItsOwnRecords(t *testing.T) {
	f := newPastFixture(t, level.Newest)
	start := f.run("mkdir /quiet, mkdir /busy, touch /quiet/f, touch /busy/f")
	f.run("mv /quiet/f /quiet/g, mv /quiet/g /quiet/h")
	for range meta.DropMax {
		f.run("mv /busy/f /busy/g, mv /busy/g /busy/f")
	}
	recent := f.tick()
	f.run("mv /busy/f /busy/g")

	f.purgeMoves(32, false)

	want := map[meta.Ino]int{f.stat("/quiet").Ino: 2, f.stat("/busy").Ino: 28}
	if got := f.movesByDir(); !maps.Equal(got, want) {
		t.Errorf("got the records %v, want %v", got, want)
	}
	f.wantUncertainty("/quiet/f", start, Known)
	f.wantUncertainty("/busy/f", start, Unrecorded)
	f.wantUncertainty("/busy/f", recent, Known)
}

func TestRecordsGoWhenMetadataIsShort(t *testing.T) {
	f := newPastFixture(t, level.Newest)
	f.run("touch /f, mv /f /g")

	f.purgeMoves(0, true)

	if counts := f.movesByDir(); len(counts) > 0 {
		t.Errorf("records are left: %v", counts)
	}
}

func TestNameThatLeftAPrivateDirectoryIsHidden(t *testing.T) {
	f := newPastFixture(t, level.Newest)
	then := f.run("mkdir /d, touch /d/secret, touch /d/public")
	chmod := meta.SetAttr{Ino: f.stat("/d").Ino, Mask: meta.SetMode, Mode: 0o700, Time: f.tick()}
	f.mustApply(chmod)
	f.run("mv /d/secret /a")
	chmod.Mode = 0o755
	f.mustApply(chmod)
	f.run("mv /d/public /b")

	for p, want := range map[string]bool{"/d/secret": true, "/d/public": false} {
		if got, err := f.pastAt(1, then).Resolve(t.Context(), p); err != nil || got.Hidden != want {
			t.Errorf("%s: got %+v and %v, want hidden: %v", p, got, err, want)
		}
	}
}
