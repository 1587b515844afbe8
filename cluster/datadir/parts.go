package datadir

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// The parts of a data directory belong together: an identity, the log with that peer's votes, and the blocks for which
// others count it as a replica. With another peer's log, a peer would contradict its earlier votes and
// acknowledgements, and with an empty log it would forget them. With another peer's blocks it would lack replicas that
// the cluster relies on. So each part names its owner, partsFile records that all parts existed once, and a peer starts
// with all of them or not at all. The state is no such part, because it is rebuilt from its checkpoint
// and the log.

// partsFile records which parts a data directory has, and their owner.
const partsFile = "parts.json"

type dirOwnershipRecord struct {
	Schema int            `json:"schema"`
	Peer   cluster.PeerID `json:"peer"`
	Store  string         `json:"store"` // of the block store, in hex
	Sum    string         `json:"sum"`   // CRC-32C of the two, in hex

	damaged bool // the file exists but is damaged
}

func (r dirOwnershipRecord) checksum() string {
	return fmt.Sprintf("%08x", crc32.Checksum([]byte(r.Peer.String()+r.Store), crc32.MakeTable(crc32.Castagnoli)))
}

// MismatchError is the error of a data directory whose parts are missing or belong to another peer.
type MismatchError struct{ error }

func (m *MismatchError) Unwrap() error { return m.error }

func newMismatchError(advice, format string, args ...any) error {
	return &MismatchError{fault.Advise(fault.New("data directory", fault.Conflict, format, args...), "%s",
		advice)}
}

// HasPeerData reports whether a peer has lived in a data directory, even if its identity is missing now.
func HasPeerData(data string) bool {
	_, err := os.Stat(filepath.Join(data, partsFile))
	return err == nil
}

