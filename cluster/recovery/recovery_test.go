package recovery

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/kv"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/kv/writebuffer"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/simnet"
	"dfs/net/testenv"
)

// survivorFixture is the data directory of a peer that has survived the loss of a majority.
type survivorFixture struct {
	*testing.T
	data  string
	id    *identity.Identity
	other cluster.Member
}

// identityLock is the key of all survivors' identities.
var identityLock = keylock.NewKey()

func (h *survivorFixture) identityDir() identity.Dir {
	return identity.Dir{Path: filepath.Join(h.data, "identity"), Lock: identityLock}
}

func stateOpener(data string) func(*identity.Identity) (kv.Store, error) {
	return func(*identity.Identity) (kv.Store, error) {
		below, err := badger.Open(filepath.Join(data, "state"), badger.Options{})
		if err != nil {
			return nil, err
		}
		return writebuffer.New(below, writebuffer.Options{}), nil
	}
}

// newSurvivorFixture creates a peer in a cluster of two, and stops it. The other member has a session. The log contains
// all of that, and one op for each token.
func newSurvivorFixture(t *testing.T, tokens int) *survivorFixture {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	id, _, err := identity.Create(key, nil)
	if err != nil {
		t.Fatal(err)
	}

	h := &survivorFixture{T: t, data: t.TempDir(), id: id}
	h.must(h.identityDir().Save(id))
	public, _, _ := ed25519.GenerateKey(nil)
	h.other = cluster.Member{ID: cluster.IDOf(public), Key: public, Name: "lost"}

	h.runSession(1, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: id.ID(), Incarnation: 1})
		first := cluster.Member{ID: id.ID(), Key: id.PublicKey(), Name: "left"}
		propose(state.Genesis{ClusterID: id.Cluster, Name: id.Name, First: first})
		propose(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{0xff}, Uses: 1}})
		propose(state.AdmitMember{Token: state.JoinTokenID{0xff}, Member: h.other})
		for i := range tokens {
			propose(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{byte(i)}, Uses: 1}})
		}
	})
	h.runSession(2, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: h.other.ID, Incarnation: 1})
	})
	return h
}

// cipher returns a new cipher, as each start makes one. It encrypts.
func (h *survivorFixture) cipher() *crypt.LocalCipher {
	c := crypt.NewLocalCipher(h.id.LocalKey())
	c.Enable()
	return c
}

func (h *survivorFixture) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// runSession runs the log in a session.
func (h *survivorFixture) runSession(session uint64, do func(propose func(state.ClusterFactOp))) {
	h.Helper()
	store, err := stateOpener(h.data)(h.id)
	h.must(err)
	m, err := state.New(store, state.Options{})
	h.must(err)

	port := simnet.NewRealTimeNet(1).NewEndpoint(h.id.ID())
	g, err := raft.Open(raft.Options{
		Self:      h.id.ID(),
		Cluster:   h.id.Cluster.String(),
		Dir:       filepath.Join(h.data, "log"),
		Transport: port,
		Machine:   m,
		Session:   session,
		Bootstrap: true,
		Cipher:    h.cipher(),
		Now:       func() time.Duration { return time.Since(bootTime) },
		Wall:      time.Now,
	})
	h.must(err)

	ctx, cancel := context.WithCancel(h.Context())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(ctx) }()
	do(func(f state.ClusterFactOp) {
		_, raw, err := g.Propose(ctx, state.Encode(f))
		h.must(err)
		if _, err := state.DecodeResult(raw); err != nil {
			h.Fatalf("%T: %v", f, err)
		}
	})
	cancel()
	h.must(<-ended)
	h.must(store.Close())
}

var bootTime = time.Now().Add(-time.Hour)

// inspectState shows the facts in the state on disk.
func (h *survivorFixture) inspectState(inspect func(m *state.Machine, v state.View)) {
	h.Helper()
	store, err := stateOpener(h.data)(h.id)
	h.must(err)
	defer store.Close()
	m, err := state.New(store, state.Options{})
	h.must(err)
	r, _ := m.At(0)
	defer r.Close()
	inspect(m, state.NewView(r))
}

func (h *survivorFixture) offlinePeer(cut func(string) error) *OfflineSurvivorPeer {
	return &OfflineSurvivorPeer{
		Data:      h.data,
		Lock:      identityLock,
		State:     stateOpener(h.data),
		Log:       slog.New(slog.DiscardHandler),
		interrupt: cut,
	}
}

