package message

import (
	"reflect"
	"testing"

	"dfs/fs/meta"
)

func TestPeerReportSurvivesEncodingRoundTrip(t *testing.T) {
	for _, n := range []PeerReport{
		{},
		{Session: 1<<64 - 1, Acked: 5, Synced: 7, Confirmed: 9, Mounted: true, Many: true},
		{Session: 3, Mounted: true, Held: []meta.Ino{1, 1 << 60, 2}},
		{Held: make([]meta.Ino, HeldMax)},
		{Session: 3, Mounted: true, Owes: true},
	} {
		got, err := DecodePeerReport(n.Encode())
		if err != nil || !reflect.DeepEqual(got, n) {
			t.Errorf("%+v became %+v, %v", n, got, err)
		}
	}

	long := PeerReport{Held: make([]meta.Ino, HeldMax)}.Encode()
	if got, err := DecodePeerReport(append(PeerReport{Session: 3, Owes: true}.Encode(), "more"...)); err != nil ||
		got.Session != 3 || !got.Owes {
		t.Errorf("a later version's note became %+v, %v", got, err)
	}

	for _, b := range [][]byte{nil, long[:len(long)-1]} {
		if _, err := DecodePeerReport(b); err == nil {
			t.Errorf("%d bytes are no note", len(b))
		}
	}
}

func FuzzNote(f *testing.F) {
	f.Add(PeerReport{Session: 3, Mounted: true, Held: []meta.Ino{1, 1 << 60, 2}}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := DecodePeerReport(b)
		if err != nil {
			return
		}
		if again, err := DecodePeerReport(n.Encode()); err != nil || !reflect.DeepEqual(again, n) {
			t.Fatalf("%+v became %+v, %v", n, again, err)
		}
	})
}

func FuzzRecall(f *testing.F) {
	f.Add((&RecallRequest{Session: 3, Ino: 1 << 60}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var flush, same FlushRequest
		if flush.Decode(b) == nil && (same.Decode(flush.Append(nil)) != nil || same != flush) {
			t.Fatalf("%+v became %+v", flush, same)
		}
		var m, again RecallRequest
		if m.Decode(b) != nil {
			return
		}
		if err := again.Decode(m.Append(nil)); err != nil || again != m {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}
