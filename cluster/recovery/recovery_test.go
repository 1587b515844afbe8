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

func (s *survivorFixture) identityDir() identity.Dir {
	return identity.Dir{Path: filepath.Join(s.data, "identity"), Lock: identityLock}
}

func stateOpener(data string) func(*identity.Identity) (kv.Store, error) {
	return func(*identity.Identity) (kv.Store, error) {
		store, err := badger.Open(filepath.Join(data, "state"), badger.Options{})
		if err != nil {
			return nil, err
		}
		return writebuffer.New(store, writebuffer.Options{}), nil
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

	survivor := &survivorFixture{T: t, data: t.TempDir(), id: id}
	survivor.must(survivor.identityDir().Save(id))
	public, _, _ := ed25519.GenerateKey(nil)
	survivor.other = cluster.Member{ID: cluster.IDOf(public), Key: public, Name: "lost"}

	survivor.runSession(1, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: id.ID(), Incarnation: 1})
		first := cluster.Member{ID: id.ID(), Key: id.PublicKey(), Name: "left"}
		propose(state.Genesis{ClusterID: id.Cluster, Name: id.Name, First: first})
		propose(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{0xff}, Uses: 1}})
		propose(state.AdmitMember{Token: state.JoinTokenID{0xff}, Member: survivor.other})
		for i := range tokens {
			propose(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{byte(i)}, Uses: 1}})
		}
	})
	survivor.runSession(2, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: survivor.other.ID, Incarnation: 1})
	})
	return survivor
}

// cipher returns a new cipher, as each start makes one. It encrypts.
func (s *survivorFixture) cipher() *crypt.LocalCipher {
	c := crypt.NewLocalCipher(s.id.LocalKey())
	c.Enable()
	return c
}

func (s *survivorFixture) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// runSession runs the log in a session.
func (s *survivorFixture) runSession(session uint64, script func(propose func(state.ClusterFactOp))) {
	s.Helper()
	store, err := stateOpener(s.data)(s.id)
	s.must(err)
	m, err := state.New(store, state.Options{})
	s.must(err)

	endpoint := simnet.NewRealTimeNet(1).NewEndpoint(s.id.ID())
	group, err := raft.Open(raft.Options{
		Self:      s.id.ID(),
		Cluster:   s.id.Cluster.String(),
		Dir:       filepath.Join(s.data, "log"),
		Transport: endpoint,
		Machine:   m,
		Session:   session,
		Bootstrap: true,
		Cipher:    s.cipher(),
		Now:       func() time.Duration { return time.Since(bootTime) },
		Wall:      time.Now,
	})
	s.must(err)

	ctx, cancel := context.WithCancel(s.Context())
	runErr := make(chan error, 1)
	go func() { runErr <- group.Run(ctx) }()
	script(func(f state.ClusterFactOp) {
		_, raw, err := group.Propose(ctx, state.Encode(f))
		s.must(err)
		if _, err := state.DecodeResult(raw); err != nil {
			s.Fatalf("%T: %v", f, err)
		}
	})
	cancel()
	s.must(<-runErr)
	s.must(store.Close())
}

var bootTime = time.Now().Add(-time.Hour)

// inspectState shows the facts in the state on disk.
func (s *survivorFixture) inspectState(inspect func(m *state.Machine, v state.View)) {
	s.Helper()
	store, err := stateOpener(s.data)(s.id)
	s.must(err)
	defer store.Close()
	m, err := state.New(store, state.Options{})
	s.must(err)
	r, _ := m.At(0)
	defer r.Close()
	inspect(m, state.NewView(r))
}

func (s *survivorFixture) offlinePeer(interrupt func(string) error) *OfflineSurvivorPeer {
	return &OfflineSurvivorPeer{
		Data:      s.data,
		Lock:      identityLock,
		State:     stateOpener(s.data),
		Log:       slog.New(slog.DiscardHandler),
		interrupt: interrupt,
	}
}

