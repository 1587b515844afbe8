package datadir

import (
	"errors"
	"testing"
)

// The status gives the reason why a peer has no log, and distinguishes a rejoin from damage.
func TestStatusOfAPeerWithoutLog(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	must(t, d.NoteRejoin(errors.New("the cluster was recovered without this peer")))
	if got := d.LostNote(); got.Awaits() != "this peer rejoins: it waits for the state of the recovered cluster" ||
		got.Why != "the cluster was recovered without this peer" {
		t.Errorf("%+v: %s", got, got.Awaits())
	}
	must(t, d.NoteLost(errors.New("a record is damaged")))
	if got := d.LostNote().Awaits(); got != "its log is lost; it waits for the others to admit it again" {
		t.Error(got)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
