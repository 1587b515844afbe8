package meta

import (
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
)

// After a clock was set back, the next change of an inode gives it the right ctime. Earlier levels keep their result.
func TestTimesFollowACorrectedClock(t *testing.T) {
	const now = Time(1000 * 24 * time.Hour)
	for _, tc := range []struct {
		level         uint32
		ahead         time.Duration
		wantCorrected bool
	}{
		{level.Safety, 30 * 24 * time.Hour, true},
		{level.Safety, time.Second, false}, // the clocks of peers differ by so much
		{level.Packs, 30 * 24 * time.Hour, false},
	} {
		d := newDrive(t, 2)
		d.applyFact(state.RaiseFormatLevel{Level: tc.level})
		d.clock = int64(now)
		futureTime := now + Time(tc.ahead)

		for name, change := range map[string]func(Ino) Op{
			"chmod":    func(i Ino) Op { return SetAttr{Ino: i, Mask: SetMode, Mode: 0o600, Time: now} },
			"truncate": func(i Ino) Op { return SetAttr{Ino: i, Mask: SetSize, Size: 1, Time: now} },
			"write":    func(i Ino) Op { return Commit{Ino: i, End: 1, Mtime: now, Time: now} },
			"setxattr": func(i Ino) Op { return SetXattr{Ino: i, Name: "user.b", Time: now} },
			"rmxattr":  func(i Ino) Op { return RemoveXattr{Ino: i, Name: "user.a", Time: now} },
			"create":   func(i Ino) Op { return Create{Dir: i, Name: "f", Type: File, Time: now} },
			"read":     func(i Ino) Op { return SetAccessTimes{Inos: []Ino{i}, Times: []Time{now}} },
		} {
			create := Create{Dir: Root, Name: name, Type: File, Time: futureTime}
			if name == "create" {
				create.Type = Dir
			}
			ino := d.mustApply(create).Inode.Ino
			d.mustApply(SetXattr{Ino: ino, Name: "user.a", Time: futureTime})
			d.mustApply(change(ino))

			got := d.stat(ino).Ctime
			if name == "read" {
				got = d.stat(ino).Atime
			}
			if (tc.wantCorrected && got != now) || (!tc.wantCorrected && got < futureTime) {
				t.Errorf("%+v: after %s the time is %v ahead", tc, name, time.Duration(got-now))
			}
		}
	}
}

// A change that reaches the log late does not move a correct ctime back, nor does a read undo an atime that was set.
func TestLateChangesKeepLaterTimes(t *testing.T) {
	const now = Time(1000 * 24 * time.Hour)
	d := newDrive(t, 1)
	d.applyFact(state.RaiseFormatLevel{Level: level.Safety})
	d.clock = int64(now)
	ino := d.mustApply(Create{Dir: Root, Name: "f", Type: File, Time: now}).Inode.Ino
	d.mustApply(SetAttr{Ino: ino, Mask: SetAtime, Atime: 2 * now, Time: now - Time(time.Hour)})
	d.mustApply(SetAccessTimes{Inos: []Ino{ino}, Times: []Time{now}})
	if st := d.stat(ino); st.Ctime != now || st.Atime != 2*now {
		t.Errorf("%+v", st)
	}
}

func TestDataTimeRecordsLastWrite(t *testing.T) {
	const born, written, renamed, now = Time(1e18), Time(1e18 + 2e9), Time(1e18 + 3e9), Time(1e18 + 4e9)
	for _, format := range []uint32{level.WayBack - 1, level.WayBack} {
		d := newDrive(t, 2)
		d.applyFact(state.RaiseFormatLevel{Level: format})
		d.clock = int64(now)
		source := d.mustApply(Create{Dir: Root, Name: "source", Type: File, Time: born}).Inode.Ino
		d.mustApply(Commit{Ino: source, End: 512, Time: born})

		for name, tc := range map[string]struct {
			change func(Ino) Op
			want   Time
		}{
			"write":           {func(i Ino) Op { return Commit{Ino: i, End: 9, Mtime: now, Time: now} }, now},
			"delayed flush":   {func(i Ino) Op { return Commit{Ino: i, End: 9, Time: renamed - 1} }, renamed - 1},
			"overtaken flush": {func(i Ino) Op { return Commit{Ino: i, End: 9, Time: written - 1} }, written},
			"empty flush":     {func(i Ino) Op { return Commit{Ino: i, Mtime: now, Time: now} }, written},
			"undated write":   {func(i Ino) Op { return Commit{Ino: i, End: 9} }, 0},
			"truncate":        {func(i Ino) Op { return SetAttr{Ino: i, Mask: SetSize, Size: 1, Time: now} }, now},
			"clone":           {func(i Ino) Op { return CloneRange{Src: source, Dst: i, N: 512, Time: now} }, now},
			"touch":           {func(i Ino) Op { return SetAttr{Ino: i, Mask: SetMtime, Time: now} }, written},
		} {
			ino := d.mustApply(Create{Dir: Root, Name: "new", Type: File, Time: born}).Inode.Ino
			d.mustApply(Commit{Ino: ino, End: 5, Mtime: written, Time: written})
			d.mustApply(Rename{OldDir: Root, OldName: "new", NewDir: Root, NewName: name, Time: renamed})
			d.mustApply(tc.change(ino))

			if format < level.WayBack {
				tc.want = 0
			}
			if got := d.stat(ino).DataTime; got != tc.want {
				t.Errorf("level %d: after %s the time is %d, want %d", format, name, got, tc.want)
			}
		}
	}
}

func TestDataTimeEqualToMtimeOrCtimeTakesNoBytes(t *testing.T) {
	n := Inode{
		Ino:      1,
		Type:     File,
		Nlink:    1,
		Size:     1,
		Blocks:   1,
		inline:   "x",
		Btime:    10,
		Mtime:    20,
		Ctime:    30,
		backlink: backlink{1, 1 << 60}.truncated(),
	}
	baseLen := len(appendCompactInode(nil, &n))

	for dataTime, extra := range map[Time]int{n.Mtime: 0, n.Ctime: 0, 25: 4} {
		n.DataTime = dataTime
		b := appendCompactInode(nil, &n)
		if got, err := decodeInode(1, b); err != nil || got != n {
			t.Errorf("%+v (%v), want %+v", got, err, n)
		}
		if len(b) != baseLen+extra {
			t.Errorf("the time %d takes %d bytes, want %d", dataTime, len(b)-baseLen, extra)
		}
	}
}
