// Package admintest provides a peer that exists only in memory, for tests of its clients.
package admintest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/net/fault"
)

// Fake is a ManagedPeer with one file, /a.txt, and a status that tests set. It is safe for concurrent use.
// It implements only some handlers. A test adds others by embedding it in a type of its own.
type Fake struct {
	mu            sync.Mutex
	status        admin.Status
	tokens        []admin.Token
	layout        admin.Layout
	durable       bool
	unmounted     bool
	hasLeft       bool
	tokensCreated int
	lastScrubVerb string
	damaged       []admin.DamagedFile
}

var _ interface {
	admin.ManagedPeer
	admin.IntegrityHandler
	admin.LayoutHandler
	admin.MemberHandler
	admin.MountHandler
	admin.RecoveryHandler
	admin.ReplicaHandler
	admin.SessionHandler
	admin.TokenHandler
} = (*Fake)(nil)

// File is the only file of a Fake.
const File = "/a.txt"

// New returns a healthy and ready peer that is alone in its cluster.
func New(data, mount string) *Fake {
	id := strings.Repeat("a", 32)
	return &Fake{
		layout: admin.Layout{
			Copies:     2,
			UnitBlocks: 8192,
			Policy:     "balanced",
			Data:       1,
			Text:       "copies=2,policy=balanced,unit=4M",
		},
		status: admin.Status{
			Cluster: admin.ClusterStatus{
				ID:           "c1",
				Name:         "amber-otter",
				Epoch:        "0",
				Health:       admin.Healthy,
				Term:         2,
				Leader:       id,
				Copies:       1,
				Voters:       1,
				VotersTarget: 1,
				Index:        7,
			},
			Self: admin.SelfStatus{
				ID:     id,
				Name:   "host-a",
				Data:   data,
				Mount:  mount,
				Listen: "127.0.0.1:9001",
				Ready:  true,
			},
			Peers: []admin.PeerStatus{{
				ID:            id,
				Name:          "host-a",
				Addr:          "127.0.0.1:9001",
				State:         "alive",
				Voter:         true,
				Role:          "admin",
				StoredBytes:   1234567,
				CapacityBytes: 10e9,
				LatencyNS:     250_000,
			}},
		},
	}
}

// ChangeStatus changes the status.
func (f *Fake) ChangeStatus(fn func(*admin.Status)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fn(&f.status)
}

// SetDurable sets the result of Durable.
func (f *Fake) SetDurable(ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.durable = ok
}

// Unmounted and Left report whether Unmount and Leave were called.
func (f *Fake) Unmounted() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.unmounted }

func (f *Fake) Left() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.hasLeft }

func (f *Fake) Status(context.Context) (admin.Status, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.status
	s.Peers = slices.Clone(s.Peers)
	return s, nil
}

func (*Fake) Attend(context.Context) (end func())  { return func() {} }
func (*Fake) FloorErr() error                      { return nil }
func (*Fake) Rank() (role string, admins []string) { return "admin", nil }
func (*Fake) ReadyAt() (mount string, ready bool)  { return "", false }
func (*Fake) Record(admin.Act)                     {}
func (*Fake) RemovedErr() error                    { return nil }
func (*Fake) SnapshotStatus() admin.SnapshotStatus { return admin.SnapshotStatus{} }

func (f *Fake) checkPath(op, path string) error {
	if path != File {
		return fault.New(op, fault.NotExist, "%s", path)
	}
	return nil
}

func (f *Fake) WhereFrom(_ context.Context, path string, _ int64) (admin.Where, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return admin.Where{Path: path, Ino: 2, Size: 5, Layout: f.layout, Extents: []admin.Extent{{
		Blocks:   1,
		ID:       "00",
		Replicas: []admin.Replica{{Peer: f.status.Self.ID, State: "ok"}},
	}}}, f.checkPath("where", path)
}

func (f *Fake) Stat(_ context.Context, path string) (admin.FileStat, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return admin.FileStat{
		Path:   path,
		Ino:    2,
		Type:   "file",
		Mode:   "0644",
		UID:    65534,
		Nlink:  1,
		Size:   5,
		Blocks: 1,
		Mtime:  time.Unix(1, 0).UTC(),
		Ctime:  time.Unix(1, 0).UTC(),
		Layout: f.layout,
	}, f.checkPath("stat", path)
}

