package plane

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"dfs/net/fault"
	"dfs/net/wire"
)

// Run limits are the limits of an account that concern running tasks. Their keys exist since level.Level28, and only
// once a run limit has been set. They stay when it is lifted.
//
//	03 'I'            type runLimitState
//	03 'Z' account    type AccountLoad; missing if it is zero
const (
	keyRunLimits   = 'I'
	keyAccountLoad = 'Z'
)

// The run limits. Only users have them.
const (
	OfCPUs          = "cpus"           // of the tasks that run at once
	OfGPUs          = "gpus"           // of the tasks that run at once
	OfTime          = "time"           // nanoseconds that an attempt may run
	OfDefaultMemory = "default-memory" // bytes that a task without Spec.Memory may use
)

var runResources = []string{OfCPUs, OfGPUs, OfTime, OfDefaultMemory}

func isRunResource(resource string) bool { return slices.Contains(runResources, resource) }

// NoTimeout is the Spec.Timeout of a task that asks for no limit.
const NoTimeout = 100 * 365 * 24 * time.Hour

const defaultMemoryMin = 16 << 20 // with less, hardly a program starts

// checkRunLimit returns an error if l is a run limit with an invalid value.
func checkRunLimit(l Limit) error {
	switch {
	case l.Of == OfTime && (l.Most < uint64(time.Second) || l.Most >= uint64(NoTimeout)):
		return fault.New("quota", fault.Invalid, "%s must be at least a second and below 100 years, or none", l.Of)
	case l.Of == OfDefaultMemory && (l.Most < defaultMemoryMin || l.Most > math.MaxInt64):
		return fault.New("quota", fault.Invalid, "%s must be at least %dM, or none", l.Of, defaultMemoryMin>>20)
	}
	return nil
}

// runLimitState says how far the state is prepared for run limits.
type runLimitState struct {
	inUse       bool
	isSplitting bool // some ready tasks may still be in lists that several owners share
}

func (s *runLimitState) fields(f *wire.FieldCodec) { wire.Bools(f, &s.inUse, &s.isSplitting) }

// AccountLoad is the sum of the needs of an account's running tasks.
type AccountLoad struct {
	Account    string
	CPUs, GPUs uint64
}

func (l *AccountLoad) fields(f *wire.FieldCodec) {
	wire.String(f, &l.Account, accountNameMax)
	wire.Uints(f, &l.CPUs, &l.GPUs)
}

// Ledger reads accounts and their loads, each only once.
type Ledger struct {
	read     func(k []byte, record encodable) // nil: the maps are complete
	accounts map[string]*Account
	loads    map[string]*AccountLoad
}

func newLedger(read func([]byte, encodable)) *Ledger {
	return &Ledger{read: read, accounts: map[string]*Account{}, loads: map[string]*AccountLoad{}}
}

// Ledger returns the ledger of an answer to AskAccounts.
func (r *Reply) Ledger() *Ledger {
	ledger := newLedger(nil)
	for i := range r.Accounts {
		ledger.accounts[r.Accounts[i].Name] = &r.Accounts[i]
	}
	for i := range r.Loads {
		ledger.loads[r.Loads[i].Account] = &r.Loads[i]
	}
	return ledger
}

// Account returns an account, which is empty if it is not stored.
func (l *Ledger) Account(name string) *Account {
	a := l.accounts[name]
	if a == nil {
		a = &Account{Name: name}
		l.accounts[name] = a
		if l.read != nil {
			l.read(key(keyAccount, name), a)
		}
	}
	return a
}

// Load returns the load of an account.
func (l *Ledger) Load(account string) *AccountLoad {
	load := l.loads[account]
	if load == nil {
		load = &AccountLoad{Account: account}
		l.loads[account] = load
		if l.read != nil {
			l.read(key(keyAccountLoad, account), load)
		}
	}
	return load
}

// OwnerLimit is a run limit that applies to a task.
type OwnerLimit struct {
	Limit
	Account string // whose tasks count against it
	Source  string // the account that has the limit: Account, or that of Anybody
}

// String returns the limit as "dfsctl quota set" takes it.
func (l OwnerLimit) String() string {
	if l.Of == OfTime {
		return fmt.Sprintf("%s %s=%v", l.Source, l.Of, time.Duration(l.Most))
	}
	return fmt.Sprintf("%s %s=%d", l.Source, l.Of, l.Most)
}

// accountNames returns the accounts that count t. Tasks without an owner share one, so that Anybody covers them.
func (t *Task) accountNames() []string {
	if t.Owner == "" {
		return []string{UserAccount}
	}
	return userAccountNames(t.Owner, t.Login)
}

// limits returns the limits on one resource that apply to t.
func (l *Ledger) limits(t *Task, resource string) (limits []OwnerLimit) {
	wildcard := l.Account(UserAccount + Anybody)
	for _, name := range chooseAccounts(t.accountNames(), resource, l.Account) {
		if limit, ok := l.Account(name).ownLimit(resource); ok {
			limits = append(limits, OwnerLimit{limit, name, name})
		} else if limit, ok := wildcard.ownLimit(resource); ok {
			limits = append(limits, OwnerLimit{limit, name, wildcard.Name})
		}
	}
	return limits
}

// lowest returns the lowest limit of t on a resource, or 0 if there is none.
func (l *Ledger) lowest(t *Task, resource string) (lowest uint64) {
	for _, limit := range l.limits(t, resource) {
		lowest = min(limit.Most, cmp.Or(lowest, limit.Most))
	}
	return lowest
}

// Demand compares the need of a task with a limit on CPUs or GPUs.
type Demand struct {
	OwnerLimit
	Unit         string // "CPU" or "GPU"
	Needed, Used uint64
}

