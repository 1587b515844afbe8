package admin

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/localrpc"
)

// Limits of the control socket.
const (
	askMax    = 64 << 10 // bytes in a question
	answerMax = 64 << 20 // bytes in an answer, for example `where` of a huge file
	waitPoll  = 100 * time.Millisecond
)

// Conditions for Wait.
const (
	WaitReady   = "ready"
	WaitHealthy = "healthy"
	WaitDurable = "durable"
)

// question is the body of every POST on the control socket. Each verb uses some of the fields.
type question struct {
	Path    Path          `json:"path,omitempty"`
	Paths   []Path        `json:"paths,omitempty"` // for writers
	Text    string        `json:"text,omitempty"`  // a layout, a token id, or a condition to wait for
	From    int64         `json:"from,omitempty"`  // for where: an offset
	Token   *TokenAsk     `json:"token,omitempty"`
	Trash   *TrashAsk     `json:"trash,omitempty"`
	Quick   bool          `json:"quick,omitempty"` // for fsck and disks
	Top     int           `json:"top,omitempty"`   // for du
	Watch   *WatchAsk     `json:"watch,omitempty"`
	Pin     *PinAsk       `json:"pin,omitempty"`
	After   uint64        `json:"after,omitempty"` // for events
	People  []Person      `json:"people,omitempty"`
	Addrs   []string      `json:"addrs,omitempty"` // for find
	Remove  *RemoveAsk    `json:"remove,omitempty"`
	Care    *Maintenance  `json:"care,omitempty"`
	Backup  *backupAsk    `json:"backup,omitempty"`
	Drain   *Drain        `json:"drain,omitempty"`
	Quota   QuotaLimits   `json:"quota,omitzero"`
	Role    *PeerRole     `json:"role,omitempty"`
	Yes     bool          `json:"yes,omitempty"` // for accept, evict, recover, rejoin and encrypt
	Act     *Act          `json:"act,omitempty"`
	Timeout time.Duration `json:"timeout_ns,omitempty"` // for wait; 0: for ever

	Disk     DiskAsk     `json:"disk,omitzero"`
	Share    ShareAsk    `json:"share,omitzero"`
	Snapshot snapshotAsk `json:"snapshot,omitzero"`

	Version   VersionAsk   `json:"version,omitzero"`
	DropState DropStateAsk `json:"drop_state,omitzero"`
}

// control serves the control socket for node. The function status extends the node's status, and stop ends the
// daemon.
type control struct {
	node   Node
	status func(context.Context) (Status, error)
	stop   func()
}

