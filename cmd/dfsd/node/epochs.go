package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv"
	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/recovery"
	"dfs/cluster/state"
	"dfs/fs/meta"
	"dfs/net/peer"
	"dfs/sched/plane"
)

// ErrAgain ends a daemon that must be restarted at once, because the next start has work to do before it opens its log.
var ErrAgain = fault.New("daemon", fault.Closed, "it must be restarted")

// epochs is this peer's part in recoveries from a lost majority. It says when a recovery would help, makes the next
// start carry one out, and knows which members belong to another epoch.
type epochs struct {
	data       *directory
	log        *slog.Logger
	events     *events
	exit       *exit
	name       string              // of this peer, until the state names it
	parts      map[byte]state.Part // of the state, besides the facts
	voterGrace time.Duration       // advice comes after this time, if it is shorter than usual; 0: the default

	// Not needed by finish.
	id      *identity.Identity
	net     *peer.Net
	roster  *roster
	store   *stateLog
	members *membership
	ownLog  *ownLog
	unsent  func(*admin.Rejoin) // adds the changes of the mount that were never logged

	mu sync.Mutex
	// Names of the peers that refused this one before it served; it serves nothing until a person has decided.
	held []peer.OtherEpochPeer

	told map[cluster.PeerID]string // last message about each member of another epoch

	away             outage
	majorityLongAway bool // most voters have been away for long
}

var _ admin.Recovering = (*epochs)(nil)

// finish carries out the request that a person gave to the last daemon. No part of this peer is open yet.
func (e *epochs) finish() error {
	open := func(id *identity.Identity) (kv.Store, error) { return e.data.openState(id) }
	p := recovery.Peer{Data: e.data.path, Lock: e.data.lock, Parts: e.parts, Log: e.log, State: open,
		Begun: e.data.recovered,
		Dropped: func(why error) {
			e.events.add("recovery dropped", why.Error()+"; if it is still needed, ask again: "+adviceRecover)
		}}
	if _, err := p.Finish(); err != nil {
		return err
	}
	r := recovery.Rejoiner{Data: e.data.path, Lock: e.data.lock, Lost: e.data.noteRejoin, Log: e.log}
	_, err := r.Finish()
	return err
}

// stateParts returns the parts of the state that follow the log, besides the facts.
func stateParts(log *slog.Logger) map[byte]state.Part {
	return map[byte]state.Part{state.TagMeta: meta.Part{}, state.TagPlane: plane.Part{Log: log}}
}

// again stores a request with ask and ends this daemon. The supervisor starts the next one, which carries out the
// request. Nothing is stored if this daemon cannot end yet.
func (e *epochs) again(ask func() error) error {
	if !e.exit.possible() {
		return fault.New("recover", fault.Busy, "this peer is only just starting")
	}
	if err := ask(); err != nil {
		return err
	}
	e.exit.quit(ErrAgain)
	return nil
}

// Recover implements admin.Recovering.
func (e *epochs) Recover(ctx context.Context, yes bool) (r admin.Recovery, err error) {
	members := e.roster.view()
	self, others := e.survey(ctx, members)
	r = admin.Recovery{Peer: self.name, Epoch: e.id.Epoch.String(), Index: self.tail.Last}
	r.Unreachable, r.Survivors = []string{}, []admin.Survivor{}
	if !self.tail.Written.IsZero() {
		r.Written = &self.tail.Written
	}
	stay, gone := []cluster.PeerID{self.id}, []cluster.PeerID{}
	for _, o := range others {
		if o.answers {
			r.Survivors = append(r.Survivors, admin.Survivor{Peer: o.name, Index: o.tail.Last})
			stay = append(stay, o.id)
		} else {
			r.Unreachable = append(r.Unreachable, o.name)
			gone = append(gone, o.id)
		}
	}
	r.Rival = e.heldBack()
	if err := e.loss(&r, gone, stay); err != nil {
		return r, err
	}
	if r.Refused, r.Next = judge(self, others); r.Refused != "" || !yes {
		return r, nil
	}
	err = e.again(func() error {
		e.log.Warn("restarting the cluster from this peer", "without", strings.Join(r.Unreachable, ", "))
		return recovery.Ask(e.data.path)
	})
	r.Begun = err == nil
	return r, err
}

