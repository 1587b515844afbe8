package plane

import (
	"cmp"
	"slices"

	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/alloc"
)

const keyArena = 'a' // 03 'a' name

// Arena is a simulated memory from which several clients allocate. There are only addresses, no bytes.
type Arena struct {
	Name   string
	Fit    string
	Size   int64
	Rover  int64
	Failed uint64 // requests for which no hole was large enough
	Blocks []ArenaBlock
}

// ArenaBlock is a block in use.
type ArenaBlock struct {
	Name                   string
	Start, Size, Requested int64
}

func (a *Arena) fields(f *wire.FieldCodec) {
	wire.String(f, &a.Name, NameMax)
	wire.String(f, &a.Fit, NameMax)
	wire.Ints(f, &a.Size)
	wire.Ints(f, &a.Rover)
	wire.Uints(f, &a.Failed)
	wire.List(f, &a.Blocks, BlocksMax, func(b *ArenaBlock) {
		wire.String(f, &b.Name, NameMax)
		wire.Ints(f, &b.Start)
		wire.Ints(f, &b.Size)
		wire.Ints(f, &b.Requested)
	})
}

// Model returns the allocator of the model.
func (a *Arena) Model() (alloc.Allocator, error) {
	var used []alloc.Block
	for _, b := range a.Blocks {
		used = append(used, alloc.Block{Start: b.Start, Size: b.Size, Used: true, Requested: b.Requested})
	}
	return alloc.Restore(alloc.Name(a.Fit), a.Size, used, a.Rover)
}

// CreateArena makes a memory of Size units.
type CreateArena struct {
	Name, Fit string
	Size      int64
}

func (o *CreateArena) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Name, NameMax+1)
	wire.String(f, &o.Fit, NameMax)
	wire.Ints(f, &o.Size)
}

func (o *CreateArena) check() error {
	if !slices.Contains(alloc.Names, alloc.Name(o.Fit)) {
		return fault.New("memory", fault.Invalid, "%q is none of %v", o.Fit, alloc.Names)
	}
	if o.Size < 1 || o.Size > alloc.MaxSize {
		return fault.New("memory", fault.Invalid, "1 to %d units", int64(alloc.MaxSize))
	}
	return checkName("memory", o.Name)
}

func (o *CreateArena) apply(m *stateMutator) (Result, error) {
	var a Arena
	if m.load(key(keyArena, o.Name), &a) {
		return Result{}, fault.New("memory", fault.Exist, "%s", o.Name)
	}

	c := m.counters()
	if c.Arenas >= ArenasMax {
		return Result{}, limitError("memory", ArenasMax, "memories")
	}

	c.Arenas++
	m.save(key(keyArena, o.Name), &Arena{Name: o.Name, Fit: o.Fit, Size: o.Size})
	return Result{}, nil
}

// DeleteArena removes a memory with all its blocks.
type DeleteArena struct{ Name string }

func (o *DeleteArena) fields(f *wire.FieldCodec) { wire.String(f, &o.Name, NameMax) }
func (o *DeleteArena) check() error              { return checkReference("memory", o.Name) }

func (o *DeleteArena) apply(m *stateMutator) (Result, error) {
	if _, err := m.loadArena(o.Name); err != nil {
		return Result{}, err
	}
	m.counters().Arenas--
	m.delete(key(keyArena, o.Name))
	return Result{}, nil
}

// Allocate allocates Size units under a new name. Result: Count is the address; Outcome is Empty if no hole is large
// enough.
type Allocate struct {
	Arena, Name string
	Size        int64
}

func (o *Allocate) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Arena, NameMax)
	wire.String(f, &o.Name, NameMax+1)
	wire.Ints(f, &o.Size)
}

func (o *Allocate) check() error {
	if err := checkReference("memory", o.Arena); err != nil {
		return err
	}
	return checkName("memory", o.Name)
}

func (o *Allocate) apply(m *stateMutator) (Result, error) {
	a, err := m.loadArena(o.Arena)
	if err != nil {
		return Result{}, err
	}
	if slices.ContainsFunc(a.Blocks, func(b ArenaBlock) bool { return b.Name == o.Name }) {
		return Result{}, fault.New("memory", fault.Exist, "%s in %s", o.Name, o.Arena)
	}
	return a.allocate(m, o.Name, o.Size, "")
}

// Free frees the block with a name. fault.NotExist: it was never allocated, or is free already.
type Free struct{ Arena, Name string }

func (o *Free) fields(f *wire.FieldCodec) {
	wire.String(f, &o.Arena, NameMax)
	wire.String(f, &o.Name, NameMax+1)
}

func (o *Free) check() error {
	return cmp.Or(checkReference("memory", o.Arena), checkReference("memory", o.Name))
}

func (o *Free) apply(m *stateMutator) (Result, error) {
	a, err := m.loadArena(o.Arena)
	if err != nil {
		return Result{}, err
	}
	i := slices.IndexFunc(a.Blocks, func(b ArenaBlock) bool { return b.Name == o.Name })
	if i < 0 {
		return Result{}, fault.New("memory", fault.NotExist, "%s in %s: never allocated, or freed already", o.Name,
			o.Arena)
	}

	size := a.Blocks[i].Size
	a.Blocks = slices.Delete(a.Blocks, i, i+1)
	m.save(key(keyArena, a.Name), &a)
	return Result{Count: size}, nil
}

// Compact moves the blocks to the low end. fault.Unsupported: the policy cannot. Result: Count is the number of moved
// blocks.
type Compact struct{ Arena string }

func (o *Compact) fields(f *wire.FieldCodec) { wire.String(f, &o.Arena, NameMax) }
func (o *Compact) check() error              { return checkReference("memory", o.Arena) }

func (o *Compact) apply(m *stateMutator) (Result, error) {
	a, err := m.loadArena(o.Arena)
	if err != nil {
		return Result{}, err
	}

	model, err := a.Model()
	if err != nil {
		return Result{}, err
	}
	fit, ok := model.(*alloc.Fit)
	if !ok {
		return Result{}, fault.New("memory", fault.Unsupported, "%s blocks stay where they are", a.Fit)
	}

	moves := fit.Compact()
	for i, b := range a.Blocks {
		for _, move := range moves {
			if move.From == b.Start {
				a.Blocks[i].Start = move.To
			}
		}
	}

	a.Rover = alloc.Rover(model)
	m.save(key(keyArena, a.Name), &a)
	return Result{Count: int64(len(moves))}, nil
}

func (m *stateMutator) loadArena(name string) (a Arena, err error) {
	if !m.load(key(keyArena, name), &a) {
		return a, fault.New("memory", fault.NotExist, "%s", name)
	}
	return a, nil
}
