package plane

import (
	"cmp"
	"errors"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/banker"
)

const keyBank = 'b' // 03 'b'

// Bank is the bank of the cluster: the total of each resource, and the processes with a claim. The banker's algorithm
// (osmodel/banker) decides.
type Bank struct {
	Types     []string
	Total     []int64
	Processes []Banker
	Waiting   []BankWait
}

// Banker is a process with a claim.
type Banker struct {
	Name      string
	Session   uint64 // its end gives everything back; 0: none
	Claim     []int64
	Allocated []int64
}

// BankWait is a waiting request.
type BankWait struct {
	Name      string
	Want      []int64
	Overtaken uint64
}

func (b *Bank) fields(f *wire.FieldCodec) {
	wire.List(f, &b.Types, ResourcesMax, func(s *string) { wire.String(f, s, NameMax) })
	unitCountFields(f, &b.Total)
	wire.List(f, &b.Processes, BankersMax, func(p *Banker) {
		wire.String(f, &p.Name, NameMax)
		wire.Uints(f, &p.Session)
		unitCountFields(f, &p.Claim)
		unitCountFields(f, &p.Allocated)
	})
	wire.List(f, &b.Waiting, BankersMax, func(w *BankWait) {
		wire.String(f, &w.Name, NameMax)
		unitCountFields(f, &w.Want)
		wire.Uints(f, &w.Overtaken)
	})
}

func unitCountFields(f *wire.FieldCodec, v *[]int64) {
	wire.List(f, v, ResourcesMax, func(v *int64) { wire.Ints(f, v) })
}

// Model returns the bank of the model.
func (b *Bank) Model() (*banker.Bank, error) {
	var processes []banker.Process
	for _, p := range b.Processes {
		processes = append(processes, banker.Process{ID: p.Name, Max: p.Claim, Allocated: p.Allocated})
	}
	var waiting []banker.Request
	for _, w := range b.Waiting {
		waiting = append(waiting, banker.Request{ID: w.Name, Want: w.Want, Overtaken: int(w.Overtaken)})
	}
	return banker.Restore(b.Total, processes, waiting)
}

// Amount is a number of units of a resource.
type Amount struct {
	Resource string
	N        int64
}

func amountFields(f *wire.FieldCodec, v *[]Amount) {
	wire.List(f, v, ResourcesMax, func(a *Amount) {
		wire.String(f, &a.Resource, NameMax)
		wire.Ints(f, &a.N)
	})
}

// unitVector returns the amounts as a number for each resource. Its error is of kind fault.NotExist.
func (b *Bank) unitVector(amounts []Amount) ([]int64, error) {
	v := make([]int64, len(b.Types))
	for _, a := range amounts {
		i := slices.Index(b.Types, a.Resource)
		if i < 0 {
			return nil, fault.New("bank", fault.NotExist, "resource %s", a.Resource)
		}
		v[i] += a.N
	}
	return v, nil
}

// SetResource sets the total of a resource. fault.Conflict: a process claims more, or more is allocated.
type SetResource struct {
	Name  string
	Total int64
}

func (o *SetResource) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	wire.Ints(f, &o.Total)
}

func (o *SetResource) check() error {
	if o.Total < 0 || o.Total > banker.MaxUnits {
		return fault.New("bank", fault.Invalid, "0 to %d units", int64(banker.MaxUnits))
	}
	return checkReference("bank", o.Name)
}

func (o *SetResource) apply(m *stateMutator) (Result, error) {
	bank := m.loadBank()
	i := slices.Index(bank.Types, o.Name)
	if i < 0 {
		if err := checkName("bank", o.Name); err != nil {
			return Result{}, err
		}
		if len(bank.Types) >= ResourcesMax {
			return Result{}, limitError("bank", ResourcesMax, "resources")
		}
		i = len(bank.Types)
		bank.addResource(o.Name)
	}

	bank.Total[i] = o.Total
	if _, err := bank.Model(); err != nil {
		return Result{}, fault.New("bank", fault.Conflict, "%d %s is less than is claimed or held", o.Total, o.Name)
	}
	return m.saveBank(bank, nil)
}

