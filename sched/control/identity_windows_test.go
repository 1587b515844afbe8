package control

import "testing"

// Without an identity, a task would run as root on the Linux peers that root runs.
func TestProtocolTasksOfWindowsRunAsNobody(t *testing.T) {
	if id := protocolIdentity(t.TempDir()); id == nil || id.UID != nobody || id.GID != nobody {
		t.Errorf("they run as %v", id)
	}
}
