package simcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/alloc"
	"dfs/osmodel/draw"
	"dfs/osmodel/trace"
)

// memorySize is the kind of flags that take the sizes of traces.
var memorySize = human.CountBy(trace.PlainSize)

func memSimulator() simulator {
	return simulator{
		kind:  "mem",
		short: "allocate and free blocks of memory",
		long: `Simulate a memory allocator.

Each line of the trace is one of:
  allocate NAME SIZE
  free NAME
  compact

Addresses start at 0. --size N gives one memory, while --holes 100,500,200 gives several holes, in that order and one
unit apart. Ties go to the lowest address, and next fit continues after the last allocation. A freed block merges with
its free neighbours. Buddy blocks are powers of two, at least 1. slab allocates objects of size --object from slabs of
--per-slab objects.

Sizes may have a unit, as in 212K. K, KB and KiB all mean 1024, and M, G and T follow that pattern. The output then
uses that unit, with no gap between holes. A plain list of sizes allocates P1, P2, ...`,
		addFlags: func(f *pflag.FlagSet) {
			human.Fit.Flag(f, "fit", "first", "first|best|worst|next|buddy|tlsf|slab")
			f.Int64("size", 1024, "memory size in units")
			f.String("holes", "", "sizes of several holes, separated by commas or spaces, instead of --size")
			f.Int64("align", 1, "fits: alignment of addresses and sizes, a power of two")
			f.Int64("header", 0, "fits: header size of each block")
			f.Int64("object", 32, "slab: object size")
			f.Int("per-slab", 4, "slab: objects per slab")
			memorySize.ApplyTo(f, "size", "align", "header", "object")
		},
		traceFlags: traceFlagRules{
			settings:  []string{"fit", "size", "holes", "align", "header", "object", "per-slab"},
			algorithm: "fit",
			applies: func(setting, fit string) bool {
				// Without its holes the problem would be another one, so they stay and are refused.
				return setting == "holes" || ownedBy(memFlagAllocators)(setting, fit)
			},
			ofProblem: []string{"size", "holes", "align", "header"},
		},
		solve: solveMem,
	}
}

type allocatorSimResult struct {
	Schema        int                `json:"schema"`
	Fit           string             `json:"fit"`
	Steps         []allocatorSimStep `json:"steps"`
	Fragmentation memFragmentation   `json:"fragmentation"`
	Failed        int                `json:"failed"`
	Slabs         *slabCounts        `json:"slabs,omitempty"` // only for slab
}

type slabCounts struct {
	Full    int `json:"full"`
	Partial int `json:"partial"`
	Empty   int `json:"empty"`
}

type allocatorSimStep struct {
	Op      string  `json:"op"`
	Name    string  `json:"name"`
	Size    *int64  `json:"size"`
	Hole    *int64  `json:"hole"`
	Address *int64  `json:"address"`
	Error   *string `json:"error"`
	Block   *int64  `json:"block"` // size of the allocated block
}

type memFragmentation struct {
	External    float64 `json:"external"`
	Internal    float64 `json:"internal"`
	LargestHole int64   `json:"largest_hole"`
	Holes       int     `json:"holes"`
	Free        int64   `json:"free"`
}

// memFlagAllocators lists the allocators that have a flag. For others the flag is a usage error.
var memFlagAllocators = map[string][]alloc.Name{
	"holes":    fitAllocators,
	"align":    fitAllocators,
	"header":   fitAllocators,
	"object":   {slabAllocator},
	"per-slab": {slabAllocator},
}

var fitAllocators = []alloc.Name{alloc.First, alloc.Best, alloc.Worst, alloc.Next}

const slabAllocator alloc.Name = "slab"