// addResource adds a resource without claims.
func (b *Bank) addResource(name string) {
	b.Types = append(b.Types, name)
	b.Total = append(b.Total, 0)
	for i := range b.Processes {
		p := &b.Processes[i]
		p.Claim = append(p.Claim, 0)
		p.Allocated = append(p.Allocated, 0)
	}
	for i := range b.Waiting {
		b.Waiting[i].Want = append(b.Waiting[i].Want, 0)
	}
}

// Register admits a process with its claim: the most that it will ever hold. fault.Refused: the claim exceeds the
// total.
type Register struct {
	Name    string
	Session uint64 // 0: the registration lasts until it is released with All
	Claim   []Amount
}

func (o *Register) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	wire.Uints(f, &o.Session)
	amountFields(f, &o.Claim)
}

func (o *Register) check() error {
	return cmp.Or(checkBank(o.Name, o.Claim), checkName("bank", o.Name))
}

func checkBank(name string, amounts []Amount) error {
	for _, a := range amounts {
		if a.N < 0 || a.N > banker.MaxUnits {
			return fault.New("bank", fault.Invalid, "0 to %d units", int64(banker.MaxUnits))
		}
	}
	if len(amounts) > ResourcesMax {
		return limitError("bank", ResourcesMax, "resources")
	}
	return checkReference("bank", name)
}

func (o *Register) apply(m *stateMutator) (Result, error) {
	bank := m.loadBank()
	claim, err := bank.unitVector(o.Claim)
	if err != nil {
		return Result{}, err
	}

	if len(bank.Processes) >= BankersMax {
		return Result{}, limitError("bank", BankersMax, "processes")
	}
	if o.Session != 0 {
		if err := m.addOwned(o.Session, keyBank, o.Name); err != nil {
			return Result{}, err
		}
	}

	bank.Processes = append(bank.Processes, Banker{
		Name:      o.Name,
		Session:   o.Session,
		Claim:     claim,
		Allocated: make([]int64, len(claim)),
	})

	// The model checks the new claim. An error undoes the whole op, including addOwned.
	if _, err := bank.Model(); err != nil {
		return Result{}, bankError(o.Name, err)
	}
	return m.saveBank(bank, nil)
}

// RequestUnits requests more units. Result: Outcome is Done, Waits or Denied. With Try, a request that would wait is
// fault.Refused.
type RequestUnits struct {
	Name string
	Want []Amount
	Try  bool
}

func (o *RequestUnits) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	amountFields(f, &o.Want)
	wire.Bools(f, &o.Try)
}

func (o *RequestUnits) check() error { return checkBank(o.Name, o.Want) }

func (o *RequestUnits) apply(m *stateMutator) (Result, error) {
	bank := m.loadBank()
	want, err := bank.unitVector(o.Want)
	if err != nil {
		return Result{}, err
	}

	model, err := bank.Model()
	if err != nil {
		return Result{}, bankError(o.Name, err)
	}

	outcome, err := model.Request(o.Name, want)
	if err != nil {
		return Result{}, bankError(o.Name, err)
	}
	if outcome == banker.Waits && o.Try {
		return Result{}, fault.New("bank", fault.Refused, "%s would have to wait", o.Name)
	}

	bank.setFromModel(model)
	res, err := m.saveBank(bank, nil)
	switch outcome {
	case banker.Waits:
		res.Outcome = Waits
	case banker.Denied:
		res.Outcome = Denied
	}
	return res, err
}

// ReleaseUnits gives back units. All gives back everything and ends the registration. Result: Names has the processes
// whose waiting requests this grants.
type ReleaseUnits struct {
	Name string
	Give []Amount
	All  bool
}

func (o *ReleaseUnits) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	amountFields(f, &o.Give)
	wire.Bools(f, &o.All)
}

