// Package recovery restarts a cluster from one survivor, after the majority of its voters was lost for good.
//
// Only a person can decide that. The daemon writes the request into its data directory (StoreRequest) and ends. The
// next daemon carries it out before it opens its log (Finish). A kill or a power failure can interrupt each step. The
// next start then repeats the step or finds it done:
//
//  1. Inspect the log. Record in the request where the new log will begin, and the new epoch.
//  2. Apply every entry of the log to the state, and then a few entries that end the sessions and locks of the lost
//     peers.
//  3. Make the state durable.
//  4. Replace the log with one that begins after the state, with this peer as the only voter.
//  5. Save the new epoch with the identity, and delete the request.
//
// Nothing changes before the second step. If the first step fails, the request is dropped, and the peer starts as
// usual. A request is also dropped if its first step was not done within a minute, because the lost peers may be back
// by then.
//
// In a running daemon, EpochManager says when a recovery would help, stores the request, and holds back a peer whose
// cluster was recovered without it, until that peer rejoins. LogRepairer replaces the log of one peer if it is corrupt,
// or was restored from a backup.
// SplitBrainGuard notices peers that have committed different entries, because the voters were restored from backups.
package recovery

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/blockstore/kv"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/cluster/raft"
	"dfs/cluster/raft/wal"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// requestFile holds the request.
const requestFile = "recover.json"

// recoveryRequest is a person's request, with its progress.
type recoveryRequest struct {
	Schema int           `json:"schema"`
	Asked  time.Time     `json:"asked"`
	Boot   string        `json:"boot,omitempty"` // the machine's boot in which it was asked; "" if unknown
	Epoch  cluster.Epoch `json:"epoch"`          // the new epoch; zero until the log has been inspected
	From   uint64        `json:"from"`           // the first index of the new epoch
	Term   uint64        `json:"term"`           // the first term of the new epoch

	GivenUp []cluster.PeerID `json:"given_up,omitempty"`
}

// StoreRequest makes the next start of the peer in data restart its cluster. The members in givenUp will not rejoin by
// themselves.
func StoreRequest(data string, givenUp ...cluster.PeerID) error {
	return writeRequest(data, recoveryRequest{Schema: 1, Asked: time.Now().UTC(), Boot: bootID(), GivenUp: givenUp})
}

// requestAgeMax is the age up to which a request is carried out. The daemon that stored it ends within seconds.
const requestAgeMax = time.Minute

// bootID identifies the run of the machine's kernel. It is "" where the system has no such id.
func bootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(id))
}

// checkCurrent returns an error if the request is not meant for a start at the time now. The lost peers may be back by
// then, and no peer can be asked before the recovery.
func (w recoveryRequest) checkCurrent(now time.Time, boot string) error {
	if now.Sub(w.Asked).Abs() > requestAgeMax || (w.Boot != "" && w.Boot != boot) {
		return fault.New("recover", fault.Refused, "the request of %s is too old: the lost peers may be back",
			w.Asked.Format(time.RFC3339))
	}
	return nil
}

func writeRequest(data string, req recoveryRequest) error {
	return writeJSONFile(data, requestFile, req)
}