// allocatorFactory returns a function that makes a new allocator as the flags describe it.
func allocatorFactory(flags *pflag.FlagSet) (newAllocator func() alloc.Allocator, title string, err error) {
	name, _ := flags.GetString("fit")
	fit := alloc.Name(name)
	if known := append(slices.Clone(alloc.Names), slabAllocator); !slices.Contains(known, fit) {
		return nil, "", fmt.Errorf("unknown fit %q, want one of %v", name, known)
	}

	flags.Visit(func(flag *pflag.Flag) {
		if owners, ok := memFlagAllocators[flag.Name]; ok && !slices.Contains(owners, fit) {
			err = cmp.Or(err, fmt.Errorf("--%s does not apply to %s", flag.Name, fit))
		}
	})
	if err != nil {
		return nil, "", err
	}

	size, _ := flags.GetInt64("size")
	factory := func(build func() (alloc.Allocator, error), title string) (func() alloc.Allocator, string, error) {
		// The first build only checks the flags, so that the later ones cannot fail.
		_, err := build()
		return func() alloc.Allocator { a, _ := build(); return a }, title, err
	}

	switch fit {
	case alloc.Buddy, alloc.TLSF:
		return factory(func() (alloc.Allocator, error) { return alloc.New(fit, size) }, name)
	case slabAllocator:
		object, _ := flags.GetInt64("object")
		perSlab, _ := flags.GetInt("per-slab")
		return factory(func() (alloc.Allocator, error) { return alloc.NewSlab(size, object, perSlab) },
			fmt.Sprintf("slabs of %d objects of %d", perSlab, object))
	}

	regions, opts, err := parseRegions(flags, size)
	if err != nil {
		return nil, "", err
	}

	title = name + " fit"
	if opts.Align > 1 {
		title += fmt.Sprintf(", aligned to %d", opts.Align)
	}
	if opts.Header > 0 {
		title += fmt.Sprintf(", headers of %d", opts.Header)
	}
	return factory(func() (alloc.Allocator, error) { return alloc.NewFit(fit, regions, opts) }, title)
}

// parseRegions reads the flags of the fits.
func parseRegions(flags *pflag.FlagSet, size int64) (regions []int64, opts alloc.Options, err error) {
	opts.Align, _ = flags.GetInt64("align")
	opts.Header, _ = flags.GetInt64("header")
	if opts.Align < 1 {
		return nil, opts, fmt.Errorf("--align %d: a power of two", opts.Align)
	}

	if !flags.Changed("holes") {
		return []int64{size}, opts, nil
	}
	if flags.Changed("size") {
		return nil, opts, fmt.Errorf("--size and --holes exclude each other")
	}

	list, _ := flags.GetString("holes")
	for _, word := range holeSizes(list) {
		n, err := strconv.ParseInt(trace.PlainSize(strings.TrimSpace(word)), 10, 64)
		if err != nil {
			return nil, opts, fmt.Errorf("--holes %s: %q is not a whole number, or a size such as 212K", list, word)
		}
		regions = append(regions, n)
	}
	return regions, opts, nil
}

func solveMem(flags *pflag.FlagSet, text string) (*simulationOutput, error) {
	newAllocator, title, err := allocatorFactory(flags)
	if err != nil {
		return nil, err
	}
	ops, err := alloc.ReadTrace(strings.NewReader(text))
	if err != nil {
		return nil, err
	}

	holes, _ := flags.GetString("holes")
	unit := smallestUnit(text + "\n" + holes)
	replay := func(a alloc.Allocator) *alloc.Replay {
		r := alloc.NewReplay(a)
		r.Unit = unit
		return r
	}

	memory := newAllocator()
	r := replay(memory)
	name, _ := flags.GetString("fit")
	doc := allocatorSimResult{Schema: 1, Fit: name}
	var addresses, addressesInUnits []string
	for _, op := range ops {
		s := r.Do(op)
		doc.Steps = append(doc.Steps, newAllocatorSimStep(s))
		if op.Verb == "allocate" && s.Err == nil {
			addresses = append(addresses, strconv.FormatInt(s.Address, 10))
			addressesInUnits = append(addressesInUnits, r.AddressText(s.Address))
		} else if op.Verb == "allocate" {
			addresses = append(addresses, "-")
			addressesInUnits = append(addressesInUnits, "-")
		}
	}

	stats := r.Stats()
	doc.Fragmentation = memFragmentation{stats.External, stats.Internal, stats.LargestHole, stats.Holes, stats.Free}
	if s, ok := memory.(*alloc.Slab); ok {
		full, partial, empty := s.Lists()
		doc.Slabs = &slabCounts{full, partial, empty}
	}
	var fragmentationFailures int
	doc.Failed, fragmentationFailures = r.Failed()
	notes := lookalikeNotes("blocks", ops, func(op alloc.Op) string { return op.Name })
	return &simulationOutput{
		notes:       append(notes, unitNotes(holes, text)...),
		jsonDoc:     doc,
		writeText:   func(w io.Writer) { writeMemResult(w, r, title, doc, fragmentationFailures) },
		writeChart:  func(w io.Writer) { writeMemChart(w, replay(newAllocator()), ops) },
		drawPicture: func() *draw.Picture { return alloc.SVG(replay(newAllocator()), ops, title) },
		inputTable:  func() *problemInputTable { return memInputTable(ops, unit) },
		addScenes: func(anim *solutionAnimation) {
			anim.LargestHole = unit.Text(stats.LargestHole)
			align, _ := flags.GetInt64("align")
			addMemScenes(anim, replay(newAllocator()), ops, title, gapNote(holes, align, unit))
		},
		stepCount: len(ops),
		writeStep: func(w io.Writer, i int) {
			r := replay(newAllocator())
			var last alloc.Step
			for _, op := range ops[:i+1] {
				last = r.Do(op)
			}
			writeMemStep(w, r, newAllocatorSimStep(last))
			_ = r.WriteMap(w, chartWidth)
			fmt.Fprintln(w, formatFreeMemory(r))
		},
		question: fmt.Sprintf("%s. At which address does each allocation begin, in order? - where it fails.\n"+
			"Answer with numbers and -, separated by commas.", title),
		expectedAnswer: strings.Join(addresses, ","),
		answerInUnits:  strings.Join(addressesInUnits, ","),
		checkAnswer: func(answer string) bool {
			return expectWords(addresses)(answer) || sameSizes(answer, addressesInUnits, unit)
		},
	}, nil
}