// Exceeds reports whether the task must wait.
func (d Demand) Exceeds() bool { return lacks(d.Most, d.Needed, d.Used) }

// Demands returns a Demand for each limit of t on CPUs and GPUs.
func (l *Ledger) Demands(t *Task) (demands []Demand) {
	needs := t.Needs()
	for _, limit := range l.limits(t, OfCPUs) {
		demands = append(demands, Demand{limit, "CPU", needs.CPUs, l.Load(limit.Account).CPUs})
	}
	for _, limit := range l.limits(t, OfGPUs) {
		demands = append(demands, Demand{limit, "GPU", needs.GPUs, l.Load(limit.Account).GPUs})
	}
	return demands
}

// CheckFits returns an error of kind fault.Quota if t would exceed a run limit even without other tasks.
func (l *Ledger) CheckFits(t *Task) error {
	for _, d := range l.Demands(t) {
		if d.Needed > d.Most {
			return quotaError(l.Account(d.Source), d.Limit, "at most %d at once, and the task needs %d", d.Most,
				d.Needed)
		}
	}
	for _, limit := range l.limits(t, OfTime) {
		if timeout := time.Duration(t.Timeout); timeout < NoTimeout && uint64(timeout) > limit.Most {
			return quotaError(l.Account(limit.Source), limit.Limit, "a task may run for %v, and this one asks for %v",
				time.Duration(limit.Most), timeout)
		}
	}
	return nil
}

// AttemptLimits are the run limits that applied when an attempt began. Zero means none.
type AttemptLimits struct {
	Time          int64
	DefaultMemory int64
}

func (l *AttemptLimits) fields(f *wire.FieldCodec) { wire.Ints(f, &l.Time, &l.DefaultMemory) }

// defaultTimeout is the meaning of a Spec.Timeout of 0.
const defaultTimeout = time.Minute

// HasQuotaTimeout reports whether the owner's quota, and not Spec.Timeout, limits the run time of the newest attempt.
func (t *Task) HasQuotaTimeout() bool {
	return t.Quota.Time > 0 && t.Quota.Time <= cmp.Or(t.Timeout, int64(defaultTimeout))
}

// TimeLimit is like Spec.Timeout, for the newest attempt.
func (t *Task) TimeLimit() time.Duration {
	if t.HasQuotaTimeout() {
		return time.Duration(t.Quota.Time)
	}
	return time.Duration(t.Timeout)
}

// MemoryLimit is like Spec.Memory, for the newest attempt.
func (t *Task) MemoryLimit() int64 { return cmp.Or(t.Memory, t.Quota.DefaultMemory) }

// runLimits returns the ledger of the op, or nil if no run limit has ever been set.
func (m *stateMutator) runLimits() *Ledger {
	if m.runState == nil {
		m.runState = &runLimitState{}
		m.load(key(keyRunLimits), m.runState)
	}
	if m.runState.inUse && m.ledger == nil {
		m.ledger = newLedger(func(k []byte, record encodable) { m.load(k, record) })
	}
	return m.ledger
}

// enableRunLimits begins to count loads, and to give each owner lists of their own.
func (m *stateMutator) enableRunLimits() {
	if m.runLimits() != nil {
		return
	}
	*m.runState = runLimitState{inUse: true, isSplitting: true}
	m.save(key(keyRunLimits), m.runState)

	keys, _ := m.scanKeys(key(keyAttempt), nil, TasksMax)
	for _, k := range keys {
		var t Task
		m.load(key(keyTask, trailingID(k)), &t)
		m.changeLoad(&t, addLoad)
	}
}

// checkRunLimits is Ledger.CheckFits.
func (m *stateMutator) checkRunLimits(t *Task) error {
	if ledger := m.runLimits(); ledger != nil {
		return ledger.CheckFits(t)
	}
	return nil
}

// isWithinRunLimits reports whether t may start alongside its owner's running tasks.
func (m *stateMutator) isWithinRunLimits(t *Task) bool {
	ledger := m.runLimits()
	return ledger == nil || !slices.ContainsFunc(ledger.Demands(t), Demand.Exceeds)
}

// attemptLimits returns the limits for an attempt of t that begins now.
func (m *stateMutator) attemptLimits(t *Task) AttemptLimits {
	ledger := m.runLimits()
	if ledger == nil {
		return AttemptLimits{}
	}
	return AttemptLimits{int64(ledger.lowest(t, OfTime)), int64(ledger.lowest(t, OfDefaultMemory))}
}

func addLoad(load, need uint64) uint64    { return load + need }
func removeLoad(load, need uint64) uint64 { return load - need }

// changeLoad counts the start or the end of an attempt of t. change is addLoad or removeLoad.
func (m *stateMutator) changeLoad(t *Task, change func(load, need uint64) uint64) {
	ledger := m.runLimits()
	if ledger == nil {
		return
	}

	needs := t.Needs()
	for _, name := range t.accountNames() {
		load := ledger.Load(name)
		load.CPUs = change(load.CPUs, needs.CPUs)
		load.GPUs = change(load.GPUs, needs.GPUs)
		if load.CPUs+load.GPUs == 0 {
			m.delete(key(keyAccountLoad, name))
		} else {
			m.save(key(keyAccountLoad, name), load)
		}
	}
}

// accountLoads returns Reply.Loads.
func (v View) accountLoads() (loads []AccountLoad, err error) {
	err = forEachRecord(v.reader, key(keyAccountLoad), nil, replyItemsMax, func(l *AccountLoad) bool {
		loads = append(loads, *l)
		return true
	})
	return loads, err
}
