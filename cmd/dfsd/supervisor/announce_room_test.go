package supervisor

import (
	"testing"

	"dfs/cluster/admin"
)

// The first peer's last report may be older than its newest files.
func TestRoomForCopiesToleratesStaleReport(t *testing.T) {
	var status admin.Status
	status.Self.ID = "new"
	status.Cluster.Copies = 2
	status.Repair.BytesBelowTarget = 55
	need, room := roomForCopies(status, []admin.PeerStatus{
		{ID: "first", CapacityBytes: 1000, StoredBytes: 15}, {ID: "new", CapacityBytes: 20},
	})
	if need != 55 || room != 19 {
		t.Errorf("%d bytes are needed, and %d free", need, room)
	}
}