func (f *Fake) Layout(_ context.Context, path string) (admin.Layout, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.layout, nil
}

func (f *Fake) SetLayout(_ context.Context, path, text string) (admin.Layout, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if text != "copies=3" {
		return admin.Layout{}, fault.New("layout set", fault.Invalid, "%q: known is copies=3", text)
	}
	f.layout.Copies = 3
	f.layout.Text = "copies=3,policy=balanced,unit=4M"
	return f.layout, nil
}

func (f *Fake) CreateToken(_ context.Context, req admin.TokenAsk) (admin.Token, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tokensCreated++
	t := admin.Token{
		ID:      fmt.Sprintf("t%d", f.tokensCreated),
		Text:    fmt.Sprintf("dfs1secret%d", f.tokensCreated),
		Expires: time.Unix(0, 0).Add(req.TTL).UTC(),
		Uses:    req.Uses,
	}
	f.tokens = append(f.tokens, admin.Token{ID: t.ID, Expires: t.Expires, Uses: t.Uses})
	return t, nil
}

func (f *Fake) Tokens(context.Context) ([]admin.Token, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.tokens), nil
}

func (f *Fake) RevokeToken(_ context.Context, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.tokens, func(t admin.Token) bool { return strings.HasPrefix(t.ID, id) })
	if i < 0 {
		return fault.New("token revoke", fault.NotExist, "%s", id)
	}
	f.tokens = slices.Delete(f.tokens, i, i+1)
	return nil
}

func (f *Fake) Durable(_ context.Context, path string) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.durable, f.checkPath("durable", path)
}

func (f *Fake) Unmount(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unmounted = true
	return nil
}

func (f *Fake) Leave(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasLeft = true
	return nil
}

func (f *Fake) Scrub(_ context.Context, verb string) (admin.Scrub, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastScrubVerb = verb
	state := map[string]string{admin.ScrubStart: "running", admin.ScrubPause: "paused"}[verb]
	return admin.Scrub{Peers: []admin.ScrubPeer{{
		Peer:    f.status.Self.ID,
		Name:    "host-a",
		State:   max(state, "idle"),
		Looked:  1e9,
		Total:   4e9,
		Rate:    64 << 20,
		ETA:     45,
		Extents: 250,
		Found:   3,
		Health:  admin.Health{Rotten: 2, Missing: 1, Healed: 3},
	}}}, nil
}

// LastScrubVerb returns the last verb passed to Scrub.
func (f *Fake) LastScrubVerb() string { f.mu.Lock(); defer f.mu.Unlock(); return f.lastScrubVerb }

// SetDamaged sets the files that Fsck reports.
func (f *Fake) SetDamaged(files ...admin.DamagedFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.damaged = files
}

func (f *Fake) Fsck(_ context.Context, path string, _ bool) (admin.Fsck, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return admin.Fsck{Path: path, Files: 1, Extents: 1, Bytes: 512, Damaged: slices.Clone(f.damaged)}, nil
}

func (f *Fake) FsckParts(ctx context.Context, path string, quick bool, send func(admin.FsckPart) error) error {
	result, _ := f.Fsck(ctx, path, quick) // it never fails
	return send(admin.FsckPart{Fsck: result})
}

// Locks returns one held lock and one waiting request on File.
func (f *Fake) Locks(_ context.Context, path string) (admin.Locks, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if path != "" {
		if err := f.checkPath("locks", path); err != nil {
			return admin.Locks{}, err
		}
	}
	id := f.status.Self.ID
	return admin.Locks{Files: []admin.LockedFile{{
		Path: path,
		Ino:  2,
		Held: []admin.Lock{{
			Kind:    admin.LockRange,
			Mode:    admin.LockExcl,
			Offset:  10,
			Length:  5,
			Peer:    id,
			PID:     42,
			Session: "1",
		}},
		Waiting: []admin.Lock{{Kind: admin.LockRange, Mode: admin.LockShared, Peer: id, PID: 43, Session: "1"}},
	}}}, nil
}

