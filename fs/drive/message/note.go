package message

import (
	"dfs/fs/meta"
	"dfs/net/wire"
)

// Note is each peer's regular report to the leader. It is sent with a lease report.
type Note struct {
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

// Encode returns the note's bytes in a lease report.
func (n Note) Encode() []byte {
	b := wire.AppendUint(nil, n.Session)
	b = wire.AppendUint(b, n.Acked)
	b = wire.AppendUint(b, n.Synced)
	b = wire.AppendUint(b, n.Confirmed)
	b = wire.AppendBool(wire.AppendBool(b, n.Mounted), n.Many)
	held := n.Held[:min(len(n.Held), HeldMax)]
	b = wire.AppendUint(b, uint64(len(held)))
	for _, ino := range held {
		b = wire.AppendUint(b, uint64(ino))
	}
	if n.Owes { // otherwise the field is omitted, as by versions that do not know it
		b = wire.AppendBool(b, true)
	}
	return b
}

// DecodeNote reads the bytes of Encode, also those of other versions.
func DecodeNote(b []byte) (Note, error) {
	r := wire.NewReader(b)
	n := Note{Session: r.Uint(), Acked: r.Uint(), Synced: r.Uint(), Confirmed: r.Uint(), Mounted: r.Bool(),
		Many: r.Bool()}
	for range r.Count(HeldMax) {
		n.Held = append(n.Held, meta.Ino(r.Uint()))
	}
	if r.Len() > 0 {
		n.Owes = r.Bool()
	}
	return n, r.Err() // fields of later versions are skipped
}
