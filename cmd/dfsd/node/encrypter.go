package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/events"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/rewrite"
)

const (
	encryptLook   = time.Second     // time between two looks whether a run has begun
	encryptReport = 2 * time.Second // time between two records of the progress in the log
	encryptSeldom = time.Minute     // longest pause between two walks that could not encrypt everything

	remainsReported = 10 * time.Second // within which all peers have reported whether they have plain data left
	remainsGone     = 24 * time.Hour   // within which a peer that runs has removed it
)

// encrypter encrypts data that was stored before the cluster had a data key. It works on the leader. The run is
// recorded in the log, so that a new leader continues it and all peers can show its progress.
type encrypter struct {
	id       *identity.Identity
	log      *slog.Logger
	store    *drive.Store
	levels   *roster.Levels
	rewriter *rewrite.Rewriter
	roster   *roster.Roster
	rate     int64 // see Config.RepairRate
	started  *atomic.Bool
	leading  *atomic.Bool
	events   *events.List
}

var _ admin.Encrypter = (*encrypter)(nil)

func (e *encrypter) known() (known state.Encryption, keys int, err error) {
	err = e.store.Facts(func(v state.View) error {
		all, err := v.DataKeys()
		if keys = len(all); err == nil {
			known, err = v.Encryption()
		}
		return err
	})
	return known, keys, err
}

// Encrypt implements admin.Encrypter.
func (e *encrypter) Encrypt(ctx context.Context, rotate bool) (admin.Encryption, error) {
	const op = "cluster encrypt"
	if e.levels.Now.Level() < level.Encryption {
		why := cmp.Or(strings.TrimSpace(e.levels.HeldBack()), "that changes in a moment")
		return admin.Encryption{}, fault.Advise(fault.New(op, fault.Unsupported,
			"not every peer of the cluster can do that yet: %s", why),
			"install the newest dfs on every machine, then try again")
	}
	known, keys, err := e.known()
	if err == nil {
		_, err = e.store.ProposeKeys(ctx, func(v state.View) (state.Fact, error) {
			if all, err := v.DataKeys(); err != nil || len(all) > 0 && !rotate {
				return nil, err
			}
			return member.NewDataKey(e.id, v)
		})
	}
	if err == nil && !known.Runs() && !(rotate && keys > 0) {
		err = e.begin(ctx)
	}
	if err != nil {
		return admin.Encryption{}, fault.Wrap(op, err)
	}
	return e.status(), nil
}

func (e *encrypter) begin(ctx context.Context) error {
	return e.note(ctx, state.Encryption{Began: time.Now().UnixNano(), Left: -1})
}

func (e *encrypter) note(ctx context.Context, run state.Encryption) error {
	ctx, cancel := context.WithTimeout(ctx, member.AbsenceWithin)
	defer cancel()
	_, err := e.store.Propose(ctx, state.SetEncryption{Encryption: run})
	return err
}

// foundPlain begins a run if a peer stored plain data after the last one: it did not know of the key yet.
func (e *encrypter) foundPlain(ctx context.Context) {
	known, keys, err := e.known()
	if err == nil && keys > 0 && !known.Runs() && e.levels.Now.Level() >= level.Encryption {
		err = e.begin(ctx)
	}
	if err != nil && ctx.Err() == nil {
		e.log.Warn("some data is not encrypted yet", "err", err)
	}
}

func (e *encrypter) run(ctx context.Context) error {
	for clock.Sleep(ctx, encryptLook) {
		if !e.leading.Load() || !e.started.Load() {
			continue
		}
		known, _, err := e.known()
		if err != nil || !known.Runs() {
			continue
		}
		for again := encryptLook; e.leading.Load() && ctx.Err() == nil; again = min(2*again, encryptSeldom) {
			left, err := e.walk(ctx, &known)
			if err == nil && left == 0 {
				break
			}
			if err != nil && ctx.Err() == nil && fault.KindOf(err) != fault.Canceled {
				e.log.Warn("not all data could be encrypted yet", "pieces", left, "err", err)
			}
			clock.Sleep(ctx, again)
		}
	}
	return nil
}

