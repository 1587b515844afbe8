package identity

import "dfs/net/fault"

// opNoStore marks the refusal of a joiner that wants to store nothing, by a cluster that cannot record that.
const opNoStore = "join without storing"

// RefuseNoStore returns an Admitter's answer to JoinRequest.NoStore while some members are too old for it. oldMembers
// says which.
func RefuseNoStore(oldMembers string) error {
	return fault.New(opNoStore, fault.Refused, "%s: %s", NoStoreNeedsUpdate, oldMembers)
}

// NoStoreNeedsUpdate begins each refusal of --no-store.
const NoStoreNeedsUpdate = "--no-store works only after all peers are updated"