// verbs returns the handlers of the paths below /v1/.
func (c *control) verbs() map[string]func(context.Context, question) (any, error) {
	n := c.node
	verbs := map[string]func(context.Context, question) (any, error){
		"status": func(ctx context.Context, _ question) (any, error) { return c.status(ctx) },
		"where": func(ctx context.Context, q question) (any, error) {
			return withSchema(n.WhereFrom(ctx, string(q.Path), q.From))
		},
		"stat": func(ctx context.Context, q question) (any, error) { return withSchema(n.Stat(ctx, string(q.Path))) },
		"layout": func(ctx context.Context,
			q question) (any, error) {
			return withSchema(n.Layout(ctx, string(q.Path)))
		},
		"setlayout": func(ctx context.Context, q question) (any, error) {
			return withSchema(n.SetLayout(ctx, string(q.Path), q.Text))
		},
		"du": c.sizes, "sent-alerts": c.sentAlerts,
		"watch": c.watch, "activity": c.activity, "logins": c.logins, "writers": c.writers, "unsent": c.unsent,
		"convert": func(ctx context.Context, q question) (any, error) {
			return withSchema(optional(n, func(s Striper) (Conversion, error) {
				return s.ConvertLayout(ctx,
					string(q.Path))
			}))
		},
		"apply-layouts": func(ctx context.Context, q question) (any, error) {
			return withSchema(optional(n, func(s Striper) (Conversion, error) {
				return s.ApplyLayouts(ctx, string(q.Path))
			}))
		},
		"conversion": func(ctx context.Context, q question) (any, error) {
			return withSchema(optional(n, func(s Striper) (Conversion, error) {
				return s.Conversion(ctx,
					string(q.Path))
			}))
		},
		"planlayout": func(ctx context.Context, q question) (any, error) {
			return withSchema(optional(n, func(s Striper) (LayoutPlan, error) {
				return s.PlanLayout(ctx,
					string(q.Path), q.Text)
			}))
		},
		"maintenance": func(ctx context.Context, q question) (any, error) {
			if q.Care == nil {
				return nil, fault.New("peer maintenance", fault.Invalid, "which peer?")
			}
			return withSchema(optional(n, func(c Maintainer) (Maintenance, error) {
				return c.MaintainPeer(ctx, *q.Care)
			}))
		},
		"drain": func(ctx context.Context, q question) (any, error) {
			if q.Drain == nil {
				return nil, fault.New("peer drain", fault.Invalid, "which peer?")
			}
			return withSchema(optional(n, func(c Maintainer) (Drain, error) { return c.DrainPeer(ctx, *q.Drain) }))
		},
		"people": c.people, "people-remember": c.rememberPeople, "people-forget": c.forgetPerson,
		"backup": c.backup, "treesettings": c.treeSettings,
		"find": c.findMembers, "drop-state": c.dropFarState, "accept": c.acceptShortened,
		"rebalance": func(ctx context.Context, q question) (any, error) {
			return withSchema(optional(n, func(b Balancer) (Rebalance, error) { return b.Rebalance(ctx, q.Text) }))
		},
		"token": func(ctx context.Context, q question) (any, error) {
			if q.Token == nil || q.Token.TTL < 0 || q.Token.Uses < 0 {
				return nil, fault.New("token create", fault.Invalid, "ttl and uses are not negative")
			}
			return withSchema(n.CreateToken(ctx, *q.Token))
		},
		"quotas": c.quotas, "setquota": c.setQuota, "pin": c.pin, "shared-list": c.sharedFolders, "share": c.share,
		"trash-list":    trashVerb(n, Trasher.ListTrash),
		"trash-restore": trashVerb(n, Trasher.RestoreTrash),
		"trash-empty":   trashVerb(n, Trasher.EmptyTrash),

		"versions":        versionVerb(n, Versioner.Versions),
		"version-read":    versionVerb(n, Versioner.ReadVersion),
		"version-restore": versionVerb(n, Versioner.RestoreVersions),

		"disks": c.disks, "disk-add": diskVerb(n, DiskKeeper.AddDisk),
		"disk-remove": diskVerb(n, DiskKeeper.RemoveDisk), "capacity": c.raiseCapacity,

		"tokens":  func(ctx context.Context, _ question) (any, error) { return n.Tokens(ctx) },
		"revoke":  func(ctx context.Context, q question) (any, error) { return nil, n.RevokeToken(ctx, q.Text) },
		"durable": func(ctx context.Context, q question) (any, error) { return n.Durable(ctx, string(q.Path)) },
		"wait":    func(ctx context.Context, q question) (any, error) { return nil, c.wait(ctx, q) },
		"scrub":   func(ctx context.Context, q question) (any, error) { return withSchema(n.Scrub(ctx, q.Text)) },
		"fsck": func(ctx context.Context, q question) (any, error) {
			return withSchema(n.Fsck(ctx, string(q.Path), q.Quick))
		},
		"locks": func(ctx context.Context,
			q question) (any, error) {
			return withSchema(n.Locks(ctx, string(q.Path)))
		},
		"sessions": func(ctx context.Context, _ question) (any, error) { return withSchema(n.Sessions(ctx)) },
		"evict":    func(ctx context.Context, q question) (any, error) { return n.EvictSession(ctx, q.Text, q.Yes) },
		"users": func(ctx context.Context,
			q question) (any, error) {
			return withSchema(n.Users(ctx, string(q.Path)))
		},
		"events":  func(ctx context.Context, q question) (any, error) { return withSchema(n.Events(ctx, q.After)) },
		"nearby":  func(ctx context.Context, _ question) (any, error) { return nearby(ctx, n) },
		"unmount": func(ctx context.Context, _ question) (any, error) { return nil, n.Unmount(ctx) },
		"leave":   func(ctx context.Context, _ question) (any, error) { return nil, n.Leave(ctx) },
		"peer":    func(ctx context.Context, q question) (any, error) { return withSchema(n.PeerInfo(ctx, q.Text)) },
		"recover": func(ctx context.Context, q question) (any, error) { return withSchema(n.Recover(ctx, q.Yes)) },
		"rejoin": func(ctx context.Context,
			q question) (any, error) {
			return withSchema(n.Rejoin(ctx, q.Text, q.Yes))
		},
		"remove": func(ctx context.Context, q question) (any, error) {
			if q.Remove == nil || q.Remove.Peer == "" {
				return nil, fault.New("peer remove", fault.Invalid, "which peer?")
			}
			return withSchema(n.RemovePeer(ctx, *q.Remove))
		},
		"role": func(ctx context.Context, q question) (any, error) {
			if q.Role == nil || q.Role.Peer == "" {
				return nil, fault.New("peer role", fault.Invalid, "which peer?")
			}
			return withSchema(optional(n, func(r RoleSetter) (PeerRole, error) { return r.SetRole(ctx, *q.Role) }))
		},
		"audit": func(ctx context.Context, _ question) (any, error) {
			return withSchema(optional(n, func(a Auditor) (Audit, error) { return a.Audit(ctx) }))
		},
		"record": func(_ context.Context, q question) (any, error) { return nil, recordFor(n, q.Act) },
		"entered": func(_ context.Context, q question) (any, error) {
			if !q.Yes {
				return nil, fault.New("dashboard", fault.Permission, "wrong link or password")
			}
			return nil, nil
		},
		"encrypt": func(ctx context.Context, q question) (any, error) {
			return withSchema(optional(n, func(e Encrypter) (Encryption, error) { return e.Encrypt(ctx, q.Yes) }))
		},
		"stop": func(context.Context, question) (any, error) { c.stop(); return nil, nil },
	}
	maps.Copy(verbs, snapshotVerbs(n))
	return verbs
}

