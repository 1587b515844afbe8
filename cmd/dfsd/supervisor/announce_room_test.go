package supervisor

import (
	"testing"

	"dfs/cluster/admin"
)

// The first peer's last report may be older than its newest files.
func TestRoomForCopiesToleratesStaleReport(t *testing.T) {
	var st admin.Status
	st.Self.ID = "new"
	st.Cluster.Copies = 2
	st.Repair.BytesBelowTarget = 55
	need, room := roomForCopies(st, []admin.PeerStatus{
		{ID: "first", CapacityBytes: 1000, StoredBytes: 15}, {ID: "new", CapacityBytes: 20},
	})
	if need != 55 || room != 19 {
		t.Errorf("%d bytes are needed, and %d free", need, room)
	}
}