// requireRecovered checks that the new epoch has begun with the whole log, and that the peer can continue alone.
func (s *survivorFixture) requireRecovered(tokens int, lastIndex uint64) {
	s.Helper()
	id, err := s.identityDir().Load(nil)
	s.must(err)
	if id.Epoch.Number != 1 || id.Epoch.Index != lastIndex {
		s.Fatalf("epoch %+v, the log ended at %d", id.Epoch, lastIndex)
	}
	if _, requested, err := readRequest(s.data); requested || err != nil {
		s.Fatalf("the request is still there: %v", err)
	}

	s.inspectState(func(m *state.Machine, v state.View) {
		if applied := m.Applied(); applied < lastIndex+raft.RecoveryIndexGap ||
			applied > lastIndex+raft.RecoveryIndexGap+100 || m.Durable() != applied {
			s.Fatalf("the state is at %d, durable up to %d", applied, m.Durable())
		}
		stored, err := v.Tokens()
		sessions, sessionsErr := v.Sessions()
		lost, memberErr := v.Member(s.other.ID)
		if err := errors.Join(err, sessionsErr, memberErr); err != nil || len(stored) != tokens+1 ||
			lost.State != cluster.Dead {
			s.Fatalf("%d tokens of %d, the lost peer is %s, %v", len(stored), tokens+1, lost.State, err)
		}
		for _, session := range sessions {
			if session.Peer != id.ID() {
				s.Fatalf("session %+v is still open", session)
			}
		}
	})

	s.runSession(9, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: id.ID(), Incarnation: uint64(time.Now().UnixNano())})
		propose(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{0xfe}, Uses: 1}})
	})
}

func (s *survivorFixture) lastLogIndex() uint64 {
	s.Helper()
	log, err := raft.OpenSurvivor(filepath.Join(s.data, "log"), s.id.Cluster.String(), s.id.ID(), s.cipher())
	s.must(err)
	defer log.Close()
	last, _ := log.End()
	return last.Index
}

var errInterrupted = errors.New("the process ends here")

// The process may end after any step of a recovery, and the disk may have any part of the state by then. The next
// start must finish the recovery, and only once.
func TestInterruptedRecoveryFinishesOnceAtNextStart(t *testing.T) {
	testenv.NeedAll(t, "tries every fault in turn")
	const tokens = 20
	steps := []string{"inspect", "replay", "fact", "advance", "begin", "epoch"}
	for _, failingStep := range steps {
		for _, powerCut := range []bool{false, true} {
			if powerCut && (failingStep == "begin" || failingStep == "epoch") {
				continue // the state was already on disk
			}
			t.Run(fmt.Sprint(failingStep, " power ", powerCut), func(t *testing.T) {
				survivor := newSurvivorFixture(t, tokens)
				last := survivor.lastLogIndex()
				oldStateDir := t.TempDir()
				survivor.must(os.CopyFS(filepath.Join(oldStateDir, "state"),
					os.DirFS(filepath.Join(survivor.data, "state"))))

				survivor.must(StoreRequest(survivor.data))
				done, err := survivor.offlinePeer(func(step string) error {
					if step == failingStep {
						return errInterrupted
					}
					return nil
				}).Finish()
				if done || !errors.Is(err, errInterrupted) {
					t.Fatal(done, err)
				}

				if powerCut {
					survivor.must(os.RemoveAll(filepath.Join(survivor.data, "state")))
					survivor.must(os.Rename(filepath.Join(oldStateDir, "state"), filepath.Join(survivor.data, "state")))
				}
				if done, err = survivor.offlinePeer(nil).Finish(); !done || err != nil {
					t.Fatal(done, err)
				}
				if done, err = survivor.offlinePeer(nil).Finish(); done || err != nil {
					t.Fatal("it was recovered twice", done, err)
				}
				survivor.requireRecovered(tokens, last)
			})
		}
	}
}

// The recovery takes entries that the state lacks from the log.
func TestRecoveryReplaysLog(t *testing.T) {
	survivor := newSurvivorFixture(t, 5)
	last := survivor.lastLogIndex()
	survivor.must(os.RemoveAll(filepath.Join(survivor.data, "state")))
	survivor.must(StoreRequest(survivor.data))
	if done, err := survivor.offlinePeer(nil).Finish(); !done || err != nil {
		t.Fatal(done, err)
	}
	survivor.requireRecovered(5, last)
}

// A peer without the role admin can restart the cluster, and is an admin then. Otherwise the data would be lost with
// the last admin.
func TestPeerWithUserRoleCanRecover(t *testing.T) {
	survivor := newSurvivorFixture(t, 1)
	survivor.runSession(3, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: survivor.id.ID(), Incarnation: uint64(time.Now().UnixNano())})
		propose(state.RaiseFormatLevel{Level: level.Newest})
		propose(state.SetRole{ID: survivor.id.ID(), Role: cluster.User})
	})

	last := survivor.lastLogIndex()
	survivor.must(StoreRequest(survivor.data))
	if done, err := survivor.offlinePeer(nil).Finish(); !done || err != nil {
		t.Fatal(done, err)
	}
	survivor.requireRecovered(1, last)

	survivor.inspectState(func(_ *state.Machine, v state.View) {
		if self, err := v.Member(survivor.id.ID()); err != nil || self.Role != cluster.Admin {
			t.Errorf("role %v after the recovery, %v", self.Role, err)
		}
	})
}