func readRequest(data string) (req recoveryRequest, found bool, err error) {
	text, err := os.ReadFile(filepath.Join(data, requestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return req, false, nil
	}
	if err != nil {
		return req, false, oserr.Wrap("recover", err)
	}
	if err := json.Unmarshal(text, &req); err != nil {
		return req, false, fault.WrapKind("recover: "+requestFile, fault.Corrupt, err)
	}
	return req, true, nil
}

// OfflineSurvivorPeer is the stopped peer from which the cluster restarts.
type OfflineSurvivorPeer struct {
	Data  string      // its data directory, with identity/ and log/
	Lock  keylock.Key // of the identity; zero if it is not locked
	State func(*identity.Identity) (kv.Store, error)
	Parts map[byte]state.SubStateMachine
	// called after the last step, and again if the process ends before the request is deleted; nil: none
	Begun   func() error
	Dropped func(why error) // called when a request is dropped; nil: none
	Log     *slog.Logger

	interrupt func(after string) error // for tests: ends the process after a step
}

// stepDone reports the name of a finished step.
func (p *OfflineSurvivorPeer) stepDone(name string) error {
	if p.interrupt == nil {
		return nil
	}
	return p.interrupt(name)
}

// Finish carries out the request. The result done means that a new epoch has begun. It is false if there was no
// request, or if the request was dropped; the log then gives the reason. After an error, the next start must continue
// the recovery.
func (p *OfflineSurvivorPeer) Finish() (done bool, err error) {
	req, found, err := readRequest(p.Data)
	if err != nil || !found {
		return false, err
	}

	// Only a recovery that has not begun can be too old. One that has begun must be finished.
	if req.From == 0 {
		if err := req.checkCurrent(time.Now(), bootID()); err != nil {
			return false, p.dropRequest(req, err)
		}
	}

	id, err := identity.Dir{Path: p.dir("identity"), Lock: p.Lock}.Load(nil)
	if err != nil {
		return false, err
	}
	survivor, err := raft.OpenSurvivor(p.dir("log"), id.Cluster.String(), id.ID(), crypt.NewLocalCipher(id.LocalKey()))
	if err != nil {
		return false, p.dropRequest(req, err)
	}
	defer func() {
		if cerr := survivor.Close(); err == nil {
			err = cerr
		}
	}()

	if req.From == 0 {
		if err := p.inspect(survivor, id, &req); err != nil {
			return false, p.dropRequest(req, err)
		}
	}
	if err := p.stepDone("inspect"); err != nil {
		return false, err
	}

	applied, err := p.advanceState(survivor, id, req)
	if err == nil {
		err = p.stepDone("advance")
	}
	if err == nil {
		err = survivor.RestartAfter(wal.LogPosition{Index: applied, Term: req.Term})
	}
	if err == nil {
		err = p.stepDone("begin")
	}

	if err == nil {
		err = identity.SaveEpoch(p.dir("identity"), req.Epoch)
	}
	if err == nil {
		err = p.stepDone("epoch")
	}
	if err == nil && len(req.GivenUp) > 0 { // older versions did not say whom they gave up
		err = writeJSONFile(p.Data, recoveredFile, recoveryRecord{Schema: 1, Epoch: req.Epoch, GivenUp: req.GivenUp})
	}
	if err == nil && p.Begun != nil {
		err = p.Begun()
	}
	if err != nil {
		return false, err
	}

	p.Log.Warn("the cluster restarts from this peer in a new epoch", "epoch", req.Epoch, "entries", req.Epoch.Index,
		"now at", applied)
	return true, removeRequest(p.Data)
}

func (p *OfflineSurvivorPeer) dir(name string) string { return filepath.Join(p.Data, name) }

// dropRequest drops a request of which nothing has been carried out.
func (p *OfflineSurvivorPeer) dropRequest(req recoveryRequest, why error) error {
	if req.From != 0 {
		return why
	}
	p.Log.Error("the cluster is not recovered from this peer; nothing was changed. If that is still needed, ask again",
		"err", why)
	if p.Dropped != nil {
		p.Dropped(why)
	}
	return removeRequest(p.Data)
}

func removeRequest(data string) error {
	return oserr.Wrap("recover", disk.RemoveSynced(filepath.Join(data, requestFile)))
}

// inspect determines where the new log will begin, and whether a recovery is possible at all.
func (p *OfflineSurvivorPeer) inspect(
	survivor *raft.SurvivorLog, id *identity.Identity, req *recoveryRequest,
) error {
	m, close, err := p.openState(id)
	if err != nil {
		return err
	}
	defer close()

	if err := survivor.Check(m); err != nil {
		return err
	}
	if found, err := HasDrive(m, survivor); err != nil {
		return err
	} else if !found {
		return fault.New("recover", fault.Refused, "no state here: neither the log nor the state has a cluster")
	}

	last, term := survivor.End()
	req.Epoch = id.Epoch.Next(max(last.Index, m.Applied()), last.Term, time.Now())
	req.From = max(last.Index, m.Applied()) + raft.RecoveryIndexGap
	req.Term = term + 1
	return writeRequest(p.Data, *req)
}

func (p *OfflineSurvivorPeer) openState(id *identity.Identity) (m *state.Machine, close func() error, err error) {
	store, err := p.State(id)
	if err != nil {
		return nil, nil, err
	}
	if m, err = state.New(store, state.Options{Parts: p.Parts, Log: p.Log}); err != nil {
		store.Close()
		return nil, nil, err
	}
	return m, store.Close, nil
}

// advanceState applies entries up to the beginning of the new log. It returns that index once the state is on disk.
func (p *OfflineSurvivorPeer) advanceState(
	survivor *raft.SurvivorLog, id *identity.Identity, req recoveryRequest,
) (applied uint64, err error) {
	m, close, err := p.openState(id)
	if err != nil {
		return 0, err
	}

	// An interrupted start may have replayed the log already.
	if m.Applied() < req.From {
		err = survivor.Replay(m)
	}
	if err == nil {
		err = p.stepDone("replay")
	}
	if err == nil {
		err = startEpoch(m, id.ID(), req.From, func() error { return p.stepDone("fact") })
	}

	if cerr := close(); err == nil {
		err = cerr
	}
	if err != nil {
		return 0, err
	}

	// Close flushes the state. Opening it again shows which part has reached the disk.
	if m, close, err = p.openState(id); err != nil {
		return 0, err
	}
	applied = m.Applied()
	durable := m.Durable()
	if err := close(); err != nil {
		return 0, err
	}

	if applied < req.From || durable < applied {
		return 0, fault.New("recover", fault.Corrupt,
			"the state was written up to entry %d, and the disk has it up to %d", applied, durable)
	}
	return applied, nil
}

// startEpoch applies the first entries of the new epoch, from firstIndex on, unless that has been done. They declare
// the other members dead and end the sessions of all daemons. The entries go only into the state, and the log begins
// after them.
func startEpoch(m *state.Machine, self cluster.PeerID, firstIndex uint64, afterFact func() error) error {
	if err := promoteToAdmin(m, self, firstIndex); err != nil {
		return err
	}

	members, sessions, err := membersAndSessions(m)
	if err != nil {
		return err
	}

	ownSession := state.OpenSession{Peer: self, Incarnation: uint64(time.Now().UnixNano())}
	var facts []state.ClusterFactOp
	for _, s := range sessions {
		if s.Peer == self {
			ownSession.Incarnation = max(ownSession.Incarnation, s.Incarnation+1)
		} else {
			facts = append(facts, state.EndSession{Session: s.ID})
		}
	}

	for _, member := range members {
		if member.ID != self && member.State != cluster.Lost && member.State != cluster.Dead {
			facts = append(facts, state.SetMember{ID: member.ID, Mask: state.SetState, State: cluster.Dead})
		}
	}

	if len(facts) == 0 && m.Applied() >= firstIndex {
		return nil
	}
	return applyFacts(m, firstIndex, append([]state.ClusterFactOp{ownSession}, facts...), afterFact)
}

// membersAndSessions returns the members and sessions in the state.
func membersAndSessions(m *state.Machine) ([]cluster.Member, []state.Session, error) {
	r, _ := m.At(0)
	defer r.Close()
	members, err := state.NewView(r).Members()
	if err != nil {
		return nil, nil, err
	}
	sessions, err := state.NewView(r).Sessions()
	return members, sessions, err
}

// promoteToAdmin makes this peer an admin if it is not one, because it will be the only voter, and voters must be
// admins. The state accepts a change of roles only from an admin. So promoteToAdmin applies the change in a session of
// one of the lost admins. startEpoch ends that session afterwards. The other survivors decide themselves whether they
// follow the new epoch.
func promoteToAdmin(m *state.Machine, self cluster.PeerID, firstIndex uint64) error {
	members, sessions, err := membersAndSessions(m)
	if err != nil {
		return err
	}
	admin := slices.IndexFunc(members, func(o cluster.Member) bool { return o.Role == cluster.Admin })
	i := slices.IndexFunc(members, func(o cluster.Member) bool { return o.ID == self })
	if i < 0 || admin < 0 || members[i].Role == cluster.Admin {
		return nil
	}

	session := state.OpenSession{Peer: members[admin].ID, Incarnation: uint64(time.Now().UnixNano())}
	for _, s := range sessions {
		if s.Peer == session.Peer {
			session.Incarnation = max(session.Incarnation, s.Incarnation+1)
		}
	}
	return applyFacts(m, firstIndex, []state.ClusterFactOp{session, state.SetRole{ID: self, Role: cluster.Admin}},
		func() error {
			return nil
		})
}

// applyFacts applies facts from firstIndex on, in a session that the first of them opens.
func applyFacts(m *state.Machine, firstIndex uint64, facts []state.ClusterFactOp, afterFact func() error) error {
	session := rand.Uint64() | 1
	now := time.Now().UnixNano()
	for i, f := range facts {
		seq := uint64(i) + 1
		proposal := raft.Proposal{Session: session, Seq: seq, Low: seq, Time: now, Body: state.Encode(f)}
		results, err := m.Apply(max(firstIndex, m.Applied()+1), []raft.Proposal{proposal})
		if err != nil {
			return err
		}
		if _, err := state.DecodeResult(results[0]); err != nil {
			return fault.Wrap("recover", err)
		}
		if err := afterFact(); err != nil {
			return err
		}
	}
	return nil
}