// requireRecovered checks that the new epoch has begun with the whole log, and that the peer can continue alone.
func (h *survivorFixture) requireRecovered(tokens int, last uint64) {
	h.Helper()
	id, err := h.identityDir().Load(nil)
	h.must(err)
	if id.Epoch.Number != 1 || id.Epoch.Index != last {
		h.Fatalf("epoch %+v, the log ended at %d", id.Epoch, last)
	}
	if _, asked, err := readRequest(h.data); asked || err != nil {
		h.Fatalf("the request is still there: %v", err)
	}

	h.inspectState(func(m *state.Machine, v state.View) {
		if at := m.Applied(); at < last+raft.RecoveryIndexGap || at > last+raft.RecoveryIndexGap+100 ||
			m.Durable() != at {
			h.Fatalf("the state is at %d, durable up to %d", at, m.Durable())
		}
		all, err := v.Tokens()
		sessions, serr := v.Sessions()
		lost, merr := v.Member(h.other.ID)
		if err := errors.Join(err, serr, merr); err != nil || len(all) != tokens+1 || lost.State != cluster.Dead {
			h.Fatalf("%d tokens of %d, the lost peer is %s, %v", len(all), tokens+1, lost.State, err)
		}
		for _, s := range sessions {
			if s.Peer != id.ID() {
				h.Fatalf("session %+v is still open", s)
			}
		}
	})

	h.runSession(9, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: id.ID(), Incarnation: uint64(time.Now().UnixNano())})
		propose(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{0xfe}, Uses: 1}})
	})
}

func (h *survivorFixture) lastLogIndex() uint64 {
	h.Helper()
	s, err := raft.OpenSurvivor(filepath.Join(h.data, "log"), h.id.Cluster.String(), h.id.ID(), h.cipher())
	h.must(err)
	defer s.Close()
	last, _ := s.End()
	return last.Index
}

var errInterrupted = errors.New("the process ends here")

// The process may end after any step of a recovery, and the disk may have any part of the state by then. The next
// start must finish the recovery, and only once.
func TestInterruptedRecoveryFinishesOnceAtNextStart(t *testing.T) {
	testenv.NeedAll(t, "tries every fault in turn")
	const tokens = 20
	steps := []string{"inspect", "replay", "fact", "advance", "begin", "epoch"}
	for _, at := range steps {
		for _, power := range []bool{false, true} {
			if power && (at == "begin" || at == "epoch") {
				continue // the state was already on disk
			}
			t.Run(fmt.Sprint(at, " power ", power), func(t *testing.T) {
				h := newSurvivorFixture(t, tokens)
				last := h.lastLogIndex()
				old := t.TempDir()
				h.must(os.CopyFS(filepath.Join(old, "state"), os.DirFS(filepath.Join(h.data, "state"))))

				h.must(StoreRequest(h.data))
				done, err := h.offlinePeer(func(step string) error {
					if step == at {
						return errInterrupted
					}
					return nil
				}).Finish()
				if done || !errors.Is(err, errInterrupted) {
					t.Fatal(done, err)
				}

				if power {
					h.must(os.RemoveAll(filepath.Join(h.data, "state")))
					h.must(os.Rename(filepath.Join(old, "state"), filepath.Join(h.data, "state")))
				}
				if done, err = h.offlinePeer(nil).Finish(); !done || err != nil {
					t.Fatal(done, err)
				}
				if done, err = h.offlinePeer(nil).Finish(); done || err != nil {
					t.Fatal("it was recovered twice", done, err)
				}
				h.requireRecovered(tokens, last)
			})
		}
	}
}

// The recovery takes entries that the state lacks from the log.
func TestRecoveryReplaysLog(t *testing.T) {
	h := newSurvivorFixture(t, 5)
	last := h.lastLogIndex()
	h.must(os.RemoveAll(filepath.Join(h.data, "state")))
	h.must(StoreRequest(h.data))
	if done, err := h.offlinePeer(nil).Finish(); !done || err != nil {
		t.Fatal(done, err)
	}
	h.requireRecovered(5, last)
}

// A peer without the role admin can restart the cluster, and is an admin then. Otherwise the data would be lost with
// the last admin.
func TestPeerWithUserRoleCanRecover(t *testing.T) {
	h := newSurvivorFixture(t, 1)
	h.runSession(3, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: h.id.ID(), Incarnation: uint64(time.Now().UnixNano())})
		propose(state.RaiseFormatLevel{Level: level.Newest})
		propose(state.SetRole{ID: h.id.ID(), Role: cluster.User})
	})

	last := h.lastLogIndex()
	h.must(StoreRequest(h.data))
	if done, err := h.offlinePeer(nil).Finish(); !done || err != nil {
		t.Fatal(done, err)
	}
	h.requireRecovered(1, last)
}