// walk encrypts what it finds in one walk. It ends the run when there was nothing, and otherwise returns how much is
// left for the next walk.
func (e *encrypter) walk(ctx context.Context, run *state.Encryption) (left int, err error) {
	if run.Left, err = e.rewriter.Plain(ctx); err != nil {
		return 0, err
	}
	if run.Left == 0 {
		run.Ended, run.Note = time.Now().UnixNano(), ""
		if err := e.note(ctx, *run); err != nil {
			run.Ended = 0
			return 1, err
		}
		if run.Done > 0 {
			took := time.Duration(run.Ended - run.Began).Round(time.Second)
			e.events.Add("encryption done", fmt.Sprintf("%s were encrypted in %v", admin.Bytes(run.Done), took))
		}
		return 0, nil
	}
	if err := e.note(ctx, *run); err != nil {
		return 1, err
	}
	noted := time.Now()
	done, err := e.rewriter.Encrypt(ctx, rewrite.Encrypting{
		May: func() error {
			if !e.leading.Load() {
				return fault.New("encrypt", fault.Canceled, "another peer leads")
			}
			return nil
		},
		Done: func(bytes int64) {
			run.Done, run.Left = run.Done+bytes, max(0, run.Left-bytes)
			if time.Since(noted) >= encryptReport {
				noted = time.Now()
				if err := e.note(ctx, *run); err != nil && ctx.Err() == nil {
					e.log.Debug("the progress of the encryption is not noted", "err", err)
				}
			}
		},
	})
	err = errors.Join(err, done.Err)
	if run.Note = ""; err != nil {
		run.Note = err.Error()
	}
	if nerr := e.note(ctx, *run); err == nil {
		err = nerr
	}
	return max(done.Left, 1), err
}

// status returns the progress according to the log.
func (e *encrypter) status() admin.Encryption {
	s := admin.Encryption{Remains: []string{}}
	known, keys, err := e.known()
	if err != nil {
		return s
	}
	s.DataKey, s.Running, s.DoneBytes, s.LeftBytes = uint32(keys), known.Runs(), known.Done, max(0, known.Left)
	s.Began, s.Ended, s.Note = moment(known.Began), moment(known.Ended), known.Note
	if took := time.Since(time.Unix(0, known.Began)); known.Runs() && known.Done > 0 && took > 0 {
		seconds := took.Seconds() / float64(known.Done) * float64(known.Left)
		s.SecondsLeft = &seconds
	} else if known.Runs() && known.Left > 0 && e.rate > 0 {
		seconds := float64(known.Left) / float64(e.rate)
		s.SecondsLeft = &seconds
	}
	if known.Began == 0 {
		return s
	}
	var absences map[cluster.PeerID]state.Absence
	_ = e.store.Facts(func(v state.View) (err error) { // without them, more peers count
		absences, err = v.Absences()
		return err
	})
	peers := slices.SortedFunc(slices.Values(e.roster.View().Peers),
		func(p, q cluster.Peer) int { return strings.Compare(p.Name, q.Name) })
	for _, p := range peers {
		away := absences[p.ID].Since
		if !mayHavePlain(known, p.Secrecy, away, time.Now().UnixNano()) {
			continue
		}
		s.Remains = append(s.Remains, p.Name)
		if away != 0 {
			s.Away = append(s.Away, p.Name)
		} else if p.Secrecy.Has(cluster.PlainState) {
			s.Restart = append(s.Restart, p.Name)
		}
	}
	return s
}

// mayHavePlain reports whether a peer's disk may still have plain data. s is its last report, and away the time since
// which it is absent, or 0.
func mayHavePlain(run state.Encryption, s cluster.Secrecy, away, now int64) bool {
	switch {
	case s.Has(cluster.PlainLeft):
		return true
	case s.Has(cluster.SecrecyReported): // the report may be older than the run
		return run.Done > 0 && run.Ended > 0 && now-run.Ended < int64(remainsReported)
	}
	return run.Runs() || cmp.Or(away, now)-run.Ended < int64(remainsGone)
}
