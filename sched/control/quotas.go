package control

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// QuotaAsk sets limits of an account: user:NAME or peer:NAME; the name * stands for all. The keys of Limits are tasks,
// keys and bytes. A null removes a limit; limits that are not named stay as they are.
type QuotaAsk struct {
	Account string                 `json:"account"`
	Limits  map[string]*QuotaLimit `json:"limits,omitempty"`
}

// QuotaLimit is a limit.
type QuotaLimit struct {
	Most   uint64        `json:"most"`
	Within time.Duration `json:"within_ns,omitempty"` // of tasks: the time in which Most may be submitted
}

// Quota is the usage of an account and its limits, those of * included.
type Quota struct {
	Schema  int                   `json:"schema,omitempty"`
	Account string                `json:"account"`
	Limits  map[string]QuotaLimit `json:"limits"`
	Tasks   uint64                `json:"tasks"`
	Keys    uint64                `json:"keys"`
	Bytes   uint64                `json:"bytes"`
}

// Quotas lists the accounts that use something or have a limit.
type Quotas struct {
	Schema int     `json:"schema"`
	Quotas []Quota `json:"quotas"`
}

// quotaHandler serves the limits of users and peers.
type quotaHandler struct {
	log   stateClient
	audit *auditLog
}

func (q *quotaHandler) registerRoutes(mux *http.ServeMux) {
	handle(mux, "quota/set", q.set)
	handle(mux, "quota/get", q.get)
	handle(mux, "quota/list", q.list)
}

func (q *quotaHandler) set(ctx context.Context, req QuotaAsk) (Quota, error) {
	op := &plane.SetQuota{Account: req.Account}
	for resource, l := range req.Limits {
		if l == nil {
			op.Lift = append(op.Lift, resource)
		} else {
			op.Limits = append(op.Limits, plane.Limit{Of: resource, Most: l.Most, Within: int64(l.Within)})
		}
	}

	_, err := q.log.propose(ctx, op)
	q.audit.record(ctx, "quota set "+limitsText(req.Limits), req.Account, err)
	if err != nil {
		return Quota{}, err
	}
	return q.get(ctx, QuotaAsk{Account: req.Account})
}

// limitsText returns limits in the form of the command line.
func limitsText(limits map[string]*QuotaLimit) string {
	var parts []string
	for _, resource := range slices.Sorted(maps.Keys(limits)) {
		l := limits[resource]
		value := "none"
		if l != nil {
			value = strconv.FormatUint(l.Most, 10)
			if l.Within > 0 {
				value += "/" + l.Within.String()
			}
		}
		parts = append(parts, resource+"="+value)
	}
	return strings.Join(parts, ",")
}

// get also answers for accounts that use nothing.
func (q *quotaHandler) get(ctx context.Context, req QuotaAsk) (Quota, error) {
	if err := plane.Check(&plane.SetQuota{Account: req.Account}); err != nil {
		return Quota{}, err
	}
	r, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskAccounts})
	if err != nil {
		return Quota{}, err
	}

	account := plane.Account{Name: req.Account}
	for _, x := range r.Accounts {
		if x.Name == req.Account {
			account = x
		}
	}
	doc := quotaOf(account, r.Accounts)
	doc.Schema = Schema
	return doc, nil
}

func (q *quotaHandler) list(ctx context.Context, _ struct{}) (Quotas, error) {
	doc := Quotas{Schema: Schema, Quotas: []Quota{}}
	r, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskAccounts})
	for _, a := range r.Accounts {
		doc.Quotas = append(doc.Quotas, quotaOf(a, r.Accounts))
	}
	return doc, err
}

func quotaOf(account plane.Account, accounts []plane.Account) Quota {
	var wildcard plane.Account
	for _, x := range accounts {
		if x.Name == account.Anybody() {
			wildcard = x
		}
	}

	quota := Quota{Account: account.Name, Limits: map[string]QuotaLimit{}, Keys: account.Keys, Bytes: account.Bytes}
	for _, resource := range []string{plane.OfTasks, plane.OfKeys, plane.OfBytes} {
		l, ok := account.Limit(resource, &wildcard)
		if !ok {
			continue
		}
		quota.Limits[resource] = QuotaLimit{Most: l.Most, Within: time.Duration(l.Within)}
		if resource == plane.OfTasks {
			quota.Tasks = account.Submitted(l, time.Now().UnixNano())
		}
	}
	return quota
}

// accountingState is a link.State that charges keys to the account of this peer. It adds to the error of an exceeded
// quota the command that changes the quota.
type accountingState struct{ link.State }

// Propose implements link.State.
func (l accountingState) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if c, ok := op.(*plane.Commit); ok {
		c.Peer = l.Self()
	}

	res, err := l.State.Propose(ctx, op)
	if e, ok := errors.AsType[*fault.Error](err); ok && strings.HasPrefix(e.Op, plane.QuotaOp) {
		subject := strings.TrimPrefix(e.Op, plane.QuotaOp)
		i := strings.LastIndexByte(subject, ' ')
		account := subject[:i]
		limit := subject[i+1:] + "=NUMBER"
		if strings.Contains(account, " ") {
			account = strconv.Quote(account)
		}
		if strings.HasPrefix(limit, plane.OfTasks) {
			limit += "/TIME"
		}
		err = fault.Advise(err, "dfsctl quota set %s %s", account, limit)
	}
	return res, err
}
