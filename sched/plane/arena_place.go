package plane

import (
	"errors"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/alloc"
)

// Place allocates Size units for a process, which may have other blocks already. Fit is the strategy for this request;
// "" is that of the memory. Result: Count is the address; Outcome is Empty if no hole is large enough.
type Place struct {
	Arena, Process string
	Size           int64
	Fit            string
}

func (o *Place) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Arena, NameMax)
	wire.String(f, &o.Process, NameMax+1)
	wire.Ints(f, &o.Size)
	wire.String(f, &o.Fit, NameMax)
}

func (o *Place) check() error {
	if o.Fit != "" && !slices.Contains(alloc.Names, alloc.Name(o.Fit)) {
		return fault.New("memory", fault.Invalid, "%q is none of %v", o.Fit, alloc.Names)
	}
	return (&Allocate{Arena: o.Arena, Name: o.Process}).check()
}

func (o *Place) apply(m *stateMutator) (Result, error) {
	a, err := m.loadArena(o.Arena)
	if err != nil {
		return Result{}, err
	}
	return a.allocate(m, o.Process, o.Size, o.Fit)
}

// hasOwnLayout reports whether memories with this strategy divide themselves in a way of their own. The others only
// choose among the same holes.
func hasOwnLayout(fit string) bool { return fit == string(alloc.Buddy) || fit == string(alloc.TLSF) }

// allocate allocates a block and stores a. Fit is another strategy than that of a, or "".
func (a *Arena) allocate(m *stateMutator, name string, size int64, fit string) (Result, error) {
	if len(a.Blocks) >= BlocksMax {
		return Result{}, limitError("memory", BlocksMax, "blocks in one memory")
	}

	arenaWithFit := *a
	if fit != "" && fit != a.Fit {
		if hasOwnLayout(a.Fit) || hasOwnLayout(fit) {
			return Result{}, fault.New("memory", fault.Refused, "%s is divided by %s, so %s cannot choose in it",
				a.Name, a.Fit, fit)
		}
		arenaWithFit.Fit = fit
	}

	model, err := arenaWithFit.Model()
	if err != nil {
		return Result{}, err
	}

	allocation, err := model.Allocate(size)
	switch {
	case errors.Is(err, alloc.ErrNoSpace):
		a.Failed++
		m.save(key(keyArena, a.Name), a)
		return Result{Outcome: Empty}, nil
	case errors.Is(err, alloc.ErrTooBig):
		return Result{}, fault.New("memory", fault.TooBig, "%d units: %v", size, err)
	case err != nil:
		return Result{}, fault.New("memory", fault.Invalid, "%d units: %v", size, err)
	}

	a.Blocks = append(a.Blocks, ArenaBlock{name, allocation.Address, allocation.Block, size})
	a.Rover = alloc.Rover(model)
	m.save(key(keyArena, a.Name), a)
	return Result{Count: allocation.Address}, nil
}

// Vacate frees the block of a process at Address, or with All each of its blocks. Result: Count is the freed units.
// fault.NotExist: it has none. fault.Refused: the block belongs to another process.
type Vacate struct {
	Arena, Process string
	Address        int64
	All            bool
}

func (o *Vacate) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Arena, NameMax)
	wire.String(f, &o.Process, NameMax+1)
	wire.Ints(f, &o.Address)
	wire.Bools(f, &o.All)
}

func (o *Vacate) check() error { return (&Free{Arena: o.Arena, Name: o.Process}).check() }

func (o *Vacate) apply(m *stateMutator) (res Result, err error) {
	a, err := m.loadArena(o.Arena)
	if err != nil {
		return Result{}, err
	}

	otherOwner := ""
	a.Blocks = slices.DeleteFunc(a.Blocks, func(b ArenaBlock) bool {
		if !o.All && b.Start == o.Address && b.Name != o.Process {
			otherOwner = b.Name
		}
		if b.Name != o.Process || (!o.All && b.Start != o.Address) {
			return false
		}
		res.Count += b.Size
		return true
	})

	switch {
	case otherOwner != "":
		return Result{}, fault.New("memory", fault.Refused, "the block at %d of %s belongs to %s", o.Address, o.Arena,
			otherOwner)
	case res.Count == 0 && o.All:
		return Result{}, fault.New("memory", fault.NotExist, "%s in %s: never allocated, or freed already", o.Process,
			o.Arena)
	case res.Count == 0:
		return Result{}, fault.New("memory", fault.NotExist,
			"no block begins at %d of %s: never allocated, or freed already",
			o.Address, o.Arena)
	}
	m.save(key(keyArena, a.Name), &a)
	return res, nil
}