// writeMemChart draws the memory after every step.
func writeMemChart(w io.Writer, r *alloc.Replay, ops []alloc.Op) {
	for i, op := range ops {
		if i > 0 {
			fmt.Fprintln(w)
		}
		writeMemStep(w, r, newAllocatorSimStep(r.Do(op)))
		_ = r.WriteMap(w, chartWidth)
	}
}

func newAllocatorSimStep(s alloc.Step) allocatorSimStep {
	m := allocatorSimStep{Op: s.Verb, Name: s.Name}
	if s.Verb == "allocate" || s.Size > 0 {
		m.Size = &s.Size
	}
	if s.Err != nil {
		text := s.Err.Error()
		m.Error = &text
		return m
	}
	switch s.Verb {
	case "allocate":
		m.Hole = &s.Grant.Hole
		m.Address = &s.Address
		m.Block = &s.Grant.Block
	case "free":
		m.Address = &s.Address
	}
	return m
}

func formatFreeMemory(r *alloc.Replay) string {
	stats := r.Stats()
	return fmt.Sprintf("free %s in %s, the largest %s", r.Unit.Text(stats.Free), cli.Count(stats.Holes, "hole"),
		r.Unit.Text(stats.LargestHole))
}

func writeMemStep(w io.Writer, r *alloc.Replay, s allocatorSimStep) {
	fmt.Fprint(w, strings.TrimSpace(s.Op+" "+s.Name))
	if s.Size != nil {
		fmt.Fprintf(w, " %s", r.Unit.Text(*s.Size))
	}
	switch {
	case s.Error != nil:
		fmt.Fprintf(w, "\tfails: %s\n", *s.Error)
	case s.Hole != nil:
		fmt.Fprintf(w, "\tat %s, from the hole of %s", r.AddressText(*s.Address), r.Unit.Text(*s.Hole))
		if *s.Block != *s.Size {
			fmt.Fprintf(w, ", takes %s", r.Unit.Text(*s.Block))
		}
		fmt.Fprintln(w)
	case s.Address != nil:
		fmt.Fprintf(w, "\tfrom %s\n", r.AddressText(*s.Address))
	default:
		fmt.Fprintln(w)
	}
}

func writeMemResult(w io.Writer, r *alloc.Replay, title string, d allocatorSimResult, fragmentationFailures int) {
	fr := d.Fragmentation
	fmt.Fprintf(w, "%s: %d of %d steps fail\n", title, countFailures(d), len(d.Steps))
	for _, s := range d.Steps {
		writeMemStep(w, r, s)
	}
	fmt.Fprintf(w, "%s; external fragmentation %.1f%%, internal %.1f%%\n",
		formatFreeMemory(r), 100*fr.External, 100*fr.Internal)
	if d.Slabs != nil {
		fmt.Fprintf(w, "slabs: %d full, %d partial, %d empty\n", d.Slabs.Full, d.Slabs.Partial, d.Slabs.Empty)
	}
	if fragmentationFailures > 0 {
		fmt.Fprintf(w, "%s failed although as much was free in all\n", cli.Count(fragmentationFailures, "request"))
	}
}

func countFailures(d allocatorSimResult) (n int) {
	for _, s := range d.Steps {
		if s.Error != nil {
			n++
		}
	}
	return n
}
