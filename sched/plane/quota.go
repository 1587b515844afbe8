package plane

import (
	"maps"
	"slices"
	"strings"
	"time"

	"dfs/cluster/level"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Keys of accounts:
//
//	03 'Q' name     limits and usage of a user or a peer
const keyAccount = 'Q'

// The things that an account counts.
const (
	OfTasks = "tasks" // submitted within a time
	OfKeys  = "keys"  // keys of the shared memory that it was the last to set
	OfBytes = "bytes" // bytes of these keys and their values
)

// LimitNames has the things that an account can limit.
var LimitNames = append([]string{OfTasks, OfKeys, OfBytes}, runResources...)

// The account of a user is UserAccount + "ann", that of a peer PeerAccount + "host-a". The limits of Anybody apply to
// all accounts without one of their own.
const (
	UserAccount = "user:"
	PeerAccount = "peer:"
	Anybody     = "*"
)

// Limit is a limit on one thing.
type Limit struct {
	Of     string
	Most   uint64
	Within int64 // nanoseconds; only of tasks
}

func (l *Limit) fields(f *wire.FieldCodec) {
	wire.String(f, &l.Of, NameMax)
	wire.Uints(f, &l.Most)
	wire.Ints(f, &l.Within)
}

// Account has the limits and the usage of a user or a peer.
type Account struct {
	Name   string
	Limits []Limit // one for each thing, in order
	Keys   uint64
	Bytes  uint64
	Tasks  uint64 // submitted since Since; counted only if there is a limit
	Since  int64  // UTC nanoseconds by the clocks of the submitters: a quota is fair, not exact

	isStored bool
}

func (a *Account) fields(f *wire.FieldCodec) {
	wire.String(f, &a.Name, accountNameMax)
	wire.List(f, &a.Limits, len(LimitNames), func(l *Limit) { l.fields(f) })
	wire.Uints(f, &a.Keys)
	wire.Uints(f, &a.Bytes)
	wire.Uints(f, &a.Tasks)
	wire.Ints(f, &a.Since)
}

// Limit returns the limit of an account for a resource: its own, otherwise that of wildcard. It returns false if there
// is none.
func (a *Account) Limit(resource string, wildcard *Account) (Limit, bool) {
	if l, ok := a.ownLimit(resource); ok {
		return l, true
	}
	return wildcard.ownLimit(resource)
}

func (a *Account) ownLimit(resource string) (Limit, bool) {
	for _, l := range a.Limits {
		if l.Of == resource {
			return l, true
		}
	}
	return Limit{}, false
}

// Anybody returns the account whose limits also apply to a.
func (a *Account) Anybody() string {
	kind, _, _ := strings.Cut(a.Name, ":")
	return kind + ":" + Anybody
}

// Submitted returns the number of tasks that count at a time.
func (a *Account) Submitted(l Limit, now int64) uint64 {
	if since := now - a.Since; since >= l.Within || since <= -l.Within { // the clock was wrong, or is wrong now
		return 0
	}
	return a.Tasks
}

// SetQuota sets limits of an account, and removes those that Lift names. Others stay. Usage above a new limit remains.
type SetQuota struct {
	Account string
	Limits  []Limit
	Lift    []string
}

func (o *SetQuota) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Account, accountNameMax)
	wire.List(f, &o.Limits, len(LimitNames), func(l *Limit) { l.fields(f) })
	wire.List(f, &o.Lift, len(LimitNames), func(s *string) { wire.String(f, s, NameMax) })
}

func (o *SetQuota) check() error {
	kind, name, _ := strings.Cut(o.Account, ":")
	kind += ":"
	if kind != UserAccount && kind != PeerAccount {
		return fault.New("quota", fault.Invalid,
			"%q: a quota is that of user:NAME or peer:NAME, or with * for a name of anybody", o.Account)
	}
	for _, l := range o.Limits {
		if l.Of == OfTasks && (l.Within < int64(time.Second) || l.Within > int64(TTLMax)) {
			return fault.New("quota", fault.Invalid, "a number of tasks within %v to %v", time.Second, TTLMax)
		}
		if kind == PeerAccount && isRunResource(l.Of) {
			return fault.Advise(fault.New("quota", fault.Invalid, "only users have the limit %s", l.Of),
				"name user:NAME; to limit a machine, use its settings task-cpus and task-memory")
		}
		if err := checkRunLimit(l); err != nil {
			return err
		}
	}

	resources := append(o.limitedResources(), o.Lift...)
	for i, resource := range resources {
		if !slices.Contains(LimitNames, resource) || slices.Contains(resources[:i], resource) {
			return fault.New("quota", fault.Invalid, "%q: name each of these limits at most once: %s", resource,
				strings.Join(LimitNames, ", "))
		}
	}
	return checkName("quota", name)
}

func (o *SetQuota) limitedResources() (resources []string) {
	for _, l := range o.Limits {
		resources = append(resources, l.Of)
	}
	return resources
}

func (o *SetQuota) level() uint32 {
	if slices.ContainsFunc(append(o.limitedResources(), o.Lift...), isRunResource) {
		return level.Level28
	}
	return 0
}

func (o *SetQuota) apply(m *stateMutator) (Result, error) {
	a := m.loadAccount(o.Account)
	replaced := append(o.limitedResources(), o.Lift...)
	a.Limits = slices.DeleteFunc(a.Limits, func(l Limit) bool { return slices.Contains(replaced, l.Of) })
	a.Limits = append(a.Limits, o.Limits...)
	slices.SortFunc(a.Limits, func(x, y Limit) int { return strings.Compare(x.Of, y.Of) })

	if slices.ContainsFunc(o.limitedResources(), isRunResource) {
		m.enableRunLimits()
		m.splitReadyLists(m.loadSchedule())
	}
	if slices.ContainsFunc(replaced, isRunResource) {
		m.notifyTopic(TopicTasks)
	}
	return Result{}, nil
}