// optional calls fn if n has the methods of I, which not every Node has.
func optional[I, T any](n Node, fn func(I) (T, error)) (doc T, err error) {
	part, ok := n.(I)
	if !ok {
		return doc, fault.New("control", fault.Unsupported, "this dfsd cannot do that")
	}
	return fn(part)
}

// withSchema sets the schema of a document that has one, and the names of its paths that are not UTF-8.
func withSchema[T any](doc T, err error) (any, error) {
	if v := reflect.ValueOf(&doc).Elem(); v.Kind() == reflect.Struct && v.FieldByName("Schema").IsValid() {
		v.FieldByName("Schema").SetInt(Schema)
	}
	switch d := any(&doc).(type) {
	case *Where:
		d.Name = nonUTF8(d.Path)
	case *FileStat:
		d.Name = nonUTF8(d.Path)
	case *Fsck:
		for i := range d.Damaged {
			d.Damaged[i].Name = nonUTF8(d.Damaged[i].Path)
		}
	case *Locks:
		for i := range d.Files {
			d.Files[i].Name = nonUTF8(d.Files[i].Path)
		}
	case *Users:
		d.Name = nonUTF8(d.Path)
	}
	return doc, err
}

// carry answers a question. An administrative act needs the right role, and is remembered.
func (c *control) carry(
	r *http.Request, verb string, q question, answer func(context.Context, question) (any, error),
) (doc any, err error) {
	a, acts := actOf(verb, q)
	if !acts {
		return answer(r.Context(), q)
	}
	if a.last {
		c.record(r, a, nil) // afterwards nothing can be recorded here
	}
	if err = c.permits(r.Context(), a, q); err == nil {
		doc, err = answer(r.Context(), q)
	}
	if t, ok := doc.(Token); ok {
		a.on = t.ID
	}
	if (!a.last || err != nil) && !(a.routine && CallerOf(r.Context()).Ordinary()) {
		c.record(r, a, err)
	}
	return doc, err
}