// An impossible recovery is dropped before anything changes, and the peer stays as it was.
func TestImpossibleRecoveryChangesNothing(t *testing.T) {
	survivor := newSurvivorFixture(t, 5)
	last := survivor.lastLogIndex()
	survivor.must(StoreRequest(survivor.data))
	p := survivor.offlinePeer(nil)
	p.State = func(*identity.Identity) (kv.Store, error) {
		return nil, fault.New("kv open", fault.Corrupt, "a table is damaged")
	}

	if done, err := p.Finish(); done || err != nil {
		t.Fatal(done, err)
	}
	if _, requested, err := readRequest(survivor.data); requested || err != nil {
		t.Fatalf("the request is still there: %v", err)
	}
	if got := survivor.lastLogIndex(); got != last {
		t.Fatalf("the log ends at %d, and did at %d", got, last)
	}
	if id, err := survivor.identityDir().Load(nil); err != nil || !id.Epoch.IsZero() {
		t.Fatal(id.Epoch, err)
	}
}

// A rejoin moves the old data aside, wherever it is interrupted, and deletes nothing.
func TestInterruptedRejoinFinishesAndKeepsOldData(t *testing.T) {
	newEpoch := cluster.Epoch{}.Next(7, 2, time.Now())
	for _, interruptions := range []int{0, 1} {
		survivor := newSurvivorFixture(t, 5)
		last := survivor.lastLogIndex()
		asideDir, err := RequestRejoin(survivor.data, survivor.id.Epoch, newEpoch)
		survivor.must(err)

		lostCalls := 0
		rejoiner := Rejoiner{
			Data: survivor.data,
			Lock: identityLock,
			Log:  slog.New(slog.DiscardHandler),
			Lost: func(error) error {
				lostCalls++
				if lostCalls <= interruptions {
					return errInterrupted
				}
				return nil
			},
		}

		for range interruptions {
			if done, err := rejoiner.Finish(); done || !errors.Is(err, errInterrupted) {
				t.Fatal(done, err)
			}
		}
		if done, err := rejoiner.Finish(); !done || err != nil {
			t.Fatal(done, err)
		}
		if done, err := rejoiner.Finish(); done || err != nil {
			t.Fatal(done, err)
		}

		id, err := survivor.identityDir().Load(nil)
		if err != nil || !id.Epoch.Same(newEpoch) || id.Epoch.Index != 7 || survivor.lastLogIndex() != 0 {
			t.Fatalf("epoch %+v, log up to %d, %v", id.Epoch, survivor.lastLogIndex(), err)
		}
		if dirs := AsideDirs(survivor.data); len(dirs) != 1 || dirs[0] != asideDir {
			t.Fatalf("%v, want %s", dirs, asideDir)
		}

		survivor.data = asideDir
		if got := survivor.lastLogIndex(); got != last {
			t.Fatalf("the log that was put aside ends at %d, and did at %d", got, last)
		}
		survivor.inspectState(func(_ *state.Machine, v state.View) {
			if stored, err := v.Tokens(); err != nil || len(stored) != 6 {
				t.Fatalf("%d tokens, %v", len(stored), err)
			}
		})
	}
}

// requireRequestDropped lets p finish a recovery request, and checks that p drops it and stays in its epoch.
func (s *survivorFixture) requireRequestDropped(p *OfflineSurvivorPeer, epoch cluster.Epoch) {
	s.Helper()
	last := s.lastLogIndex()
	droppedErr := error(nil)
	p.Dropped = func(err error) { droppedErr = err }
	if done, err := p.Finish(); done || err != nil {
		s.Fatal(done, err)
	}
	if _, requested, err := readRequest(s.data); requested || err != nil || droppedErr == nil {
		s.Fatalf("the request is still there: %v; told %v", err, droppedErr)
	}
	id, err := s.identityDir().Load(nil)
	if got := s.lastLogIndex(); err != nil || got != last || !id.Epoch.Same(epoch) {
		s.Fatalf("the log ends at %d, and did at %d; epoch %v, %v", got, last, id.Epoch, err)
	}
}

// A peer that has put its log and state aside has no drive until the others have sent it theirs.
func TestPeerWithoutStateCannotRecover(t *testing.T) {
	survivor := newSurvivorFixture(t, 1)
	newEpoch := cluster.Epoch{}.Next(7, 2, time.Now())
	_, err := RequestRejoin(survivor.data, survivor.id.Epoch, newEpoch)
	survivor.must(err)

	rejoiner := Rejoiner{
		Data: survivor.data,
		Lock: identityLock,
		Log:  slog.New(slog.DiscardHandler),
		Lost: func(error) error { return nil },
	}
	if done, err := rejoiner.Finish(); !done || err != nil {
		t.Fatal(done, err)
	}

	survivor.must(StoreRequest(survivor.data))
	survivor.requireRequestDropped(survivor.offlinePeer(nil), newEpoch)
}

