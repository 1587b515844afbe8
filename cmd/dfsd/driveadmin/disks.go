package driveadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/blockstore/disks"
	"dfs/cluster/admin"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindDisks    = wire.KindAdmin + 35 // asks a peer for its disks
	disksTimeout = 2 * time.Second     // time limit for a peer's answer
	disksMax     = 1 << 20             // maximal size of an answer
)

// diskListQueryMessage is the question, which is empty, and the answer: a list of admin.Disk in JSON.
type diskListQueryMessage struct{ Doc []byte }

func (*diskListQueryMessage) Kind() wire.Kind             { return KindDisks }
func (m *diskListQueryMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *diskListQueryMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *diskListQueryMessage) fields(f *wire.FieldCodec) { wire.CopiedBytes(f, &m.Doc, disksMax) }

// ServeDisks answers KindDisks.
func (r *ClusterStatusReporter) ServeDisks(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	if err := body.DecodeInto(&diskListQueryMessage{}); err != nil {
		return nil, err
	}
	doc, err := json.Marshal(r.localDisks())
	return &diskListQueryMessage{doc}, err
}

// DescribeDisk returns a disk in the form of package admin.
func DescribeDisk(info disks.DiskInfo) admin.Disk {
	return admin.Disk{
		ID:            info.ID,
		Path:          info.Path,
		Data:          info.First,
		State:         string(info.State),
		Problem:       info.Problem,
		Shares:        info.Shares,
		StoredBytes:   info.Stored,
		CapacityBytes: info.Capacity,
		LimitBytes:    info.Limit,
		MovedBytes:    info.Removed,
		Since:         info.Since.UTC(),
		RepairAt:      info.RepairAt.UTC(),
		Rebuilding:    info.Rebuilds,
		Copied:        info.Copied,
		Kind:          string(info.Kind),
		SSD:           info.SSD,
	}
}

func (r *ClusterStatusReporter) localDisks() (list []admin.Disk) {
	for _, i := range r.Upkeep.Blocks.Disks() {
		d := DescribeDisk(i)
		d.Verification = r.Upkeep.Verification(i.ID)
		list = append(list, d)
	}
	return list
}

// diskTrouble names a disk that a member goes on without, or returns "".
func (r *ClusterStatusReporter) diskTrouble(p cluster.Peer) string {
	switch {
	case p.ID == r.ID.ID():
		return r.Upkeep.DiskTrouble()
	case p.Seen == cluster.Dead:
		return ""
	}
	return admin.Printable(r.Roster.AllHints()[p.ID].DiskTrouble)
}

// Disks implements admin.DiskHandler.
func (r *ClusterStatusReporter) Disks(ctx context.Context, localOnly bool) (admin.Disks, error) {
	peers := slices.DeleteFunc(r.Roster.View().Peers, func(p cluster.Peer) bool {
		return localOnly || p.ID == r.ID.ID()
	})
	perPeer := make([]admin.PeerDisks, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		wg.Go(func() { perPeer[i] = r.queryPeerDisks(ctx, p) })
	}
	wg.Wait()

	self, _ := r.Roster.Member(r.ID.ID())
	perPeer = append(perPeer, admin.PeerDisks{
		Peer:  r.ID.ID().String(),
		Name:  cmp.Or(self.Name, r.Name),
		Disks: r.localDisks(),
	})
	slices.SortFunc(perPeer, func(a, b admin.PeerDisks) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Peer, b.Peer))
	})
	return admin.Disks{Peers: perPeer}, nil
}

func (r *ClusterStatusReporter) queryPeerDisks(ctx context.Context, p cluster.Peer) admin.PeerDisks {
	doc := admin.PeerDisks{Peer: p.ID.String(), Name: p.Name, Disks: []admin.Disk{}}

	ctx, cancel := context.WithTimeout(ctx, r.Net.ScaleTimeout(disksTimeout))
	defer cancel()
	var reply diskListQueryMessage
	var list []admin.Disk
	if p.Seen == cluster.Dead || r.Net.Call(ctx, p.ID, &diskListQueryMessage{}, &reply) != nil ||
		json.Unmarshal(reply.Doc, &list) != nil {
		doc.Unknown = "it does not answer"
		return doc
	}

	// The texts come from another machine, and end up on a terminal.
	for _, d := range list {
		for _, text := range []*string{&d.ID, &d.Path, &d.State, &d.Problem, &d.Shares, &d.Kind} {
			*text = admin.Printable(*text)
		}
		if v := d.Verification; v != nil {
			v.Problem = admin.Printable(v.Problem)
		}
		doc.Disks = append(doc.Disks, d)
	}
	return doc
}

// AddDisk implements admin.DiskHandler.
func (r *ClusterStatusReporter) AddDisk(_ context.Context, req admin.DiskAsk) (admin.Disk, error) {
	if self, _ := r.Roster.Member(r.ID.ID()); self.NoStore {
		return admin.Disk{}, fault.Advise(fault.New("disk add", fault.Refused, "this peer stores nothing"),
			"dfsd config set no-store false")
	}

	id, err := r.Upkeep.Blocks.Add(disks.DiskSpec{Path: req.Path, Limit: req.Bytes})
	if err != nil {
		return admin.Disk{}, err
	}
	i, err := r.Upkeep.Blocks.Find(id)
	return DescribeDisk(i), err
}

// RaiseCapacity implements admin.DiskHandler.
func (r *ClusterStatusReporter) RaiseCapacity(_ context.Context, bytes int64) error {
	return r.Upkeep.Blocks.RaiseCapacity(bytes)
}

// RemoveDisk implements admin.DiskHandler.
func (r *ClusterStatusReporter) RemoveDisk(ctx context.Context, req admin.DiskAsk) (admin.Disk, error) {
	info, err := r.Upkeep.Blocks.Find(req.Path)
	if err == nil {
		err = r.Upkeep.RemoveDisk(ctx, info, req.ForceLost)
	}
	if err != nil {
		return admin.Disk{}, err
	}
	if now, err := r.Upkeep.Blocks.Find(info.ID); err == nil {
		return DescribeDisk(now), nil
	}
	return admin.Disk{ID: info.ID, Path: info.Path, State: admin.DiskRemoved, Problem: info.Problem}, nil
}

// diskMetrics returns the metrics of this peer's disks.
func (r *ClusterStatusReporter) diskMetrics() (metrics []admin.Metric) {
	seen := map[string]bool{}
	for _, d := range r.localDisks() {
		if seen[d.Path] { // a series must be unique
			continue
		}
		seen[d.Path] = true
		label := []admin.MetricLabel{{Name: "disk", Value: d.Path}}
		up := 1.0
		if d.Out() {
			up = 0
		}
		metrics = append(metrics,
			admin.Metric{
				Name:   "dfs_disk_up",
				Help:   "1 if this peer uses the disk, 0 if it is missing or has failed.",
				Labels: label,
				Value:  up,
			},
			admin.Metric{
				Name:   "dfs_disk_stored_bytes",
				Help:   "Bytes of live blocks on the disk.",
				Labels: label,
				Value:  float64(d.StoredBytes),
			},
			admin.Metric{
				Name:   "dfs_disk_capacity_bytes",
				Help:   "Bytes that the disk offers.",
				Labels: label,
				Value:  float64(d.CapacityBytes),
			})
	}
	return metrics
}
