package raft

import (
	"context"
	"errors"
	"slices"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/disk"
	"dfs/cluster/raft/wal"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/progress"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A voter with a corrupt log no longer knows its promises: which entries it acknowledged, and for which candidate it
// voted. If it voted or acknowledged entries now, it could break these promises. So it first copies the state from a
// leader that is provably current. The recovery has four steps:
//
//   1. The voter puts its log aside. The caller keeps a note of that. The voter stays silent.
//   2. It asks the leader to admit it again. The leader removes it from the configuration. A majority commits that
//      change, and the silent voter cannot be part of that majority. This proves that the leader is current: a majority
//      knows no newer term, and the leader has every entry that was committed with this voter's help.
//   3. The voter fetches a snapshot taken after that change. Its new log begins there, in the leader's term, with its
//      vote given to that leader.
//   4. The voter joins as a learner with an empty record. It becomes a voter like any other once it has caught up.

// ReplicaRolledBackError is the error of a replica that was reset to an earlier state, for example from a backup or a
// snapshot of its virtual machine. The leader knows that the replica had acknowledged more entries than its log has.
// The replica must not continue with that log. It must start again with Options.Lost.
type ReplicaRolledBackError struct{ error }

func (e *ReplicaRolledBackError) Unwrap() error { return e.error }

// beyondLogPrefix begins the library's panic message when the leader relies on entries that the log does not have.
const beyondLogPrefix = "tocommit("

// Admission is the leader's answer to a peer that has lost its log and asks to be admitted again.
type Admission struct {
	Index  uint64 // the configuration without the peer is committed and applied up to here
	Term   uint64 // of the leader
	Leader cluster.PeerID
}

// localStorageError is an error of this peer's log or machine. Another admission would not help against it.
type localStorageError struct{ error }

func (e localStorageError) Unwrap() error { return e.error }

// readmitRetryDelay is the time between two requests for admission.
const readmitRetryDelay = 500 * time.Millisecond

// readmit has this peer admitted again after its log was lost, however long that takes. It gives up only when ctx ends,
// or on an error that another try cannot mend.
func (g *Group) readmit(ctx context.Context) error {
	lastWarning := time.Duration(-time.Hour)
	for ctx.Err() == nil {
		err := g.readmitOnce(ctx)
		if err == nil || fault.KindOf(err) == fault.Corrupt || errors.As(err, &localStorageError{}) {
			return err
		}
		if now := g.options.Now(); now-lastWarning > time.Minute && ctx.Err() == nil {
			lastWarning = now
			g.options.Log.Warn("the log is lost; waiting until a leader admits this peer again", "err", err)
		}
		clock.Sleep(ctx, readmitRetryDelay)
	}
	return ctx.Err()
}

// readmitOnce makes one attempt at steps 2 and 3 above. If it succeeds, the machine has a snapshot, and the log begins
// after it.
func (g *Group) readmitOnce(ctx context.Context) error {
	admission, err := g.options.Readmit(ctx)
	if err != nil {
		return err
	}

	pullCtx, cancel := progress.WithIdleTimeout(ctx, 5*time.Minute)
	defer cancel()
	sources := append([]cluster.PeerID{admission.Leader}, g.options.Members()...)
	snapshot, err := g.pullFromAny(pullCtx, sources, admission.Index)

	// pullFromAny retries all errors of peers, so one before the timeout comes from this machine.
	if err != nil && pullCtx.Err() == nil {
		return localStorageError{err}
	}
	if err != nil {
		return err
	}

	conf, err := readConfig(snapshot.conf)
	if err != nil {
		return err
	}

	// A snapshot from before the removal would give this peer its vote back without its promises.
	if slices.Contains(conf.state.Voters, g.options.Self.Raft()) ||
		slices.Contains(conf.state.VotersOutgoing, g.options.Self.Raft()) {
		return fault.New("readmit", fault.Conflict, "the snapshot of entry %d counts this peer as a voter",
			snapshot.index)
	}

	hard := wal.HardState{Term: admission.Term, Commit: snapshot.index}
	if snapshot.term > admission.Term {
		hard.Term = snapshot.term
	} else {
		hard.Vote = admission.Leader.Raft() // any other candidate that this peer voted for in that term lost
	}
	err = g.log.Save(wal.Batch{
		Base: &wal.LogPosition{Index: snapshot.index, Term: snapshot.term},
		Conf: &wal.Conf{Index: snapshot.index, Data: snapshot.conf},
		Hard: &hard,
	})
	if err != nil {
		return localStorageError{fault.Wrap("readmit", err)}
	}

	g.options.Log.Info("admitted again", "index", snapshot.index, "term", hard.Term)
	g.options.Lost = false
	return g.options.Readmitted()
}

// VerifyLog reads the log in dir, which may be open, and checks every record. If it returns fault.Corrupt, close the
// Group and open it again.
func VerifyLog(dir string) error { return wal.Verify(disk.Dir(dir)) }

// PutLogAside empties the log in dir, except for its owner, and returns the directory to which its segments have moved.
// Open the log with Options.Lost from then on, until Readmitted is called.
func PutLogAside(dir string) (aside string, err error) { return wal.PutAside(disk.Dir(dir)) }

// LogSummary describes a log that is not open.
type LogSummary struct {
	First, Last uint64           // indexes of its entries
	Peers       []cluster.PeerID // voters and learners
}

// SummarizeLog returns the summary of the log in opts.Dir. Its errors are those of Open that concern the log alone.
func SummarizeLog(opts Options) (LogSummary, error) {
	log, err := wal.Open(disk.Dir(opts.Dir), ownerText(opts.Cluster, opts.Self),
		wal.Options{SegmentBytes: opts.SegmentBytes, Cipher: opts.Cipher, SecretKind: proposalsKind})
	if err != nil {
		return LogSummary{}, err
	}
	conf, err := readConfig(log.Conf().Data)
	return LogSummary{log.First(), log.Last(), conf.peers}, errors.Join(err, log.Close())
}

// ReplayRemains brings m up to date from the corrupt log in dir, until it meets an entry that is lost. It applies only
// entries that are known to be committed, unless uncommitted is set. It returns the index that m would have reached if
// no entry were lost.
func ReplayRemains(dir string, cipher *crypt.LocalCipher, m Machine, uncommitted bool) (last uint64, err error) {
	log, err := wal.OpenReadOnly(disk.ReadOnlyDir(dir), cipher)
	if err != nil {
		log.Close() // it holds the segments that could be read
		return 0, fault.Wrap("log replay", err)
	}
	defer log.Close()

	history := NewMergedLog([]*wal.ReadOnlyLog{log})
	last = log.Commit
	if uncommitted {
		last = history.Last()
	}

	for index := m.Applied() + 1; index <= last; index++ {
		e, ok := history.provenEntry(index)
		if !ok {
			break
		}
		if _, err := m.Apply(index, e.Proposals); err != nil {
			return last, err
		}
	}
	return last, nil
}

// SalvagedLog is the readable part of a corrupt log.
type SalvagedLog struct {
	wal.SalvageResult
	Voters []cluster.PeerID // the newest readable voters, and those that later changes would add
}

// Salvage returns what can still be read of the corrupt log in dir, which must not be open.
func Salvage(dir string) (salvaged SalvagedLog, err error) {
	var addedVoters []cluster.PeerID
	salvaged.SalvageResult, err = wal.Salvage(disk.Dir(dir), func(e wal.Entry) {
		if pb.EntryType(e.Kind) != pb.EntryConfChangeV2 {
			return
		}
		if cc, peers, err := decodeChange(e.Data); err == nil {
			for _, c := range cc.GetChanges() {
				if c.GetType() == pb.ConfChangeAddNode {
					addedVoters = append(addedVoters, peersWithRaftID(peers, c.GetNodeId())...)
				}
			}
		}
	})
	if err != nil {
		return salvaged, err
	}

	conf, err := readConfig(salvaged.Conf.Data)
	if err != nil {
		return salvaged, fault.WrapKind("log salvage", fault.Corrupt, err)
	}
	for _, n := range append(conf.state.GetVoters(), conf.state.GetVotersOutgoing()...) {
		salvaged.Voters = append(salvaged.Voters, peersWithRaftID(conf.peers, n)...)
	}
	salvaged.Voters = sortedIDs(append(salvaged.Voters, addedVoters...))
	return salvaged, nil
}

// peersWithRaftID returns the peer among ids that has the number n in the library, as a list of one or none.
func peersWithRaftID(ids []cluster.PeerID, n uint64) []cluster.PeerID {
	for _, id := range ids {
		if id.Raft() == n {
			return []cluster.PeerID{id}
		}
	}
	return nil
}

// RestartLog replaces the log in dir with one that begins after the state of index, which must be durable. It is for a
// peer that is the only voter. Such a peer has made no promises to others beyond its state. RestartLog returns the
// directory to which the old segments have moved.
func RestartLog(dir string, self cluster.PeerID, index uint64, salvaged SalvagedLog) (aside string, err error) {
	_, conf := Bootstrap(self)
	term := max(salvaged.Term, 1)
	return wal.RestartAfter(disk.Dir(dir), wal.LogPosition{Index: index, Term: term},
		wal.HardState{Term: term, Commit: index},
		wal.Conf{Index: index, Data: conf})
}