// loss adds to r the data that would have no copy if only the peers in stay survived.
func (e *epochs) loss(r *admin.Recovery, gone, stay []cluster.PeerID) error {
	only, files, err := e.members.holdings.LostWithout(gone, stay, lossPaths)
	if errors.Is(err, errFetching) {
		r.Unread = true
		return nil
	}
	r.LostExtents, r.LostBytes, r.Files = only.Extents, int64(only.Blocks)*blockstore.Size, files
	return err
}

// surveyedMember is a member in the search for the best survivor.
type surveyedMember struct {
	id      cluster.PeerID
	name    string
	voter   bool
	answers bool
	tooOld  bool // it answers, but its version does not support surveys
	logSummary
}

// judge returns why the cluster must not be recovered from self, and what to do instead; "" if it may be.
func judge(self surveyedMember, others []surveyedMember) (refused, next string) {
	if self.leader != "" {
		next = "dfsctl status"
		for _, o := range others {
			if !o.answers {
				next = fmt.Sprintf("bring %s back; or, if it is lost for good: dfsctl peer remove %s", o.name, o.name)
			}
		}
		return "nothing is to be recovered: a majority of the voters is there, and " + self.leader + " leads", next
	}
	if self.stateless {
		return "no state here: the others have not sent it yet", "dfsctl cluster recover, on another peer that is left"
	}
	voters, there := 0, 0
	var names []string
	best := self
	for _, o := range append([]surveyedMember{self}, others...) {
		switch {
		case o.answers && o.leader != "":
			return fmt.Sprintf("%s answers and has a leader (%s): the cluster works, and this peer does not reach it",
				o.name, o.leader), "dfsctl status, on " + o.name
		case o.answers && o.tooOld:
			return fmt.Sprintf("%s answers, and its dfs is too old to say whether it has a leader", o.name),
				"update dfs there; or end it, then try again"
		}
		if o.voter {
			voters++
			if o.answers && !o.logless && !o.held {
				there++
				names = append(names, o.name)
			}
		}
		newer := o.tail.Term > best.tail.Term || o.tail.Term == best.tail.Term && o.tail.Last > best.tail.Last
		if newer && o.answers && !o.logless && !o.stateless {
			best = o
		}
	}
	switch {
	case voters > 0 && there > voters/2:
		return "a majority of the voters answers (" + strings.Join(names, ", ") + "), and will agree on a leader",
			"dfsctl wait ready"
	case best.id != self.id:
		return fmt.Sprintf("%s has a newer log, up to entry %d", best.name, best.tail.Last),
			"dfsctl cluster recover, on " + best.name
	}
	return "", ""
}

// apart returns the members of other epochs that were heard lately.
func (e *epochs) apart() []peer.OtherEpochPeer {
	return slices.DeleteFunc(e.net.OtherEpochPeers(), func(a peer.OtherEpochPeer) bool {
		_, ok := e.roster.member(a.Peer)
		return !ok
	})
}

// otherEpochProblems describes the problem of each member of another epoch, and the next step. A peer that is held back
// already has a message.
func (e *epochs) otherEpochProblems() map[cluster.PeerID]string {
	own, words := e.id.Epoch, map[cluster.PeerID]string{}
	if e.heldBack() != "" {
		return nil
	}
	for _, a := range e.apart() {
		name := e.nameOf(a.Peer)
		switch {
		case a.Older:
			words[a.Peer] = fmt.Sprintf("%s is refused: its dfs is too old for a recovered cluster; "+
				"update it, then `%s` there", name, adviceRejoin)
		case a.Epoch.Number < own.Number:
			words[a.Peer] = fmt.Sprintf("%s is refused: it belongs to the time before the recovery "+
				"(epoch %s, %s here); `%s` there", name, a.Epoch, own, adviceRejoin)
		default:
			words[a.Peer] = fmt.Sprintf("there are two drives: %s was recovered apart (epoch %s, %s here); "+
				"`%s` on the machine whose drive is to go", name, a.Epoch, own, adviceRejoin)
		}
	}
	return words
}

// tell logs changes among the members of other epochs.
func (e *epochs) tell() {
	words := e.otherEpochProblems()
	e.mu.Lock()
	old := e.told
	e.told = words
	e.mu.Unlock()
	for id, text := range words {
		if old[id] != text {
			e.log.Warn("a member belongs to another epoch", "peer", id.Short(), "what", text)
			e.events.add("other epoch", text, "peer", id)
		}
	}
}

// nameOf returns the name of a member for people.
func (e *epochs) nameOf(id cluster.PeerID) string {
	return e.roster.nameOf(id)
}
