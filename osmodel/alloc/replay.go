package alloc

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"dfs/osmodel/draw"
	"dfs/osmodel/trace"
)

// Op is a line of a trace.
type Op struct {
	Verb string // allocate, free, compact
	Name string
	Size int64 // of allocate
}

// requestForm is the table in which requests are saved. A request such as "free A" has no digit.
var requestForm = trace.Form{
	Columns: []trace.Column{
		{
			Names:   []string{"op", "operation", "request", "action", "verb"},
			Default: "allocate",
			Also:    []string{"command", "cmd", "call", "event", "request type", "type", "kind"},
		},
		{
			Names: []string{"name", "process", "block", "id"},
			Also: []string{"pid", "job", "process id", "process name", "block id", "block name", "job id", "task",
				"proc", "object", "variable", "pointer", "label"},
			Corner: true,
		},
		{
			Names:    []string{"size", "units", "bytes"},
			Optional: true,
			Also: []string{"memory", "length", "process size", "request size", "job size", "memory size", "block size",
				"memory required", "amount", "mem", "kb", "mb"},
		},
	},
	Data: func(words []string) bool { return trace.Like(words[0], "allocate", "free", "compact") },
}

// ReadTrace reads requests, one a line, with or without a header:
//
//	allocate NAME SIZE
//	free NAME
//	compact
//
// SIZE may have a unit: see trace.PlainSize. A trace may also be only lines of NAME SIZE, or a list of sizes, whose
// blocks are named P1, P2 and so on.
//
// Below a header without a column for the verb, every row allocates. Mistakes in the trace are errors of type
// *trace.Error. Requests that cannot be met are results instead.
func ReadTrace(r io.Reader) ([]Op, error) {
	text, err := trace.Text(r)
	if err != nil {
		return nil, err
	}
	ops, err := readOps(text)
	if err == nil {
		return ops, nil
	}
	text = spacedUnit.ReplaceAllString(text, "$1$2") // only now, because K may be the name in the next column
	if lines := implicitAllocations(text); lines != nil {
		return parseOps(trace.Table{Lines: lines})
	}
	return readOps(text)
}

var sizeList = trace.List{
	Label: regexp.MustCompile(`(?i)^(sizes|\D*(process(es)?|requests?|jobs?)( of)?( sizes?)?)( \(in order\))?$`),
	Item:  regexp.MustCompile(`(?i)^([1-9]\d*|\d+\.\d+)([kmgt](i?b)?|b|bytes)?$`),
}

// implicitAllocations returns the requests of a trace without verbs, or nil if text is none.
func implicitAllocations(text string) (requests []trace.Line) {
	add := func(l trace.Line, name, size string) {
		requests = append(requests, trace.Line{Number: l.Number, Words: []string{"allocate", name, size}})
	}

	lines := sizeList.Read(text)
	if len(lines) == 1 || slices.ContainsFunc(lines, func(l trace.Line) bool { return len(l.Words) != 2 }) {
		if areNumberedRows(lines) {
			return nil
		}
		for _, l := range lines {
			for _, size := range l.Words {
				add(l, fmt.Sprintf("P%d", len(requests)+1), size)
			}
		}
		return requests
	}

	lines, _ = trace.Lines(strings.NewReader(text))
	for i, l := range lines {
		name := strings.TrimSuffix(l.Words[0], ":")
		if len(l.Words) != 2 || !sizeList.Item.MatchString(l.Words[1]) {
			return nil
		}
		if !shortName.MatchString(name) && name != fmt.Sprint(i+1) { // it may be a verb, a size, or "Memory:"
			return nil
		}
		add(l, name, l.Words[1])
	}
	return requests
}

// areNumberedRows reports whether lines are rows of a table, whose first words count from 1.
func areNumberedRows(lines []trace.Line) bool {
	for i, l := range lines {
		if l.Word(0) != fmt.Sprint(i+1) {
			return false
		}
	}
	return len(lines) > 1 && slices.ContainsFunc(lines, func(l trace.Line) bool { return len(l.Words) > 1 })
}

var shortName = regexp.MustCompile(`^(\pL|\pL+\pN+)$`)

// spacedUnit matches a size such as "212 KB".
var spacedUnit = regexp.MustCompile(`(?i)\b(\d+)\p{Zs}([kmgt](?:i?b)?|bytes)\b`)

