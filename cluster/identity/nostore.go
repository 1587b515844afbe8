package identity

import (
	"errors"
	"strings"

	"dfs/net/fault"
)

// opNoStore marks the refusal of a joiner that wants to store nothing, by a cluster that cannot record that.
const opNoStore = "join without storing"

// RefuseNoStore returns an Admitter's answer to JoinRequest.NoStore while some members are too old for it. oldMembers
// says which.
func RefuseNoStore(oldMembers string) error {
	return fault.New(opNoStore, fault.Refused, "%s: %s", NoStoreNeedsUpdate, oldMembers)
}

// NoStoreNeedsUpdate begins each refusal of --no-store.
const NoStoreNeedsUpdate = "--no-store works only after all peers are updated"

// isFlagRefusal reports whether a cluster has refused a request because of NoStore, CopyLater or Vote. A member that
// does not know the field finds more bytes than it expects.
func isFlagRefusal(err error) bool {
	var r *joinRefusedError
	if !errors.As(err, &r) {
		return false
	}
	return r.causedByFlag || (r.reason == fault.Invalid && strings.Contains(r.text, "trailing bytes"))
}

// noStoreRefusal returns the error for the user, for an error that satisfies isFlagRefusal.
func noStoreRefusal(err error) error {
	if errors.Is(err, fault.Unsupported) {
		return err
	}
	return &joinRefusedError{
		reason: fault.Unsupported,
		text:   NoStoreNeedsUpdate + ": the one that answered runs an older dfs",
	}
}
