package control

import (
	"cmp"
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
// keys and bytes, and for users also cpus, gpus, time (in nanoseconds) and default-memory (in bytes). A null removes a
// limit; limits that are not named stay as they are.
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
	CPUs    uint64                `json:"cpus,omitempty"` // of running tasks; counted once any run limit is set
	GPUs    uint64                `json:"gpus,omitempty"`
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
			if resource == plane.OfTime {
				value = time.Duration(l.Most).String()
			}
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

	doc := quotaOf(req.Account, r.Ledger())
	doc.Schema = Schema
	return doc, nil
}

func (q *quotaHandler) list(ctx context.Context, _ struct{}) (Quotas, error) {
	doc := Quotas{Schema: Schema, Quotas: []Quota{}}
	r, err := q.log.askFresh(ctx, plane.Ask{What: plane.AskAccounts})
	var names []string
	for _, a := range r.Accounts {
		names = append(names, a.Name)
	}
	for _, load := range r.Loads {
		if load.Account != plane.UserAccount { // tasks without an owner
			names = append(names, load.Account)
		}
	}
	slices.Sort(names)

	ledger := r.Ledger()
	for _, name := range slices.Compact(names) {
		doc.Quotas = append(doc.Quotas, quotaOf(name, ledger))
	}
	return doc, err
}

func quotaOf(name string, ledger *plane.Ledger) Quota {
	account := ledger.Account(name)
	quota := Quota{
		Account: name,
		Limits:  map[string]QuotaLimit{},
		Keys:    account.Keys,
		Bytes:   account.Bytes,
		CPUs:    ledger.Load(name).CPUs,
		GPUs:    ledger.Load(name).GPUs,
	}
	for _, resource := range plane.LimitNames {
		l, ok := account.Limit(resource, ledger.Account(account.Anybody()))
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

// accountingState is a link.State that charges keys to the account of this peer, and calls adviseOnQuota.
type accountingState struct{ link.State }

// Propose implements link.State.
func (l accountingState) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	if c, ok := op.(*plane.Commit); ok {
		c.Peer = l.Self()
	}

	res, err := l.State.Propose(ctx, op)
	return res, adviseOnQuota(err)
}

// adviseOnQuota adds to the error of an exceeded quota the command that changes the quota.
func adviseOnQuota(err error) error {
	e, ok := errors.AsType[*fault.Error](err)
	if !ok || !strings.HasPrefix(e.Op, plane.QuotaOp) {
		return err
	}

	subject := strings.TrimPrefix(e.Op, plane.QuotaOp)
	i := strings.LastIndexByte(subject, ' ')
	account, resource := subject[:i], subject[i+1:]
	if strings.ContainsAny(account, " *") {
		account = strconv.Quote(account)
	}

	switch resource {
	case plane.OfTasks:
		return fault.Advise(err, "dfsctl quota set %s %s=NUMBER/TIME", account, resource)
	case plane.OfTime:
		return fault.Advise(err, "give a shorter --timeout, or ask an admin for: dfsctl quota set %s time=TIME",
			account)
	case plane.OfCPUs, plane.OfGPUs:
		return fault.Advise(err, "give fewer --%s, or ask an admin for: dfsctl quota set %s %[1]s=NUMBER", resource,
			account)
	}
	return fault.Advise(err, "dfsctl quota set %s %s=NUMBER", account, resource)
}

// checkSecretTimeout refuses confidential tasks that ask for more time than their owner may have. The log cannot do
// that, because it does not see their timeout.
func (s *taskSubmitter) checkSecretTimeout(ctx context.Context, op *plane.Submit) error {
	task := plane.Task{Owner: op.Owner, Spec: op.Tasks[0]}
	task.Login = cmp.Or(loginOf(ctx), s.tasks.logins.of(op.Owner))
	r, _, err := s.log.Ask(ctx, plane.Ask{What: plane.AskAccounts}, false)
	if err != nil {
		return err
	}
	return adviseOnQuota(r.Ledger().CheckFits(&task))
}
