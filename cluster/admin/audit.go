package admin

import (
	"context"
	"errors"
	"net/http"
	"os/user"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// Act is an administrative act, also one that was refused. Its texts are printable.
type Act struct {
	Time   time.Time `json:"time"`
	Peer   string    `json:"peer"`         // where it was asked for
	Who    string    `json:"who"`          // name and id of the user there, and the program if it was not dfsctl
	What   string    `json:"what"`         // the command
	On     string    `json:"on,omitempty"` // a member, a path, the id of a token
	Result string    `json:"result"`       // "done", or why not
}

// Audit holds the acts that the cluster remembers, the oldest first.
type Audit struct {
	Schema int   `json:"schema"`
	Acts   []Act `json:"acts"`
}

// Done is the result of an act that succeeded.
const Done = "done"

// ResultOf returns the result of an act for the audit.
func ResultOf(err error) string {
	if err == nil {
		return Done
	}
	text := fault.Text(err)
	e := (*fault.Error)(nil)
	if errors.As(err, &e) {
		text = strings.TrimPrefix(text, e.Op+": ") // the act says what was asked for
	}
	return Printable(text)
}

// recordAction remembers an act that was asked for on the control socket.
func (c *controlServer) recordAction(r *http.Request, action auditedClusterChange, err error) {
	c.node.Record(Act{Who: requester(r), What: action.command, On: action.target, Result: ResultOf(err)})
}

// programHeader is the header in which a client names the program that asks.
const programHeader = "Dfs-Through"

func requester(r *http.Request) string {
	account := localrpc.Account(r.Context())
	if id, ok := r.Context().Value(callerUIDContextKey{}).(int); ok && id >= 0 {
		account = UserName(id)
	}
	if program := r.Header.Get(programHeader); program != "" {
		account += ", " + program
	}
	return Printable(account)
}

// UserName returns the name and the id of a user of this machine.
func UserName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username + " (" + id + ")"
	}
	return id
}

var recordVerb = registerVerb(verbSpec[ManagedPeer, noReply]{
	name: "record",
	answer: func(h ManagedPeer, r verbCall) (noReply, error) {
		act := r.Act
		if act == nil {
			return nil, fault.New("record", fault.Invalid, "which act?")
		}
		h.Record(Act{
			Who:    Printable(act.Who),
			What:   Printable(act.What),
			On:     Printable(act.On),
			Result: Printable(act.Result),
		})
		return nil, nil
	},
})

// Record makes the peer remember an act that another program of dfs has carried out for a user, or refused.
func (c *Client) Record(ctx context.Context, a Act) error {
	return recordVerb.send(ctx, c, verbArgs{Act: &a}, nil)
}

// Through returns a client whose acts are remembered with the name of another program.
func (c *Client) Through(program string) *Client {
	if program == "" {
		return c
	}
	return &Client{c.dataDir, c.rpc.WithHeader(programHeader, program)}
}

// AuditHandler reads the audit log.
type AuditHandler interface {
	Audit(ctx context.Context) (Audit, error)
}

var auditVerb = registerVerb(verbSpec[AuditHandler, Audit]{name: "audit", answer: withoutArgs(AuditHandler.Audit)})

func (c *Client) Audit(ctx context.Context) (Audit, error) {
	return auditVerb.call(ctx, c, verbArgs{})
}

var enteredVerb = registerVerb(verbSpec[ManagedPeer, noReply]{
	name:              "entered",
	allowedIfRemoved:  always,
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "dashboard login", target: q.Text, ownerAllowed: true}, true
	},
	answer: func(_ ManagedPeer, r verbCall) (noReply, error) {
		if !r.Yes {
			return nil, fault.New("dashboard", fault.Permission, "wrong link or password")
		}
		return nil, nil
	},
})

// Entered reports that a browser at an address was let into the dashboard, or not.
func (c *Client) Entered(ctx context.Context, from string, ok bool) error {
	return enteredVerb.send(ctx, c, verbArgs{Text: from, Yes: ok}, nil)
}
