package admin

import (
	"cmp"
	"strconv"
)

// Remover says who has removed or replaced a file. Only callers who may restore the entry get one. It is empty for an
// entry that has no record, such as one from before format level 24.
type Remover struct {
	UID      *uint32 `json:"uid"`       // with this machine's number; null if the user is unknown
	DriveUID *uint32 `json:"drive_uid"` // the number that was recorded
	User     string  `json:"user,omitempty"`
	Peer     string  `json:"peer,omitempty"` // its name, or the beginning of its ID if it is no member any more
	PeerID   string  `json:"peer_id,omitempty"`
}

// String returns r for people. r may be nil.
func (r *Remover) String() string {
	switch {
	case r == nil:
		return "-"
	case r.Peer == "":
		return "not recorded"
	case r.UID == nil:
		return "unknown user on " + Printable(r.Peer)
	}
	user := cmp.Or(r.User, strconv.FormatUint(uint64(*r.UID), 10))
	return Printable(user + " on " + r.Peer)
}