// readParts returns the contents of partsFile. found is false if no peer has lived here yet.
func (d *Dir) readParts() (p dirOwnershipRecord, found bool, err error) {
	text, err := os.ReadFile(d.PartPath(partsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return p, false, nil
	}
	if err != nil {
		return p, false, oserr.Wrap("data directory", err)
	}
	if err := json.Unmarshal(text, &p); err != nil || p.Schema != 1 || p.Sum != p.checksum() {
		d.log.Warn("parts.json is damaged; it is replaced if all parts belong to this peer", "file",
			d.PartPath(partsFile))
		return dirOwnershipRecord{damaged: true}, true, nil // every part must be there and name its owner itself
	}
	return p, true, nil
}

// MarkParts records that all parts exist. A part that is missing later was deleted.
func (d *Dir) MarkParts(store segment.StoreIdentity) error {
	want := dirOwnershipRecord{Schema: 1, Peer: d.id.ID(), Store: storeText(store)}
	want.Sum = want.checksum()
	if p, marked, err := d.readParts(); err != nil || (marked && p == want) {
		return err
	}
	text, err := json.Marshal(want)
	if err == nil {
		err = disk.Replace(d.Path, partsFile, append(text, '\n'))
	}
	return fault.Wrap("data directory", err)
}

func storeText(id segment.StoreIdentity) string { return hex.EncodeToString(id.Store[:]) }

// missingPartAdvice is the advice if a part is missing that this peer cannot rebuild. It deletes nothing, because the
// other parts may be the only copy of some files.
func (d *Dir) missingPartAdvice(owner cluster.PeerID) string {
	if WasOnlyMember(d.Path) {
		return "put it back; or save the files, which no other peer has: " + d.SalvageCommand()
	}
	return fmt.Sprintf(
		"put it back; or give this peer up: mv %[1]s %[1]s.old, dfsd join TOKEN --data %[1]s, and "+
			"dfsctl peer remove %[2]s on another peer", d.Path, owner.Short())
}

// CheckParts refuses a directory in which a part is missing or belongs to another peer.
func (d *Dir) CheckParts() error {
	self := d.id.ID()
	record, hasRecord, err := d.readParts()
	if err != nil {
		return err
	}
	if hasRecord && !record.damaged && record.Peer != self {
		return newMismatchError(fmt.Sprintf("put the identity of %s back into %s", record.Peer.Short(),
			d.PartPath("identity")),
			"%s is the directory of peer %s, but the identity in it is that of %s", d.Path, record.Peer.Short(),
			self.Short())
	}

	name, owner, err := raft.OwnerOf(d.PartPath("log"))
	switch {
	case err != nil:
		return err
	case owner.IsZero() && hasRecord:
		return newMismatchError(d.missingPartAdvice(self),
			"the log of peer %s is missing from %s: it may have voted, and without its log it would not know how",
			self.Short(), d.PartPath("log"))
	case !owner.IsZero() && owner != self:
		return newMismatchError("put each peer's log back into its own data directory",
			"%s is the log of peer %s, and this is peer %s", d.PartPath("log"), owner.Short(), self.Short())
	case !owner.IsZero() && name != d.id.Cluster.String():
		return newMismatchError("put the log back that belongs here",
			"%s is a log of another cluster: %s, and this peer is of %s", d.PartPath("log"), name, d.id.Cluster)
	}

	return d.checkBlocks(record, hasRecord)
}

func (d *Dir) checkBlocks(record dirOwnershipRecord, hasRecord bool) error {
	self := d.id.ID()
	store, err := segment.IdentityOf(d.PartPath("blocks"))
	if errors.Is(err, fault.NotExist) {
		if hasRecord {
			return newMismatchError(d.missingPartAdvice(self), "the blocks of peer %s (store %.8s) are missing from %s",
				self.Short(), record.Store, d.PartPath("blocks"))
		}
		return nil
	}
	if err != nil {
		return err
	}

	const advice = "put each peer's blocks back into its own data directory"
	switch {
	case store.Cluster != d.id.Cluster:
		return newMismatchError(advice, "%s are blocks of another cluster: %s, and this peer is of %s",
			d.PartPath("blocks"), identity.ClusterID(store.Cluster), d.id.Cluster)
	case store.Owner != "" && store.Owner != self.String():
		return newMismatchError(advice, "%s are the blocks of peer %.7s, and this is peer %s", d.PartPath("blocks"),
			store.Owner, self.Short())
	case hasRecord && !record.damaged && storeText(store) != record.Store:
		return newMismatchError(d.missingPartAdvice(self),
			"%s is store %.8s, but peer %s keeps its blocks in store %.8s",
			d.PartPath("blocks"), storeText(store), self.Short(), record.Store)
	}
	return nil
}

// CheckState refuses the state of another cluster, because this cluster's log must not be applied to it.
func (d *Dir) CheckState(m *state.Machine) error {
	r, _ := m.At(0)
	defer r.Close()
	g, err := state.NewView(r).Genesis()

	switch {
	case errors.Is(err, fault.NotExist):
		return nil
	case err != nil:
		return err
	case g.ClusterID != d.id.Cluster:
		return newMismatchError("put the state back that belongs here, or rm -r "+d.PartPath("state")+
			": it is rebuilt from the log",
			"%s is the state of another cluster: %s, and this peer is of %s", d.PartPath("state"), identity.ClusterID(
				g.ClusterID), d.id.Cluster)
	case len(g.WrappedKey) > 0:
		// The secret has no sum of its own. With a wrong one, this peer and the others would take each other for dead.
		if _, err := identity.UnwrapKey(d.id.Secret, d.id.Cluster, g.WrappedKey); err != nil {
			file := filepath.Join(d.PartPath("identity"), "secret")
			return newMismatchError(
				"restore it from a backup; if no identity is locked, every other peer has the same file",
				"%s is damaged: it is not the secret of this cluster", file)
		}
	}
	return nil
}

// RemoveUnfinishedPeer deletes the remains of a peer that was killed while it created a cluster. No other machine knows
// of that cluster. It refuses to delete anything if a peer has lived here.
func (d *Dir) RemoveUnfinishedPeer() error {
	if d.hadPeer {
		return newMismatchError("put the directory back; or dfsd join TOKEN --data "+d.Path+" with a new token",
			"the peer that lived in %s is gone from there", d.Path)
	}

	record, hasRecord, err := d.readParts()
	if err != nil {
		return err
	}
	if hasRecord {
		missing := cmp.Or(d.Identity().MissingFile(), "its identity")
		return newMismatchError(d.missingPartAdvice(record.Peer),
			"%s is the directory of peer %s, but %s is missing from %s",
			d.Path, record.Peer.Short(), missing, d.PartPath("identity"))
	}

	_, owner, err := raft.OwnerOf(d.PartPath("log"))
	if err != nil || owner.IsZero() {
		return err
	}

	hasBlocks, err := segment.HasSegments(d.PartPath("blocks"))
	key, keyErr := d.Identity().Key()
	if err = errors.Join(err, keyErr); err != nil {
		return err
	}

	// Stored blocks, or the log of another key, show that these are not the remains of a creation.
	if hasBlocks || owner != cluster.IDOf(key.Public().(ed25519.PublicKey)) {
		return newMismatchError("put it back; or mv "+d.Path+" "+d.Path+".old",
			"%s holds the log of peer %s, but no identity", d.Path,
			owner.Short())
	}

	d.log.Info("clearing away a cluster that was never finished", "data", d.Path)
	return errors.Join(disk.RemoveAll(d.PartPath("log")), disk.RemoveAll(d.PartPath("state")),
		disk.RemoveAll(d.PartPath(CheckpointDir)),
		disk.RemoveAll(d.PartPath("blocks")))
}

const guardInterval = 500 * time.Millisecond

// GuardParts checks that the data directory stays in place. A deleted file can be used while it is open, and disappears
// when the process ends. So the peer must then stop promising durability.
func (d *Dir) GuardParts(ctx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, guardInterval)
	defer tick.Stop()
	for {
		if err := d.CheckInPlace(); err != nil {
			return err
		}
		if !clock.Await(ctx, tick.C) {
			return nil
		}
	}
}

// CheckInPlace returns a MismatchError if a part was deleted or replaced since the first check.
func (d *Dir) CheckInPlace() error {
	for _, part := range []string{partsFile, filepath.Join("log", "id"), filepath.Join("blocks", "ID"), "state",
		"identity"} {
		info, err := os.Stat(d.PartPath(part))
		old := d.partInfos[part]
		switch {
		case err == nil && old == nil:
			d.partInfos[part] = info
		case err == nil && !os.SameFile(old, info):
			return newMismatchError(d.missingPartAdvice(d.id.ID()), "%s was replaced under this peer", d.PartPath(part))
		case errors.Is(err, fs.ErrNotExist) && old != nil:
			return newMismatchError(d.missingPartAdvice(d.id.ID()), "%s was removed under this peer", d.PartPath(part))
		}
	}
	return nil
}