// An impossible recovery is dropped before anything changes, and the peer stays as it was.
func TestImpossibleRecoveryChangesNothing(t *testing.T) {
	h := newSurvivorFixture(t, 5)
	last := h.lastLogIndex()
	h.must(StoreRequest(h.data))
	p := h.offlinePeer(nil)
	p.State = func(*identity.Identity) (kv.Store, error) {
		return nil, fault.New("kv open", fault.Corrupt, "a table is damaged")
	}

	if done, err := p.Finish(); done || err != nil {
		t.Fatal(done, err)
	}
	if _, asked, err := readRequest(h.data); asked || err != nil {
		t.Fatalf("the request is still there: %v", err)
	}
	if now := h.lastLogIndex(); now != last {
		t.Fatalf("the log ends at %d, and did at %d", now, last)
	}
	if id, err := h.identityDir().Load(nil); err != nil || !id.Epoch.IsZero() {
		t.Fatal(id.Epoch, err)
	}
}

// A rejoin moves the old data aside, wherever it is interrupted, and deletes nothing.
func TestInterruptedRejoinFinishesAndKeepsOldData(t *testing.T) {
	to := cluster.Epoch{}.Next(7, 2, time.Now())
	for _, fails := range []int{0, 1} {
		h := newSurvivorFixture(t, 5)
		last := h.lastLogIndex()
		aside, err := RequestRejoin(h.data, h.id.Epoch, to)
		h.must(err)

		lost := 0
		r := Rejoiner{Data: h.data, Lock: identityLock, Log: slog.New(slog.DiscardHandler), Lost: func(error) error {
			lost++
			if lost <= fails {
				return errInterrupted
			}
			return nil
		}}

		for range fails {
			if done, err := r.Finish(); done || !errors.Is(err, errInterrupted) {
				t.Fatal(done, err)
			}
		}
		if done, err := r.Finish(); !done || err != nil {
			t.Fatal(done, err)
		}
		if done, err := r.Finish(); done || err != nil {
			t.Fatal(done, err)
		}

		id, err := h.identityDir().Load(nil)
		if err != nil || !id.Epoch.Same(to) || id.Epoch.Index != 7 || h.lastLogIndex() != 0 {
			t.Fatalf("epoch %+v, log up to %d, %v", id.Epoch, h.lastLogIndex(), err)
		}
		if dirs := AsideDirs(h.data); len(dirs) != 1 || dirs[0] != aside {
			t.Fatalf("%v, want %s", dirs, aside)
		}

		h.data = aside
		if now := h.lastLogIndex(); now != last {
			t.Fatalf("the log that was put aside ends at %d, and did at %d", now, last)
		}
		h.inspectState(func(_ *state.Machine, v state.View) {
			if all, err := v.Tokens(); err != nil || len(all) != 6 {
				t.Fatalf("%d tokens, %v", len(all), err)
			}
		})
	}
}

// requireRequestDropped lets p finish a recovery request, and checks that p drops it and stays in its epoch.
func (h *survivorFixture) requireRequestDropped(p *OfflineSurvivorPeer, epoch cluster.Epoch) {
	h.Helper()
	last := h.lastLogIndex()
	said := error(nil)
	p.Dropped = func(why error) { said = why }
	if done, err := p.Finish(); done || err != nil {
		h.Fatal(done, err)
	}
	if _, asked, err := readRequest(h.data); asked || err != nil || said == nil {
		h.Fatalf("the request is still there: %v; told %v", err, said)
	}
	id, err := h.identityDir().Load(nil)
	if now := h.lastLogIndex(); err != nil || now != last || !id.Epoch.Same(epoch) {
		h.Fatalf("the log ends at %d, and did at %d; epoch %v, %v", now, last, id.Epoch, err)
	}
}

