package message

import (
	"dfs/fs/meta"
	"dfs/net/wire"
)

// PeerReport is each peer's regular report to the leader. It is sent with a lease report.
type PeerReport struct {
	Session   uint64
	Acked     uint64     // the kernel had acknowledged all changes up to this index before Held was read
	Synced    uint64     // everything this peer stores for commits up to this index is on its disk
	Confirmed uint64     // everything freed up to this index is deleted from its store
	Mounted   bool       // this peer has a mount, which may have files open
	Many      bool       // there are more than HeldMax files: Held is empty and means nothing
	Held      []meta.Ino // deleted files that are open in its mount; complete as of Acked
	Owes      bool       // this peer is leaving, and the log still lacks some of its changes
}

// HeldMax is the most files in Held. A mount with more files sets Many, and then no deleted file is removed.
const HeldMax = 4096

// Encode returns the report's bytes in a lease report.
func (r PeerReport) Encode() []byte {
	r.Held = r.Held[:min(len(r.Held), HeldMax)]
	return wire.AppendFields(nil, r.fields)
}

// DecodePeerReport reads the bytes of Encode, also those of other versions.
func DecodePeerReport(b []byte) (report PeerReport, err error) {
	err = wire.ReadKnownFields(b, report.fields)
	return report, err
}

func (r *PeerReport) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.Session, &r.Acked, &r.Synced, &r.Confirmed)
	wire.Bools(f, &r.Mounted, &r.Many)
	wire.List(f, &r.Held, HeldMax, func(ino *meta.Ino) { wire.Uints(f, ino) })
	if f.More(r.Owes) { // otherwise the field is omitted, as by versions that do not know it
		wire.Bools(f, &r.Owes)
	}
}
