package message

import (
	"reflect"
	"testing"

	"dfs/fs/meta"
)

func TestPeerReportSurvivesEncodingRoundTrip(t *testing.T) {
	for _, report := range []PeerReport{
		{},
		{Session: 1<<64 - 1, Acked: 5, Synced: 7, Confirmed: 9, Mounted: true, Many: true},
		{Session: 3, Mounted: true, Held: []meta.Ino{1, 1 << 60, 2}},
		{Held: make([]meta.Ino, HeldMax)},
		{Session: 3, Mounted: true, Owes: true},
	} {
		got, err := DecodePeerReport(report.Encode())
		if err != nil || !reflect.DeepEqual(got, report) {
			t.Errorf("%+v became %+v, %v", report, got, err)
		}
	}

	largestReport := PeerReport{Held: make([]meta.Ino, HeldMax)}.Encode()
	if got, err := DecodePeerReport(append(PeerReport{Session: 3, Owes: true}.Encode(), "more"...)); err != nil ||
		got.Session != 3 || !got.Owes {
		t.Errorf("a later version's note became %+v, %v", got, err)
	}

	for _, b := range [][]byte{nil, largestReport[:len(largestReport)-1]} {
		if _, err := DecodePeerReport(b); err == nil {
			t.Errorf("%d bytes are no note", len(b))
		}
	}
}

func FuzzNote(f *testing.F) {
	f.Add(PeerReport{Session: 3, Mounted: true, Held: []meta.Ino{1, 1 << 60, 2}}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		report, err := DecodePeerReport(b)
		if err != nil {
			return
		}
		if decoded, err := DecodePeerReport(report.Encode()); err != nil || !reflect.DeepEqual(decoded, report) {
			t.Fatalf("%+v became %+v, %v", report, decoded, err)
		}
	})
}

func FuzzRecall(f *testing.F) {
	f.Add((&RecallRequest{Session: 3, Ino: 1 << 60}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var flush, decodedFlush FlushRequest
		if flush.Decode(b) == nil && (decodedFlush.Decode(flush.Append(nil)) != nil || decodedFlush != flush) {
			t.Fatalf("%+v became %+v", flush, decodedFlush)
		}
		var recall, decodedRecall RecallRequest
		if recall.Decode(b) != nil {
			return
		}
		if err := decodedRecall.Decode(recall.Append(nil)); err != nil || decodedRecall != recall {
			t.Fatalf("%+v became %+v, %v", recall, decodedRecall, err)
		}
	})
}