// A log that lacks the beginning of the cluster is no drive, even if it has entries.
func TestLogWithoutGenesisCannotBeRecovered(t *testing.T) {
	survivor := newSurvivorFixture(t, 1)
	survivor.must(os.RemoveAll(filepath.Join(survivor.data, "log")))
	survivor.must(os.RemoveAll(filepath.Join(survivor.data, "state")))
	survivor.runSession(3, func(propose func(state.ClusterFactOp)) {
		propose(state.OpenSession{Peer: survivor.id.ID(), Incarnation: 1})
	})

	survivor.must(StoreRequest(survivor.data))
	survivor.requireRequestDropped(survivor.offlinePeer(nil), cluster.Epoch{})
}

// A request is for the start that follows at once. A later one may belong to a majority that is well again.
func TestStaleRecoveryRequestIsDropped(t *testing.T) {
	for name, request := range map[string]recoveryRequest{
		"asked long ago":            {Asked: time.Now().Add(-2 * time.Minute), Boot: bootID()},
		"the clock was set back":    {Asked: time.Now().Add(time.Hour), Boot: bootID()},
		"the machine was restarted": {Asked: time.Now(), Boot: "another"},
	} {
		t.Run(name, func(t *testing.T) {
			survivor := newSurvivorFixture(t, 1)
			request.Schema = 1
			survivor.must(writeRequest(survivor.data, request))
			survivor.requireRequestDropped(survivor.offlinePeer(nil), cluster.Epoch{})
		})
	}
}

// A recovery that has begun is finished, however late.
func TestBegunRecoveryDoesNotExpire(t *testing.T) {
	survivor := newSurvivorFixture(t, 1)
	last := survivor.lastLogIndex()
	survivor.must(StoreRequest(survivor.data))
	if _, err := survivor.offlinePeer(func(string) error {
		return errInterrupted
	}).Finish(); !errors.Is(err, errInterrupted) {
		t.Fatal(err)
	}

	request, _, err := readRequest(survivor.data)
	survivor.must(err)
	request.Asked = request.Asked.Add(-time.Hour)
	request.Boot = "another"
	survivor.must(writeRequest(survivor.data, request))

	if done, err := survivor.offlinePeer(nil).Finish(); !done || err != nil {
		t.Fatal(done, err)
	}
	survivor.requireRecovered(1, last)
}

// A person can take a rejoin back with the files that were put aside, as the manual describes. The first epoch has no
// epoch.json.
func TestRejoinCanBeUndoneByHand(t *testing.T) {
	first := cluster.Epoch{}
	for _, own := range []cluster.Epoch{first, first.Next(3, 1, time.Now())} {
		survivor := newSurvivorFixture(t, 5)
		last := survivor.lastLogIndex()
		survivor.must(identity.SaveEpoch(filepath.Join(survivor.data, "identity"), own))
		asideDir, err := RequestRejoin(survivor.data, own, own.Next(7, 2, time.Now()))
		survivor.must(err)

		rejoiner := Rejoiner{
			Data: survivor.data,
			Lock: identityLock,
			Log:  slog.New(slog.DiscardHandler),
			Lost: func(error) error { return nil },
		}
		if done, err := rejoiner.Finish(); !done || err != nil {
			t.Fatal(done, err)
		}

		for _, part := range []string{"log", "state", "journal"} {
			survivor.must(os.RemoveAll(filepath.Join(survivor.data, part)))
			if err := os.Rename(filepath.Join(asideDir, part), filepath.Join(survivor.data, part)); !errors.Is(err,
				os.ErrNotExist) {
				survivor.must(err)
			}
		}
		survivor.must(os.Remove(filepath.Join(survivor.data, "identity", "epoch.json")))
		if err := os.Rename(filepath.Join(asideDir, "epoch.json"),
			filepath.Join(survivor.data, "identity", "epoch.json")); own != first || !errors.Is(err, os.ErrNotExist) {
			survivor.must(err)
		}

		id, err := survivor.identityDir().Load(nil)
		if err != nil || !id.Epoch.Same(own) || survivor.lastLogIndex() != last {
			t.Fatalf("epoch %v, want %v; log up to %d, want %d; %v", id.Epoch, own, survivor.lastLogIndex(), last, err)
		}
		survivor.inspectState(func(_ *state.Machine, v state.View) {
			if stored, err := v.Tokens(); err != nil || len(stored) != 6 {
				t.Fatalf("%d tokens, %v", len(stored), err)
			}
		})
	}
}
