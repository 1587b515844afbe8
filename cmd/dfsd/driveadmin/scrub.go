package driveadmin

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/fs/upkeep"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

const (
	KindScrub    = wire.KindAdmin + 10
	scrubTimeout = 5 * time.Second // time limit for a peer's answer
	scrubMax     = 32 << 10        // maximal size of an answer
)

// scrubService describes this peer's replicas and its scrub in the documents of package admin.
type scrubService struct{ *upkeep.StoreMaintainer }

// scrubRequest starts or pauses a peer's scrub, or asks for its state.
type scrubRequest struct{ Verb string }

// scrubResponse is the answer: an admin.ScrubPeer in JSON.
type scrubResponse struct{ Doc []byte }

func (*scrubRequest) Kind() wire.Kind             { return KindScrub }
func (m *scrubRequest) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *scrubRequest) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *scrubRequest) fields(f *wire.FieldCodec) { wire.String(f, &m.Verb, 16) }

func (*scrubResponse) Kind() wire.Kind             { return KindScrub }
func (m *scrubResponse) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *scrubResponse) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *scrubResponse) fields(f *wire.FieldCodec) { wire.Bytes(f, &m.Doc, scrubMax) }

func (s scrubService) serve(
	_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	var m scrubRequest
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	doc, err := s.scrubLocal(m.Verb)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(doc)
	return &scrubResponse{b}, err
}

// Scrub implements admin.IntegrityHandler.
func (svc *FileAdminService) Scrub(ctx context.Context, verb string) (admin.Scrub, error) {
	local, err := scrubService{svc.Upkeep}.scrubLocal(verb)
	if err != nil {
		return admin.Scrub{}, err
	}

	out := admin.Scrub{Peers: []admin.ScrubPeer{local}}
	var mu sync.Mutex // guards out
	var wg sync.WaitGroup
	for _, p := range svc.Roster.View().Peers {
		if p.ID == svc.ID.ID() || (p.NoStore && p.Seen != cluster.Alive) {
			continue
		}
		wg.Go(func() {
			remote := scrubService{svc.Upkeep}.scrubRemote(ctx, p, verb)
			mu.Lock()
			defer mu.Unlock()
			out.Peers = append(out.Peers, remote)
		})
	}
	wg.Wait()
	slices.SortFunc(out.Peers, func(a, b admin.ScrubPeer) int { return strings.Compare(a.Name+a.Peer, b.Name+b.Peer) })
	return out, nil
}

func (s scrubService) scrubRemote(ctx context.Context, p cluster.Peer, verb string) admin.ScrubPeer {
	ctx, cancel := context.WithTimeout(ctx, scrubTimeout)
	defer cancel()
	var reply scrubResponse
	var doc admin.ScrubPeer
	err := s.Net.Call(ctx, p.ID, &scrubRequest{verb}, &reply)
	if err == nil {
		err = json.Unmarshal(reply.Doc, &doc)
	}
	if err != nil {
		doc = admin.ScrubPeer{State: "unreachable"}
	}
	doc.Peer = p.ID.String()
	doc.Name = p.Name
	return doc
}

// scrubLocal carries out verb on this peer.
func (s scrubService) scrubLocal(verb string) (admin.ScrubPeer, error) {
	switch verb {
	case admin.ScrubStart:
		s.StartScrub()
	case admin.ScrubPause:
		s.Scrubber.Pause()
	case admin.ScrubStatus:
	default:
		return admin.ScrubPeer{}, fault.New("scrub", fault.Invalid, "%q: start, status or pause", verb)
	}

	state := s.Scrubber.State()
	doc := admin.ScrubPeer{
		Peer:    s.ID.ID().String(),
		State:   "idle",
		Fast:    state.Fast,
		Looked:  state.BytesRead,
		Total:   state.Total,
		Extents: state.Extents,
		Found:   state.Found,
		Passes:  state.Passes,
		Began:   state.Began,
		Ended:   state.Ended,
		Health:  s.healthOfReplicas(),
		Hours:   s.Scrubber.Window.Hours.String(),
	}
	if m, ok := s.Roster.Member(s.ID.ID()); ok {
		doc.Name = m.Name
	}

	switch {
	case state.Paused:
		doc.State = "paused"
	case state.Running:
		doc.State = "running"
		rate, left, resumes := s.Scrubber.Forecast(state)
		doc.Rate = rate
		doc.ETA = int64(left / time.Second)
		doc.Resumes = resumes
	}
	return doc, nil
}

func (s scrubService) healthOfReplicas() admin.Health {
	h := s.Healer.Stats()
	return admin.Health{
		Rotten:  h.Rotten,
		Missing: h.Missing,
		Healed:  h.Healed,
		Retired: h.Retired,
		Waiting: h.Waiting,
		Damaged: h.Damaged,
		Pending: s.Healer.Pending(),
	}
}

// replicaMetrics returns the numbers of replicas as metrics.
func (s scrubService) replicaMetrics() []admin.Metric {
	healStats := s.Healer.Stats()
	scrub := s.Scrubber.State()
	kind := func(k string) []admin.MetricLabel { return []admin.MetricLabel{{Name: "kind", Value: k}} }
	const badReplicasHelp = "Replicas in this peer's store found bad."
	return []admin.Metric{
		{
			Name:    "dfs_bad_replicas_total",
			Help:    badReplicasHelp,
			Counter: true,
			Labels:  kind("rotten"),
			Value:   float64(healStats.Rotten),
		},
		{
			Name:    "dfs_bad_replicas_total",
			Help:    badReplicasHelp,
			Counter: true,
			Labels:  kind("missing"),
			Value:   float64(healStats.Missing),
		},
		{
			Name:    "dfs_healed_replicas_total",
			Help:    "Replicas in this peer's store made whole again.",
			Counter: true,
			Value:   float64(healStats.Healed),
		},
		{
			Name:    "dfs_retired_replicas_total",
			Help:    "Bad replicas given up here and made elsewhere.",
			Counter: true,
			Value:   float64(healStats.Retired),
		},
		{
			Name:  "dfs_bad_replicas",
			Help:  "Replicas in this peer's store that are bad now.",
			Value: float64(healStats.Waiting),
		},
		{
			Name:  "dfs_damaged_replicas",
			Help:  "Of those, without a good replica anywhere.",
			Value: float64(healStats.Damaged),
		},
		{
			Name:  "dfs_scrubbed_bytes",
			Help:  "Bytes verified in this pass of the scrub.",
			Value: float64(scrub.BytesRead),
		},
		{Name: "dfs_scrub_passes", Help: "Whole passes of the scrub, ever.", Value: float64(scrub.Passes)},
		{
			Name:  "dfs_scrub_last_end_timestamp_seconds",
			Help:  "When this peer had last read and verified all that it keeps.",
			Value: float64(max(0, scrub.Ended.Unix())),
		},
		{
			Name:  "dfs_certificate_end_timestamp_seconds",
			Help:  "Until when this peer's certificate is valid.",
			Value: float64(s.ID.Certificate().Leaf.NotAfter.Unix()),
		},
	}
}

// ServeScrub answers another peer's request about the scrub of this peer's store.
func (svc *FileAdminService) ServeScrub(
	ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message,
	error) {
	return scrubService{svc.Upkeep}.serve(ctx, from, kind, body)
}
