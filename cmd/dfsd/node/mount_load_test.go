package node

import (
	"errors"
	"path/filepath"
	"testing"

	"dfs/cmd/dfsd/driveadmin"
	"dfs/net/fault"
	"dfs/net/wire"
)

// allRowsRequest asks a peer for the load of all users.
type allRowsRequest struct{}

func (allRowsRequest) Kind() wire.Kind        { return driveadmin.KindMountLoad }
func (allRowsRequest) Append(b []byte) []byte { return append(b, 0, 0) }
func (allRowsRequest) Decode([]byte) error    { return nil }

func TestOnlyAdminPeersMayAskForTheLoadOfAMount(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withRoleToken("user"))
		a.waitUntil("all is well", a.isHealthy)

		userErr := b.net.Call(t.Context(), a.id.ID(), allRowsRequest{}, allRowsRequest{})
		adminErr := a.net.Call(t.Context(), b.id.ID(), allRowsRequest{}, allRowsRequest{})
		loads, err := a.MountLoads(t.Context())

		if !errors.Is(userErr, fault.Permission) {
			t.Errorf("a user peer got %v, want a refusal", userErr)
		}
		if !errors.Is(adminErr, fault.NotExist) {
			t.Errorf("an admin peer got %v, want to hear that there is no mount", adminErr)
		}
		if err != nil || len(loads.Mounts) != 0 {
			t.Errorf("got %+v, %v; want no entries for peers without a mount", loads, err)
		}
	})
}