// A peer that has put its log and state aside has no drive until the others have sent it theirs.
func TestPeerWithoutStateCannotRecover(t *testing.T) {
	h := newSurvivorFixture(t, 1)
	to := cluster.Epoch{}.Next(7, 2, time.Now())
	_, err := RequestRejoin(h.data, h.id.Epoch, to)
	h.must(err)

	r := Rejoiner{
		Data: h.data,
		Lock: identityLock,
		Log:  slog.New(slog.DiscardHandler),
		Lost: func(error) error { return nil },
	}
	if done, err := r.Finish(); !done || err != nil {
		t.Fatal(done, err)
	}

	h.must(StoreRequest(h.data))
	h.requireRequestDropped(h.offlinePeer(nil), to)
}

// A log that lacks the beginning of the cluster is no drive, even if it has entries.
func TestLogWithoutGenesisCannotBeRecovered(t *testing.T) {
	h := newSurvivorFixture(t, 1)
	h.must(os.RemoveAll(filepath.Join(h.data, "log")))
	h.must(os.RemoveAll(filepath.Join(h.data, "state")))
	h.runSession(3, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: h.id.ID(), Incarnation: 1})
	})

	h.must(StoreRequest(h.data))
	h.requireRequestDropped(h.offlinePeer(nil), cluster.Epoch{})
}

// A request is for the start that follows at once. A later one may belong to a majority that is well again.
func TestStaleRecoveryRequestIsDropped(t *testing.T) {
	for name, w := range map[string]recoveryRequest{
		"asked long ago":            {Asked: time.Now().Add(-2 * time.Minute), Boot: bootID()},
		"the clock was set back":    {Asked: time.Now().Add(time.Hour), Boot: bootID()},
		"the machine was restarted": {Asked: time.Now(), Boot: "another"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newSurvivorFixture(t, 1)
			w.Schema = 1
			h.must(writeRequest(h.data, w))
			h.requireRequestDropped(h.offlinePeer(nil), cluster.Epoch{})
		})
	}
}

// A recovery that has begun is finished, however late.
func TestBegunRecoveryDoesNotExpire(t *testing.T) {
	h := newSurvivorFixture(t, 1)
	last := h.lastLogIndex()
	h.must(StoreRequest(h.data))
	if _, err := h.offlinePeer(func(string) error { return errInterrupted }).Finish(); !errors.Is(err, errInterrupted) {
		t.Fatal(err)
	}

	w, _, err := readRequest(h.data)
	h.must(err)
	w.Asked = w.Asked.Add(-time.Hour)
	w.Boot = "another"
	h.must(writeRequest(h.data, w))

	if done, err := h.offlinePeer(nil).Finish(); !done || err != nil {
		t.Fatal(done, err)
	}
	h.requireRecovered(1, last)
}

// A person can take a rejoin back with the files that were put aside, as the manual describes. The first epoch has no
// epoch.json.
func TestRejoinCanBeUndoneByHand(t *testing.T) {
	first := cluster.Epoch{}
	for _, own := range []cluster.Epoch{first, first.Next(3, 1, time.Now())} {
		h := newSurvivorFixture(t, 5)
		last := h.lastLogIndex()
		h.must(identity.SaveEpoch(filepath.Join(h.data, "identity"), own))
		aside, err := RequestRejoin(h.data, own, own.Next(7, 2, time.Now()))
		h.must(err)

		r := Rejoiner{
			Data: h.data,
			Lock: identityLock,
			Log:  slog.New(slog.DiscardHandler),
			Lost: func(error) error { return nil },
		}
		if done, err := r.Finish(); !done || err != nil {
			t.Fatal(done, err)
		}

		for _, part := range []string{"log", "state", "journal"} {
			h.must(os.RemoveAll(filepath.Join(h.data, part)))
			if err := os.Rename(filepath.Join(aside, part), filepath.Join(h.data, part)); !errors.Is(err,
				os.ErrNotExist) {
				h.must(err)
			}
		}
		h.must(os.Remove(filepath.Join(h.data, "identity", "epoch.json")))
		if err := os.Rename(filepath.Join(aside, "epoch.json"), filepath.Join(h.data, "identity", "epoch.json")); own !=
			first || !errors.Is(err, os.ErrNotExist) {
			h.must(err)
		}

		id, err := h.identityDir().Load(nil)
		if err != nil || !id.Epoch.Same(own) || h.lastLogIndex() != last {
			t.Fatalf("epoch %v, want %v; log up to %d, want %d; %v", id.Epoch, own, h.lastLogIndex(), last, err)
		}
		h.inspectState(func(_ *state.Machine, v state.View) {
			if all, err := v.Tokens(); err != nil || len(all) != 6 {
				t.Fatalf("%d tokens, %v", len(all), err)
			}
		})
	}
}
