package control

import (
	"context"
	"net/http"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
)

// Entry is a key and its value.
type Entry struct {
	Key string `json:"key"`
	Text
	Created  uint64 `json:"created"`
	Modified uint64 `json:"modified"`
	Version  uint64 `json:"version"`
	Lease    uint64 `json:"lease,omitempty"`
	Deleted  bool   `json:"deleted,omitempty"` // of a watch
}

func entryOf(e kv.Entry) Entry {
	return Entry{
		Key:      e.Key,
		Text:     TextOf(stripTextMark(e.Value)),
		Created:  e.Created,
		Modified: e.Modified,
		Version:  e.Version,
		Lease:    e.Lease,
	}
}

// KVAsk reads keys. Peer names the peer whose own memory is read; nil means the memory of the cluster.
type KVAsk struct {
	Peer    *string       `json:"peer,omitempty"`
	Key     string        `json:"key,omitempty"` // of get
	Prefix  string        `json:"prefix,omitempty"`
	After   string        `json:"after,omitempty"`
	From    uint64        `json:"from,omitempty"` // of watch: the first revision; 0: from now on
	Limit   uint64        `json:"limit,omitempty"`
	Stale   bool          `json:"stale,omitempty"`
	Timeout time.Duration `json:"timeout_ns,omitempty"`
}

// Entries answers get, list and watch.
type Entries struct {
	Schema   int     `json:"schema"`
	Revision uint64  `json:"revision"`
	Entries  []Entry `json:"entries"`
	More     bool    `json:"more,omitempty"`
	Next     uint64  `json:"next,omitempty"` // of watch: the From of the next question
	AgeNS    int64   `json:"age_ns"`         // with Stale: how old the answer is at most
}

// kvHandler serves the shared memory: keys and values.
type kvHandler struct {
	log      stateClient
	topics   *topicWatcher
	sessions *sessionRenewer
}

func (k *kvHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "kv/get", k.get)
	handle(mux, "kv/list", k.list)
	handle(mux, "kv/watch", k.watch)
	handle(mux, "kv/txn", k.txn)
}

// query asks the cluster, or the peer that req names.
func (k *kvHandler) query(ctx context.Context, req KVAsk, ask plane.Ask) (Entries, plane.Reply, error) {
	ctx, cancel := withTimeoutOrDefault(ctx, req.Timeout)
	defer cancel()

	var r plane.Reply
	var age time.Duration
	var err error
	if req.Peer != nil {
		r, err = k.log.AskAt(ctx, *req.Peer, ask)
	} else {
		r, age, err = k.log.Ask(ctx, ask, !req.Stale)
	}

	doc := Entries{Schema: Schema, Revision: r.Revision, More: r.More, Entries: []Entry{}}
	if req.Stale {
		doc.AgeNS = int64(age)
	}
	for _, e := range r.Entries {
		doc.Entries = append(doc.Entries, entryOf(e))
	}
	return doc, r, err
}

func (k *kvHandler) get(ctx context.Context, req KVAsk) (Entries, error) {
	doc, _, err := k.query(ctx, req, plane.Ask{What: plane.AskEntry, Name: req.Key})
	return doc, err
}

func (k *kvHandler) list(ctx context.Context, req KVAsk) (Entries, error) {
	doc, _, err := k.query(ctx, req, plane.Ask{
		What:  plane.AskList,
		Name:  req.Prefix,
		After: req.After,
		Limit: req.Limit,
	})
	return doc, err
}

// watch waits for the next changes of keys with a prefix. Next in its answer is where to continue.
func (k *kvHandler) watch(ctx context.Context, req KVAsk) (doc Entries, err error) {
	if req.Peer != nil {
		return doc, fault.New("kv watch", fault.Unsupported,
			"the memory of a single peer cannot be watched: kv get, or kv list")
	}

	next := req.From
	if next == 0 {
		current, _, err := k.query(ctx, KVAsk{}, plane.Ask{What: plane.AskList, Limit: 1})
		if err != nil {
			return doc, err
		}
		next = current.Revision + 1
	}

	waitCtx, cancel := withClientTimeout(ctx, req.Timeout)
	defer cancel()
	err = k.topics.waitUntil(waitCtx, plane.TopicKeys, func(ctx context.Context) (bool, error) {
		for {
			var r plane.Reply
			doc, r, err = k.query(ctx, KVAsk{Stale: true}, plane.Ask{What: plane.AskSince, From: next})
			if err != nil || len(r.Events) == 0 {
				return false, err
			}
			for _, e := range r.Events {
				if strings.HasPrefix(e.Key, req.Prefix) {
					entry := entryOf(e.Entry)
					entry.Deleted = e.Deleted
					doc.Entries = append(doc.Entries, entry)
				}
			}

			// Changes of other keys also advance the position, so that they are not read again.
			next = r.Events[len(r.Events)-1].Modified + 1
			if len(doc.Entries) > 0 {
				return true, nil
			}
		}
	})

	if fault.KindOf(err) == fault.Timeout { // no change: the client asks again from Next
		doc = Entries{Schema: Schema, Entries: []Entry{}}
		err = nil
	}
	doc.AgeNS = 0
	doc.Next = next
	return doc, err
}