func (o *ReleaseUnits) check() error { return checkBank(o.Name, o.Give) }

func (o *ReleaseUnits) apply(m *stateMutator) (Result, error) {
	bank := m.loadBank()
	units, err := bank.unitVector(o.Give)
	if err != nil {
		return Result{}, err
	}

	model, err := bank.Model()
	if err != nil {
		return Result{}, bankError(o.Name, err)
	}

	var granted []banker.Request
	if o.All {
		granted, err = model.Exit(o.Name)
	} else {
		granted, err = model.Release(o.Name, units)
	}
	if err != nil {
		return Result{}, bankError(o.Name, err)
	}

	if o.All {
		m.removeOwned(bank.sessionOf(o.Name), keyBank, o.Name)
	}
	bank.setFromModel(model)
	return m.saveBank(bank, granted)
}

// CancelRequest cancels a waiting request. Result: Outcome is Done, or Empty if there was none: it may have been
// granted.
type CancelRequest struct{ Name string }

func (o *CancelRequest) fields(f *wire.FieldCodec) { wire.String(f, &o.Name, NameMax+1) }
func (o *CancelRequest) check() error              { return checkReference("bank", o.Name) }

func (o *CancelRequest) apply(m *stateMutator) (Result, error) {
	bank := m.loadBank()
	model, err := bank.Model()
	if err != nil {
		return Result{}, bankError(o.Name, err)
	}

	granted, err := model.Cancel(o.Name)
	if err != nil {
		return Result{Outcome: Empty}, nil
	}
	bank.setFromModel(model)
	return m.saveBank(bank, granted)
}

// leaveBank removes a process whose session has ended.
func (m *stateMutator) leaveBank(name string) {
	bank := m.loadBank()
	model, err := bank.Model()
	if err != nil {
		m.fail(err)
		return
	}

	if _, err := model.Exit(name); err == nil {
		bank.setFromModel(model)
		m.save(key(keyBank), bank)
		m.notifyTopic(TopicBank)
	}
}

func (m *stateMutator) loadBank() *Bank {
	var b Bank
	m.load(key(keyBank), &b)
	return &b
}

func (m *stateMutator) saveBank(b *Bank, granted []banker.Request) (Result, error) {
	m.save(key(keyBank), b)
	m.notifyTopic(TopicBank)
	var res Result
	for _, r := range granted {
		res.Names = append(res.Names, r.ID)
	}
	return res, nil
}

func (b *Bank) sessionOf(name string) uint64 {
	for _, p := range b.Processes {
		if p.Name == name {
			return p.Session
		}
	}
	return 0
}

// setFromModel stores the state of the model.
func (b *Bank) setFromModel(model *banker.Bank) {
	var processes []Banker
	for _, p := range model.Processes() {
		processes = append(processes, Banker{
			Name:      p.ID,
			Session:   b.sessionOf(p.ID),
			Claim:     p.Max,
			Allocated: p.Allocated,
		})
	}

	b.Processes = processes
	b.Waiting = nil
	for _, r := range model.Waiting() {
		b.Waiting = append(b.Waiting, BankWait{r.ID, r.Want, uint64(r.Overtaken)})
	}
}

// bankError translates an error of the model.
func bankError(name string, err error) error {
	kind := fault.Invalid
	switch {
	case errors.Is(err, banker.ErrKnown):
		kind = fault.Exist
	case errors.Is(err, banker.ErrUnknown):
		kind = fault.NotExist
	case errors.Is(err, banker.ErrClaim), errors.Is(err, banker.ErrNeed), errors.Is(err, banker.ErrNotHeld):
		kind = fault.Refused
	case errors.Is(err, banker.ErrWaiting):
		kind = fault.Conflict
	case errors.Is(err, banker.ErrShape):
		if name != "" {
			return fault.New("bank", fault.NotExist, "any resource: there is none yet")
		}
	}
	return fault.New("bank", kind, "%s: %v", name, err)
}
