package meta

import (
	"reflect"
	"testing"

	"dfs/net/fault"
)

// Accesses only move atimes forward. They skip inodes that are gone or delegated to another session.
func TestSetAccessTimesOnlyAdvancesAtimes(t *testing.T) {
	op := SetAccessTimes{Inos: []Ino{1, 2}, Times: []Time{3, -4}}
	if got, err := Decode(Encode(op)); err != nil || !reflect.DeepEqual(got, op) {
		t.Fatalf("%+v, %v", got, err)
	}

	d := newDrive(t, 1)
	f := d.createFile("f")
	before := d.stat(f)
	d.mustApply(SetAccessTimes{Inos: []Ino{f, 999}, Times: []Time{before.Atime + 5, 7}})
	d.mustApply(SetAccessTimes{Inos: []Ino{f}, Times: []Time{before.Atime + 4}})

	want := before
	want.Atime = before.Atime + 5
	want.Changed = d.stat(f).Changed
	if got := d.stat(f); !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v, want %+v", got, want)
	}
	d.requireRefused(fault.Invalid, SetAccessTimes{Inos: []Ino{f}})
}