func (c *control) handler() http.Handler {
	mux := http.NewServeMux()
	for name, answer := range c.verbs() {
		mux.HandleFunc("POST /v1/"+name, func(w http.ResponseWriter, r *http.Request) {
			q, err := readQuestion(w, r)
			if err != nil {
				localrpc.Refuse(w, err)
				return
			}
			defer c.attend(r.Context(), name, q)()
			doc, err := c.carry(r, name, q, answer)
			localrpc.Answer(w, doc, err)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		localrpc.Refuse(w, fault.New("control", fault.Unsupported, "this dfsd does not know %s %s", r.Method,
			r.URL.Path))
	})
	mux.HandleFunc("POST /v1/serving", c.serving)
	mux.HandleFunc("POST /v1/fsck-parts", c.fsckParts)
	serveProfiles(mux)
	return mux
}

func readQuestion(w http.ResponseWriter, r *http.Request) (q question, err error) {
	more, err := localrpc.Read(w, r, "control", askMax, &q)
	if more {
		err = fault.New("control", fault.Invalid, "one question a request")
	}
	return q, err
}

func joined(a, b string) string {
	if a == "" {
		return b
	}
	return a + ": " + b
}

// wait returns when the condition in q is true. It checks every waitPoll. The conditions depend on many sources, and
// a delay of a tenth of a second is short enough for people and scripts.
func (c *control) wait(ctx context.Context, q question) error {
	if q.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, q.Timeout)
		defer cancel()
	}
	tick := time.NewTicker(waitPoll)
	defer tick.Stop()
	for why, next := "", ""; ; {
		ok, reason, advice, err := c.holds(ctx, q)
		if why == "" || ctx.Err() == nil { // an interrupted try does not know the reason
			why, next = reason, advice
		}
		if ok {
			return nil
		}
		if err != nil && ctx.Err() == nil {
			return err
		}
		if !clock.Await(ctx, tick.C) {
			err := error(fault.New("wait "+q.Text, fault.Timeout, "%s", why))
			if next != "" {
				err = fault.Advise(err, "%s", next)
			}
			return err
		}
	}
}

// holds reports whether the condition in q is true. If not, why gives the reason. The result next is the command to
// run if the condition will not become true by itself.
func (c *control) holds(ctx context.Context, q question) (ok bool, why, next string, err error) {
	if q.Text == WaitDurable {
		if ok, err = c.node.Durable(ctx, string(q.Path)); errors.Is(err, fault.Busy) { // as just after a join
			return false, fault.Text(err), fault.NextStep(err), nil
		}
		why = string(q.Path) + " is not yet synced on the peers, machines and zones that its layout asks for"
		return ok, why, "dfsctl status; a peer or disk that is away must come back, or be removed; " +
			"one that is behind needs time (--timeout 0)", err
	}
	s, err := c.status(ctx)
	switch {
	case err != nil:
		return false, err.Error(), "", err
	case q.Text == WaitReady:
		return s.Self.Ready, joined("the mount does not serve yet", s.Self.Reason), s.Self.Next, nil
	case q.Text == WaitHealthy:
		return s.Cluster.Health == Healthy, joined("the cluster is "+s.Cluster.Health, s.Cluster.Reason), s.Self.Next,
			nil
	}
	return false, "", "", fault.New("wait", fault.Invalid, "%q: wait for ready, healthy or durable PATH", q.Text)
}