func readOps(text string) ([]Op, error) {
	t, err := requestForm.ReadTable(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	return parseOps(t)
}

func parseOps(t trace.Table) (_ []Op, err error) {
	lines := t.Lines
	hasHeader := t.Header.Words != nil
	if len(lines) == 0 {
		return nil, trace.Errorf("no request in it: a line is allocate NAME SIZE or free NAME")
	}

	ops := make([]Op, 0, len(lines))
	for _, l := range lines {
		op := Op{Verb: strings.ToLower(l.Words[0])}
		wantWords := map[string]int{"allocate": 3, "free": 2, "compact": 1}[op.Verb]
		if hasHeader && wantWords == 3 && t.Header.Word(2) == "" {
			return nil, t.Header.Missing(requestForm.Columns[2])
		}
		if hasHeader && wantWords > 0 { // a table may repeat the size of a block that is freed
			l.Words = []string{op.Verb, l.Word(1), l.Word(2)}[:wantWords]
		}
		if wantWords == 0 || len(l.Words) != wantWords {
			return nil, l.Errorf("want allocate NAME SIZE, free NAME or compact")
		}

		if wantWords > 1 {
			op.Name, err = l.Name(l.Words[1], "NAME")
			if err != nil {
				return nil, err
			}
		}
		if wantWords > 2 {
			op.Size, err = l.Number64(trace.PlainSize(l.Words[2]), "SIZE", 0)
			if err != nil {
				return nil, err
			}
		}

		ops = append(ops, op)
	}
	return ops, nil
}

// The errors of a Replay, beside those of Allocator.
var (
	ErrNameInUse   = errors.New("the name is in use")
	ErrUnknownName = errors.New("nothing was allocated under this name")
	ErrFixed       = errors.New("this allocator cannot compact")
)

// Replay carries out the requests of a trace on an allocator. It knows the blocks by their names.
type Replay struct {
	Unit Unit // of its drawings

	allocator     Allocator
	allocations   map[string]namedAllocation
	nameByAddress map[int64]string // by address
	stats         struct{ failed, fragmented int }
}

type namedAllocation struct {
	address, size int64
	freed         bool
}

// Step is the result of a request.
type Step struct {
	Op
	Size    int64 // requested; of free: the size that was allocated, 0 if unknown
	Grant   Grant // of a granted allocate
	Address int64 // of a granted allocate, and of free
	Moves   []Move
	Err     error
}

// NewReplay starts with an allocator that has no other user.
func NewReplay(a Allocator) *Replay {
	return &Replay{allocator: a, allocations: map[string]namedAllocation{}, nameByAddress: map[int64]string{}}
}

// Do carries out a request.
func (r *Replay) Do(op Op) Step {
	step := Step{Op: op, Size: op.Size}
	allocation, known := r.allocations[op.Name]
	switch op.Verb {
	case "allocate":
		if known && !allocation.freed {
			step.Err = ErrNameInUse
			return step
		}

		step.Grant, step.Err = r.allocator.Allocate(op.Size)
		if step.Err != nil {
			r.stats.failed++
			if Measure(r.allocator.Blocks()).Free >= op.Size {
				r.stats.fragmented++
			}
			return step
		}

		step.Address = step.Grant.Address
		r.allocations[op.Name] = namedAllocation{address: step.Address, size: op.Size}
		r.nameByAddress[step.Address] = op.Name

	case "free":
		switch {
		case !known:
			step.Err = ErrUnknownName
		case allocation.freed:
			step.Size = allocation.size
			step.Err = ErrDoubleFree
		default:
			step.Size = allocation.size
			step.Address = allocation.address
			if _, step.Err = r.allocator.Free(allocation.address); step.Err == nil {
				allocation.freed = true
				r.allocations[op.Name] = allocation
				delete(r.nameByAddress, allocation.address)
			}
		}

	case "compact":
		f, ok := r.allocator.(*Fit)
		if !ok {
			step.Err = ErrFixed
			return step
		}

		step.Moves = f.Compact()

		// A block may move to the old address of another, so all old addresses are removed first.
		namesByNewAddress := map[int64]string{}
		for _, m := range step.Moves {
			namesByNewAddress[m.To] = r.nameByAddress[m.From]
			delete(r.nameByAddress, m.From)
		}
		for address, name := range namesByNewAddress {
			r.nameByAddress[address] = name
			allocation := r.allocations[name]
			allocation.address = address
			r.allocations[name] = allocation
		}
	}
	return step
}

// Failed returns how many requests failed, and how many of them failed although enough memory was free in all.
func (r *Replay) Failed() (all, fragmented int) { return r.stats.failed, r.stats.fragmented }

// headerSize returns the units between the start of a block and the address that its user knows.
func (r *Replay) headerSize() int64 {
	if f, ok := r.allocator.(*Fit); ok {
		return f.opts.Header
	}
	return 0
}

// Named is a block with its name, "" for a hole.
type Named struct {
	Block
	Name string
}

// Blocks returns the current memory.
func (r *Replay) Blocks() []Named {
	var named []Named
	for _, b := range r.allocator.Blocks() {
		n := Named{Block: b}
		if b.Used {
			n.Name = r.nameByAddress[b.Start+r.headerSize()]
		}
		named = append(named, n)
	}
	return named
}

// Stats measures the current memory.
func (r *Replay) Stats() Stats { return Measure(r.allocator.Blocks()) }

// WriteMap draws the memory as text. Dots are holes.
func (r *Replay) WriteMap(w io.Writer, width int) error {
	var bars []draw.Bar
	for _, b := range r.Blocks() {
		if b.Used {
			bars = append(bars, draw.Bar{Label: b.Name, Start: b.Start, End: b.End()})
		} else {
			bars = append(bars, draw.Bar{Label: ".", Start: b.Start, End: b.End(), Fill: true})
		}
	}
	return draw.BarsOnAxis(w, bars, width, r.AddressText)
}

// rowsMax is the number of rows in a picture.
const rowsMax = 200

// SVG draws the memory after each step, one row for each. It carries out ops on r, which must be new.
func SVG(r *Replay, ops []Op, title string) *draw.Picture {
	const left, top, rowHeight, chartWidth = 190, 50, 34, 760
	stepsShown := min(len(ops), rowsMax)
	p := &draw.Picture{Width: left + chartWidth + 40, Height: float64(top + rowHeight*(stepsShown+1) + 50)}
	p.Text(left, 28, "start", 15, draw.Ink, title)

	initialBlocks := r.Blocks()
	memorySize := float64(initialBlocks[len(initialBlocks)-1].End())
	colours := map[string]int{}
	drawRow := func(i int, label string, colour string) {
		y := float64(top + rowHeight*i)
		p.Text(left-8, y+20, "end", 12, colour, label)
		lastLabelX := -1e9
		for _, b := range r.Blocks() {
			x := left + float64(b.Start)/memorySize*chartWidth
			w := max(0.5, float64(b.Size)/memorySize*chartWidth)
			if !b.Used {
				p.Box(x, y+4, w, rowHeight-14, draw.Empty, "")
			} else {
				if _, ok := colours[b.Name]; !ok {
					colours[b.Name] = len(colours)
				}
				p.Box(x, y+4, w, rowHeight-14, draw.Colour(colours[b.Name]), b.Name)
			}
			if x > lastLabelX+float64(7*len(r.AddressText(b.Start))) {
				p.Text(x, y+rowHeight-1, "start", 9, draw.Faint, r.AddressText(b.Start))
				lastLabelX = x
			}
		}
	}

	drawRow(0, "empty", draw.Ink)
	for i, op := range ops[:stepsShown] {
		s := r.Do(op)
		label := strings.TrimSpace(op.Verb + " " + op.Name)
		colour := draw.Ink
		if op.Verb == "allocate" {
			label += " " + r.Unit.Text(op.Size)
		}
		if s.Err != nil {
			label = label + ": fails"
			colour = draw.Alarm
		}
		drawRow(i+1, label, colour)
	}

	s := r.Stats()
	p.Text(left, p.Height-16, "start", 12, draw.Ink,
		fmt.Sprintf("free %s, holes %d, largest %s; external fragmentation %.1f%%, internal %.1f%%",
			r.Unit.Text(s.Free), s.Holes, r.Unit.Text(s.LargestHole), 100*s.External, 100*s.Internal))
	if stepsShown < len(ops) {
		p.Text(left+chartWidth, 28, "end", 12, draw.Alarm,
			fmt.Sprintf("the first %d of %d steps", stepsShown, len(ops)))
	}
	return p
}
