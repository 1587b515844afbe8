package meta

import (
	"strings"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// Some programs, such as Blender and sed -i.bak, save a file by renaming it to a backup's name, and giving its old name
// to a new file, the successor. They remove the backup only at their next save, or never. Since level.WayBack the moved
// file remembers the name that it has lost, and the time, so that it can be found as a version of that name.
//
// These marks do not change the file's entry in the trash. They are in the inode, because a write clears the former
// name, and a program can still write to a removed file.

// MovedAside has the marks of a file that was moved aside for a successor, or that is such a successor.
type MovedAside struct {
	Succeeded Time // when a successor took the name that the file has left by its last rename

	Former NameInDir // a name that the file had with its present contents
	Until  Time      // when a successor took that name

	// Arrived is when the file was last renamed into the place of one that was moved aside. Since level.Cooperation,
	// move records tell that instead.
	Arrived Time

	By Remover // who has moved the file away from Former; another user may remove it later
}

// HasSuccessor reports whether the marks tell of a file that took a name from this one.
func (m MovedAside) HasSuccessor() bool { return m.Succeeded != 0 || m.Until != 0 }

func (m MovedAside) append(b []byte) []byte {
	b = wire.AppendInt(b, int64(m.Succeeded))
	b = wire.AppendUint(b, uint64(m.Former.Dir))
	b = wire.AppendString(b, m.Former.Name)
	b = wire.AppendInt(b, int64(m.Until))
	b = wire.AppendInt(b, int64(m.Arrived))
	b = wire.AppendBool(b, m.By.IsRecorded())
	if m.By.IsRecorded() {
		b = m.By.append(b)
	}
	return b
}

func readMovedAside(d *wire.Reader) MovedAside {
	m := MovedAside{
		Succeeded: Time(d.Int()),
		Former:    NameInDir{Ino(d.Uint()), d.String(NameMax)},
		Until:     Time(d.Int()),
		Arrived:   Time(d.Int()),
	}
	if d.Bool() {
		m.By = readRemover(d)
	}
	return m
}

// noteSuccessor marks both files after next has taken the name from which n was moved.
func (a *opApplier) noteSuccessor(n, next *Inode, name NameInDir, at Time, by Actor) error {
	formatLevel, err := a.inodeFormat.levelIn(a.tx)
	if err != nil || formatLevel < level.WayBack {
		return err
	}

	mover, err := a.removerOf(by)
	if err != nil {
		return err
	}

	// A new file needs no time of arrival, because its birth tells that. A backup that was renamed onward gets none,
	// because it remains a version of its former name.
	if next.Btime < at && next.Aside.Former.Name == "" && formatLevel < level.Cooperation {
		next.Aside.Arrived = at
	}
	return a.updateHiddenFields(n.Ino, func(moved *Inode) {
		moved.Aside.Succeeded = at
		moved.Aside.Arrived = 0 // it may date the backup's name, and the file is now a version of the former one
		if moved.Aside.Former.Name == "" {
			moved.Aside.Former = name
			moved.Aside.Until = at
			moved.Aside.By = mover
		}
	})
}

// forgetFormerName clears Former, Until and By, because the file no longer is a version of that name.
func (m *MovedAside) forgetFormerName() {
	*m = MovedAside{Succeeded: m.Succeeded, Arrived: m.Arrived}
}

// followRename updates the marks for a rename of the file. The file forgets its former name, unless the rename only
// rotates a numbered backup, as from x.blend1 to x.blend2.
func (m *MovedAside) followRename(from, to NameInDir) {
	m.Succeeded = 0

	isBackupName := to.Dir == m.Former.Dir && to.Name != m.Former.Name && strings.HasPrefix(to.Name, m.Former.Name)
	isNewBackup := strings.HasPrefix(to.Name, from.Name)
	if !isBackupName || isNewBackup {
		m.forgetFormerName()
	}
}
