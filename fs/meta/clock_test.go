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
	for _, c := range []struct {
		level   uint32
		ahead   time.Duration
		follows bool
	}{
		{level.Safety, 30 * 24 * time.Hour, true},
		{level.Safety, time.Second, false}, // the clocks of peers differ by so much
		{level.Packs, 30 * 24 * time.Hour, false},
	} {
		d := newDrive(t, 2)
		d.fact(state.SetLevel{Level: c.level})
		d.clock = int64(now)
		wrong := now + Time(c.ahead)
		for name, change := range map[string]func(Ino) Op{
			"chmod":    func(i Ino) Op { return SetAttr{Ino: i, Mask: SetMode, Mode: 0o600, Time: now} },
			"truncate": func(i Ino) Op { return SetAttr{Ino: i, Mask: SetSize, Size: 1, Time: now} },
			"write":    func(i Ino) Op { return Commit{Ino: i, End: 1, Mtime: now, Time: now} },
			"setxattr": func(i Ino) Op { return SetXattr{Ino: i, Name: "user.b", Time: now} },
			"rmxattr":  func(i Ino) Op { return RemoveXattr{Ino: i, Name: "user.a", Time: now} },
			"create":   func(i Ino) Op { return Create{Dir: i, Name: "f", Type: File, Time: now} },
			"read":     func(i Ino) Op { return Accessed{Inos: []Ino{i}, Times: []Time{now}} },
		} {
			made := Create{Dir: Root, Name: name, Type: File, Time: wrong}
			if name == "create" {
				made.Type = Dir
			}
			ino := d.do(made).Inode.Ino
			d.do(SetXattr{Ino: ino, Name: "user.a", Time: wrong})
			d.do(change(ino))
			got := d.stat(ino).Ctime
			if name == "read" {
				got = d.stat(ino).Atime
			}
			if c.follows && got != now || !c.follows && got < wrong {
				t.Errorf("%+v: after %s the time is %v ahead", c, name, time.Duration(got-now))
			}
		}
	}
}

// A change that reaches the log late does not take a right ctime back, nor does a read undo an atime that was set.
func TestLateChangesKeepLaterTimes(t *testing.T) {
	const now = Time(1000 * 24 * time.Hour)
	d := newDrive(t, 1)
	d.fact(state.SetLevel{Level: level.Safety})
	d.clock = int64(now)
	ino := d.do(Create{Dir: Root, Name: "f", Type: File, Time: now}).Inode.Ino
	d.do(SetAttr{Ino: ino, Mask: SetAtime, Atime: 2 * now, Time: now - Time(time.Hour)})
	d.do(Accessed{Inos: []Ino{ino}, Times: []Time{now}})
	if st := d.stat(ino); st.Ctime != now || st.Atime != 2*now {
		t.Errorf("%+v", st)
	}
}