// Sessions returns one session of this peer.
func (f *Fake) Sessions(context.Context) (admin.Sessions, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return admin.Sessions{Sessions: []admin.Session{{
		ID:    "1",
		Peer:  f.status.Self.ID,
		Since: time.Unix(1, 0).UTC(),
		State: "alive",
		Locks: 2,
		Alone: 3,
	}}}, nil
}

// EvictSession ends that session, and the peer begins it again.
func (f *Fake) EvictSession(ctx context.Context, id string, yes bool) (admin.Session, error) {
	all, err := f.Sessions(ctx)
	switch {
	case err != nil:
		return admin.Session{}, err
	case id != all.Sessions[0].ID:
		return admin.Session{}, fault.Advise(fault.New("session evict", fault.NotExist, "no session %q", id),
			"dfsctl session list")
	case !yes:
		return admin.Session{}, fault.New("session evict", fault.Refused, "host-a is alive")
	}
	return all.Sessions[0], nil
}

// Users returns an editor that has File open, and a peer that does not answer.
func (f *Fake) Users(_ context.Context, path string) (admin.Users, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.checkPath("lsof", path); err != nil {
		return admin.Users{}, err
	}
	return admin.Users{Path: path, Ino: 2, Open: []admin.User{{
		Peer:    f.status.Self.ID,
		PID:     42,
		Program: "vi",
		Mode:    "rw",
	}}, Silent: []string{"zzzzzzzzzz"}}, nil
}

func (f *Fake) Events(_ context.Context, after uint64) (admin.Events, error) {
	e := admin.Events{Next: 1, Events: []admin.Event{{
		Seq:  1,
		Time: time.Unix(1, 0).UTC(),
		Kind: "replica rotten",
		Text: "2 blocks",
	}}}
	if after >= 1 {
		e.Events = nil
	}
	return e, nil
}

func (f *Fake) RemovePeer(_ context.Context, req admin.RemoveAsk) (admin.Removal, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, p := range f.status.Peers {
		if p.Name != req.Peer && p.ID != req.Peer {
			continue
		}
		r := admin.Removal{ID: p.ID, Name: p.Name, State: p.State, HeldExtents: 3, HeldBytes: 3 << 20}
		if p.State == "alive" && !req.Yes {
			return r, fault.New("peer remove", fault.Refused, "%s is alive", p.Name)
		}
		if !req.DryRun {
			f.status.Peers = slices.Delete(slices.Clone(f.status.Peers), i, i+1)
			r.Removed = true
		}
		return r, nil
	}
	return admin.Removal{}, fault.New("peer remove", fault.NotExist, "no member is called %q", req.Peer)
}

// PeerInfo says that inbound peers reach each other through this one.
func (f *Fake) PeerInfo(_ context.Context, peer string) (admin.PeerInfo, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.status.Peers {
		if p.Name == peer || strings.HasPrefix(p.ID, peer) {
			i := admin.PeerInfo{PeerStatus: p, Joined: 1, HeldExtents: 3, HeldBytes: 3 << 20}
			if p.Link == "inbound" {
				i.RelayedNow = 3
			}
			return i, nil
		}
	}
	return admin.PeerInfo{}, fault.New("peer info", fault.NotExist, "no member is called %q", peer)
}

func (f *Fake) Metrics() []admin.Metric {
	return []admin.Metric{{
		Name:    "dfs_reads_total",
		Help:    "Reads.",
		Counter: true,
		Labels:  []admin.MetricLabel{{Name: "kind", Value: "local"}},
		Value:   3,
	}}
}

func (f *Fake) Recover(_ context.Context, yes bool) (admin.Recovery, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := admin.Recovery{
		Peer:        f.status.Self.Name,
		Epoch:       f.status.Cluster.Epoch,
		Index:       f.status.Cluster.Index,
		Unreachable: []string{"host-b"},
	}
	if f.status.Cluster.Leader != "" {
		r.Refused = "the cluster has a leader"
		r.Next = "dfsctl status"
	}
	r.Begun = yes && r.Refused == ""
	if r.Begun {
		f.status.Cluster.Epoch = "1-abcdefgh"
		f.status.Cluster.Leader = f.status.Self.ID
	}
	return r, nil
}

func (f *Fake) Rejoin(context.Context, string, bool) (r admin.Rejoin, err error) {
	return r, fault.New("rejoin", fault.Refused, "nobody was recovered without this peer")
}
