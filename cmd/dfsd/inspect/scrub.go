package inspect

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
	KindScrub   = wire.KindAdmin + 10
	scrubWithin = 5 * time.Second // time limit for a peer's answer
	scrubMax    = 32 << 10        // maximal size of an answer
)

// scrubs describes this peer's replicas and its scrub in the documents of package admin.
type scrubs struct{ *upkeep.StoreMaintainer }

// scrubAsk starts or pauses a peer's scrub, or asks for its state.
type scrubAsk struct{ Verb string }

// scrubAnswer is the answer: an admin.ScrubPeer in JSON.
type scrubAnswer struct{ Doc []byte }

func (*scrubAsk) Kind() wire.Kind             { return KindScrub }
func (m *scrubAsk) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *scrubAsk) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *scrubAsk) fields(f *wire.FieldCodec) { wire.String(f, &m.Verb, 16) }

func (*scrubAnswer) Kind() wire.Kind             { return KindScrub }
func (m *scrubAnswer) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *scrubAnswer) Decode(b []byte) error     { return wire.ReadFields(b, m.fields) }
func (m *scrubAnswer) fields(f *wire.FieldCodec) { wire.Bytes(f, &m.Doc, scrubMax) }

func (u scrubs) serve(_ context.Context, _ cluster.PeerID, _ wire.Kind, body wire.Body) (wire.Message, error) {
	var m scrubAsk
	if err := body.Into(&m); err != nil {
		return nil, err
	}
	doc, err := u.scrubHere(m.Verb)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(doc)
	return &scrubAnswer{b}, err
}

// Scrub implements admin.Node.
func (in *Inspector) Scrub(ctx context.Context, verb string) (admin.Scrub, error) {
	here, err := scrubs{in.Upkeep}.scrubHere(verb)
	if err != nil {
		return admin.Scrub{}, err
	}

	out := admin.Scrub{Peers: []admin.ScrubPeer{here}}
	var mu sync.Mutex // guards out
	var wg sync.WaitGroup
	for _, p := range in.Roster.View().Peers {
		if p.ID == in.ID.ID() || (p.NoStore && p.Seen != cluster.Alive) {
			continue
		}
		wg.Go(func() {
			there := scrubs{in.Upkeep}.scrubThere(ctx, p, verb)
			mu.Lock()
			defer mu.Unlock()
			out.Peers = append(out.Peers, there)
		})
	}
	wg.Wait()
	slices.SortFunc(out.Peers, func(a, b admin.ScrubPeer) int { return strings.Compare(a.Name+a.Peer, b.Name+b.Peer) })
	return out, nil
}

func (u scrubs) scrubThere(ctx context.Context, p cluster.Peer, verb string) admin.ScrubPeer {
	ctx, cancel := context.WithTimeout(ctx, scrubWithin)
	defer cancel()
	var said scrubAnswer
	var doc admin.ScrubPeer
	err := u.Net.Call(ctx, p.ID, &scrubAsk{verb}, &said)
	if err == nil {
		err = json.Unmarshal(said.Doc, &doc)
	}
	if err != nil {
		doc = admin.ScrubPeer{State: "unreachable"}
	}
	doc.Peer = p.ID.String()
	doc.Name = p.Name
	return doc
}

// scrubHere carries out verb on this peer.
func (u scrubs) scrubHere(verb string) (admin.ScrubPeer, error) {
	switch verb {
	case admin.ScrubStart:
		u.StartScrub()
	case admin.ScrubPause:
		u.Scrubber.Pause()
	case admin.ScrubStatus:
	default:
		return admin.ScrubPeer{}, fault.New("scrub", fault.Invalid, "%q: start, status or pause", verb)
	}

	st := u.Scrubber.State()
	doc := admin.ScrubPeer{
		Peer: u.ID.ID().String(), State: "idle", Fast: st.Fast, Looked: st.Looked, Total: st.Total, Extents: st.Extents,
		Found: st.Found, Passes: st.Passes, Began: st.Began, Ended: st.Ended, Health: u.healthOfReplicas(),
		Hours: u.Scrubber.Burst.Hours.String(),
	}
	if m, ok := u.Roster.Member(u.ID.ID()); ok {
		doc.Name = m.Name
	}

	switch {
	case st.Paused:
		doc.State = "paused"
	case st.Running:
		doc.State = "running"
		rate, left, resumes := u.Scrubber.Outlook(st)
		doc.Rate = rate
		doc.ETA = int64(left / time.Second)
		doc.Resumes = resumes
	}
	return doc, nil
}

func (u scrubs) healthOfReplicas() admin.Health {
	h := u.Healer.Health()
	return admin.Health{Rotten: h.Rotten, Missing: h.Missing, Healed: h.Healed, Retired: h.Retired,
		Waiting: h.Waiting, Damaged: h.Damaged, Pending: u.Healer.Pending()}
}

// replicaMetrics returns the numbers of replicas as metrics.
func (u scrubs) replicaMetrics() []admin.Metric {
	h := u.Healer.Health()
	st := u.Scrubber.State()
	kind := func(k string) []admin.MetricLabel { return []admin.MetricLabel{{Name: "kind", Value: k}} }
	const found = "Replicas in this peer's store found bad."
	return []admin.Metric{
		{Name: "dfs_bad_replicas_total", Help: found, Counter: true, Labels: kind("rotten"), Value: float64(h.Rotten)},
		{Name: "dfs_bad_replicas_total", Help: found, Counter: true, Labels: kind("missing"),
			Value: float64(h.Missing)},
		{Name: "dfs_healed_replicas_total", Help: "Replicas in this peer's store made whole again.", Counter: true,
			Value: float64(h.Healed)},
		{Name: "dfs_retired_replicas_total", Help: "Bad replicas given up here and made elsewhere.", Counter: true,
			Value: float64(h.Retired)},
		{Name: "dfs_bad_replicas", Help: "Replicas in this peer's store that are bad now.", Value: float64(h.Waiting)},
		{Name: "dfs_damaged_replicas", Help: "Of those, without a good replica anywhere.", Value: float64(h.Damaged)},
		{Name: "dfs_scrubbed_bytes", Help: "Bytes verified in this pass of the scrub.", Value: float64(st.Looked)},
		{Name: "dfs_scrub_passes", Help: "Whole passes of the scrub, ever.", Value: float64(st.Passes)},
		{Name: "dfs_scrub_last_end_timestamp_seconds",
			Help:  "When this peer had last read and verified all that it keeps.",
			Value: float64(max(0, st.Ended.Unix()))},
		{Name: "dfs_certificate_end_timestamp_seconds", Help: "Until when this peer's certificate is valid.",
			Value: float64(u.ID.Certificate().Leaf.NotAfter.Unix())},
	}
}

// ServeScrub answers another peer's request about the scrub of this peer's store.
func (in *Inspector) ServeScrub(ctx context.Context, from cluster.PeerID, kind wire.Kind, body wire.Body) (wire.Message,
	error) {
	return scrubs{in.Upkeep}.serve(ctx, from, kind, body)
}