// loadAccount returns an account, which the op may change.
func (m *stateMutator) loadAccount(name string) *Account {
	if a := m.accounts[name]; a != nil {
		return a
	}
	a := &Account{Name: name}
	a.isStored = m.load(key(keyAccount, name), a)
	if m.accounts == nil {
		m.accounts = map[string]*Account{}
	}
	m.accounts[name] = a
	return a
}

// saveAccounts stores the accounts that the op has used. An account without limits and usage is removed. fault.Quota:
// there are too many.
func (m *stateMutator) saveAccounts() {
	counters := m.counters
	for _, name := range slices.Sorted(maps.Keys(m.accounts)) {
		a := m.accounts[name]
		needed := len(a.Limits) > 0 || a.Keys+a.Tasks > 0
		switch {
		case !needed && a.isStored:
			m.delete(key(keyAccount, name))
			counters().Accounts--
		case needed && !a.isStored:
			counters().Accounts++
			if counters().Accounts > AccountsMax {
				m.evictIdleAccount()
			}
		}
		if needed {
			m.save(key(keyAccount, name), a)
		}
	}
}

// evictIdleAccount removes an account that only has an outdated count of tasks. fault.Quota: there is none.
func (m *stateMutator) evictIdleAccount() {
	_, values := m.scanKeys(key(keyAccount), nil, AccountsMax)
	for _, v := range values {
		var a Account
		if err := decode(v, &a); err != nil || len(a.Limits) > 0 || a.Keys > 0 || m.accounts[a.Name] != nil {
			continue
		}
		if l, ok := m.limitOf(&a, OfTasks); !ok || a.Submitted(l, m.opCtx.Time) == 0 {
			m.delete(key(keyAccount, a.Name))
			m.counters().Accounts--
			return
		}
	}
	m.fail(limitError("quota", AccountsMax, "users and peers that have something"))
}

func (m *stateMutator) limitOf(a *Account, resource string) (Limit, bool) {
	var wildcard Account
	m.load(key(keyAccount, a.Anybody()), &wildcard)
	return a.Limit(resource, &wildcard)
}

// userAccountNames returns the accounts of an owner. A member has one by name, and one by number.
func userAccountNames(owner, login string) []string {
	return slices.Compact(slices.Concat(accountsOf(login, ""), accountsOf(OwnerName(owner), "")))
}

// chooseAccounts returns those of an owner's accounts that limit a resource. If only one of them has such a limit of
// its own, the other is left out, because it would bring back the limit of Anybody.
func chooseAccounts(names []string, resource string, load func(name string) *Account) []string {
	limited := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, hasOwnLimit := load(name).ownLimit(resource)
		return !hasOwnLimit
	})
	if len(limited) > 0 {
		return limited
	}
	return names
}

// chargeTasks counts tasks like spec against the quotas of their owner and of the peer that has submitted them.
// fault.Quota: the tasks exceed one of these.
func (m *stateMutator) chargeTasks(owner string, spec *Spec, tasks uint64) error {
	users := chooseAccounts(userAccountNames(owner, spec.Login), OfTasks, m.loadAccount)
	for _, name := range append(users, accountsOf("", spec.Home)...) {
		a := m.loadAccount(name)
		l, ok := m.limitOf(a, OfTasks)
		if !ok {
			a.Tasks = 0
			continue
		}

		a.Tasks = a.Submitted(l, m.opCtx.Time)
		if a.Tasks == 0 {
			a.Since = m.opCtx.Time
		}

		if a.Tasks+tasks > l.Most {
			timeLeft := time.Duration(a.Since + l.Within - m.opCtx.Time).Round(time.Second)
			return quotaError(a, l, "at most %d within %v, and it has submitted %d; the count begins anew in %v",
				l.Most, time.Duration(l.Within), a.Tasks, timeLeft)
		}
		a.Tasks += tasks
	}
	return nil
}

// checkKVQuotas refuses an op that raises an account's use of the shared memory above its limit. before has the
// accounts as they were before the op. An account that was already above its limit may stay there, but must not grow.
func (m *stateMutator) checkKVQuotas(before []Account) error {
	for _, old := range before {
		a := m.loadAccount(old.Name)
		for _, usage := range []struct {
			resource           string
			oldValue, newValue uint64
		}{{OfKeys, old.Keys, a.Keys}, {OfBytes, old.Bytes, a.Bytes}} {
			if usage.newValue <= usage.oldValue {
				continue
			}
			if l, ok := m.limitOf(a, usage.resource); ok && usage.newValue > l.Most {
				return quotaError(a, l, "at most %d, and this would make %d", l.Most, usage.newValue)
			}
		}
	}
	return nil
}

// accountsOf returns the accounts of a user and a peer.
func accountsOf(user, peer string) (names []string) {
	if user != "" {
		names = append(names, UserAccount+user)
	}
	if peer != "" {
		names = append(names, PeerAccount+peer)
	}
	return names
}

// QuotaOp begins the op of a quota error. The account and the limited thing follow.
const QuotaOp = "quota "

func quotaError(a *Account, l Limit, format string, args ...any) error {
	return fault.New(QuotaOp+a.Name+" "+l.Of, fault.Quota, format, args...)
}

// Accounts returns all accounts by name.
func (v View) Accounts() (accounts []Account, err error) {
	err = forEachRecord(v.reader, key(keyAccount), nil, AccountsMax, func(a *Account) bool {
		accounts = append(accounts, *a)
		return true
	})
	return accounts, err
}
