package meta

import (
	"errors"
	"slices"
	"testing"

	"dfs/blockstore/placement"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

func newWriteBackDrive(t *testing.T) *driveFixture {
	d := newDrive(t, 3)
	d.applyFact(state.RaiseFormatLevel{Level: level.Cooperation})
	return d
}

func (d *driveFixture) createDirOf(uid uint32, parent Ino, name string) Ino {
	d.t.Helper()
	return d.mustApply(Create{Dir: parent, Name: name, Type: Dir, Mode: 0o755, UID: uid, Time: 1}).Inode.Ino
}

func (d *driveFixture) checkWriteBackRoot(dir, want Ino) {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	if got, err := v.WriteBackRoot(dir); err != nil || got != want {
		d.t.Errorf("WriteBackRoot(%d) = %d (%v), want %d", dir, got, err, want)
	}
}

func (d *driveFixture) checkNoWriteBackKeys() {
	d.t.Helper()
	for k := range d.dumpKeys() {
		if kind := kindOfKey(k); kind == '+' || kind == '#' {
			d.t.Errorf("key %q is left", k)
		}
	}
}

func TestNearestWriteBackRuleHolds(t *testing.T) {
	d := newWriteBackDrive(t)
	top := d.createDir(Root, "top")
	middle := d.createDir(top, "middle")
	bottom := d.createDir(middle, "bottom")
	d.checkWriteBackRoot(bottom, 0)

	d.mustApply(SetWriteBack{Dir: top, On: true})
	d.checkWriteBackRoot(bottom, top)
	d.checkWriteBackRoot(Root, 0)

	d.mustApply(SetWriteBack{Dir: middle, On: true})
	d.checkWriteBackRoot(bottom, middle)

	d.mustApply(SetWriteBack{Dir: middle})
	d.checkWriteBackRoot(bottom, 0)
	d.checkWriteBackRoot(top, top)

	d.mustApply(SetWriteBack{Dir: top})
	d.mustApply(SetWriteBack{Dir: middle})
	d.checkWriteBackRoot(top, 0)
	d.checkNoWriteBackKeys()
}

func TestExemptionHoldsAgainstLaterWriteBackRules(t *testing.T) {
	d := newWriteBackDrive(t)
	d.applyFact(state.RaiseFormatLevel{Level: level.Level28})
	top := d.createDir(Root, "top")
	exempt := d.createDir(top, "exempt")
	below := d.createDir(exempt, "below")

	d.mustApply(SetWriteBack{Dir: exempt})
	d.mustApply(SetWriteBack{Dir: top, On: true})
	d.checkWriteBackRoot(top, top)
	d.checkWriteBackRoot(below, 0)

	d.mustApply(SetWriteBack{Dir: exempt, On: true})
	d.checkWriteBackRoot(below, exempt)
}

func TestExemptionsAreNotCountedAndGoWithTheirDirectories(t *testing.T) {
	d := newWriteBackDrive(t)
	dir := d.createDir(Root, "dir")
	d.mustApply(SetWriteBack{Dir: Root, On: true})
	d.mustApply(SetWriteBack{Dir: dir}) // the earlier level counts it
	d.applyFact(state.RaiseFormatLevel{Level: level.Level28})
	d.checkWriteBackRoot(dir, 0)

	d.mustApply(SetWriteBack{Dir: dir})
	d.mustApply(SetWriteBack{Dir: Root})

	v := d.view()
	defer v.Close()
	if hasRules, err := v.HasWriteBackRules(); err != nil || hasRules {
		t.Errorf("HasWriteBackRules = %v (%v), want false", hasRules, err)
	}
	if dirs, err := v.TreesChangedBy(SetWriteBack{Dir: dir}); err != nil || len(dirs) > 0 {
		t.Errorf("TreesChangedBy = %v (%v), want nothing to recall", dirs, err)
	}

	d.mustApply(Rmdir{Dir: Root, Name: "dir"})
	d.mustApply(ReapOrphans{Inos: []Ino{dir}})
	d.checkNoWriteBackKeys()
}

func TestWriteBackEndsAtCommitCloseAndAfterMoveOut(t *testing.T) {
	d := newWriteBackDrive(t)
	top := d.createDir(Root, "top")
	strict := d.createDir(top, "strict")
	belowStrict := d.createDir(strict, "below")
	moved := d.createDir(top, "moved")
	d.mustApply(SetWriteBack{Dir: top, On: true})

	d.mustApply(SetAttr{Ino: strict, Mask: SetLayout, Layout: placement.Layout{CommitClose: true}})
	d.mustApply(Rename{OldDir: top, OldName: "moved", NewDir: Root, NewName: "moved"})

	for _, dir := range []Ino{strict, belowStrict, moved} {
		d.checkWriteBackRoot(dir, 0)
	}
}

func TestUsersWriteBackRuleEndsAtDirectoriesOfOthers(t *testing.T) {
	d := newWriteBackDrive(t)
	top := d.createDirOf(7, Root, "top")
	own := d.createDirOf(7, top, "own")
	foreign := d.createDirOf(8, top, "foreign")
	belowForeign := d.createDirOf(7, foreign, "below")

	d.mustApply(SetWriteBack{Dir: top, On: true})
	d.checkWriteBackRoot(own, top)
	d.checkWriteBackRoot(foreign, 0)
	d.checkWriteBackRoot(belowForeign, 0)

	d.mustApply(SetWriteBack{Dir: Root, On: true})
	d.checkWriteBackRoot(own, top)
	d.checkWriteBackRoot(foreign, Root)
}

func TestWriteBackRuleGoesWithItsDirectory(t *testing.T) {
	d := newWriteBackDrive(t)
	dir := d.createDir(Root, "dir")
	d.mustApply(SetWriteBack{Dir: dir, On: true})

	v := d.view()
	listed, err := v.SettingsBelow(Root)
	v.Close()
	if err != nil || !slices.Equal(listed, []Ino{dir}) {
		t.Errorf("SettingsBelow = %v (%v), want %d", listed, err, dir)
	}

	d.mustApply(Rmdir{Dir: Root, Name: "dir"})
	d.mustApply(ReapOrphans{Inos: []Ino{dir}})
	d.checkNoWriteBackKeys()
}

func TestRolesRestrictWriteBackRules(t *testing.T) {
	g := newGuardedDrive(t)
	for op, want := range map[SetWriteBack]error{
		{Dir: g.inos["home"], On: true}:   nil,
		{Dir: g.inos["tmp"], On: true}:    fault.Permission,
		{Dir: g.inos["home/f"], On: true}: fault.NotDir,
	} {
		if _, err := g.roles[cluster.User].Apply(t.Context(), op); !errors.Is(err, want) {
			t.Errorf("%+v of a user: %v, want %v", op, err, want)
		}
	}
}

func TestSelectBelowListsOnlyItsTree(t *testing.T) {
	d := newWriteBackDrive(t)
	top := d.createDir(Root, "top")
	sub := d.createDir(top, "sub")
	inside := d.createFileIn(sub, "inside")
	outside := d.createFile("outside")

	v := d.view()
	defer v.Close()
	got, err := v.SelectBelow(top, []Ino{top, inside, outside})
	if err != nil || !slices.Equal(got, []Ino{top, inside}) {
		t.Errorf("SelectBelow = %v (%v), want %d and %d", got, err, top, inside)
	}
}
