package upkeep

import (
	"slices"
	"testing"

	"dfs/blockstore"
)

func TestExtentDiskRequestSurvivesEncodingRoundTrip(t *testing.T) {
	var got extentDiskRequest
	sent := extentDiskRequest{[]blockstore.ID{{1}, {2, 3}}}
	b := sent.Append(nil)
	if err := got.Decode(b); err != nil || !slices.Equal(got.extents, sent.extents) {
		t.Errorf("%v (%v)", got, err)
	}
	large := extentDiskRequest{make([]blockstore.ID, locateMax+1)}
	if got.Decode(b[:len(b)-1]) == nil || got.Decode(large.Append(nil)) == nil {
		t.Error("a bad request is accepted")
	}
}
