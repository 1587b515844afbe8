package simcmd

import (
	"fmt"
	"io"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/draw"
	"dfs/osmodel/paging"
)

func pagingSimulator() simulator {
	return simulator{
		kind:  "paging",
		short: "simulate page replacement",
		long: `Simulate page replacement in a memory of a few frames.

The trace is a list of page numbers, where a trailing w, as in 7w, marks a write. Pages may also be letters, or one
string of digits such as 0172327103. The first reference to a page counts as a fault.

clock starts at frame 0, and advances its hand after loading a page. lfu breaks ties by least recent use, and resets a
page's count on reload. If several pages are never used again, opt replaces the one in the lowest frame. working-set
keeps the pages of the last --window references.

With --page-bytes, the numbers are addresses, translated through a TLB and page tables; --gantt shows each
translation.`,
		addFlags: func(f *pflag.FlagSet) {
			human.Replacement.Flag(f, "policy", "fifo", "fifo|lru|clock|opt|lfu|second-chance|working-set")
			f.Int("frames", 3, "frames of memory")
			f.Int("window", 4, "working-set: window size in references")
			f.Int("curve", 0, "also count the faults with 1 to N frames")
			f.Int64("page-bytes", 0, "treat the trace as addresses, with this page size (a power of two)")
			memorySize.ApplyTo(f, "page-bytes")
			f.String("levels", "",
				"with --page-bytes: bits of each level of page tables, as in 10,10 (default one level)")
			f.Int("tlb", 0, "with --page-bytes: number of TLB entries, replaced by LRU")
			f.Float64("memory-time", 200, "access time without a page fault, in ns")
			f.Float64("fault-time", 8e6, "access time with a page fault, in ns")
		},
		traceFlags: traceFlagRules{
			settings: []string{"policy", "frames", "window", "curve", "page-bytes", "levels", "tlb", "memory-time",
				"fault-time"},
			algorithm: "policy",
			applies: func(setting, policy string) bool {
				if policy == "working-set" {
					return !slices.Contains(fixedFramesFlags, setting)
				}
				return setting != "window"
			},
			ofProblem: []string{"frames", "page-bytes", "levels", "tlb", "memory-time", "fault-time"},
		},
		solve: solvePaging,
	}
}

// fixedFramesFlags need a fixed number of frames, which the working-set policy does not have.
var fixedFramesFlags = []string{"frames", "curve", "levels", "tlb"}

type pagingResult struct {
	Schema     int          `json:"schema"`
	Policy     string       `json:"policy"`
	Frames     int          `json:"frames"`
	Faults     int          `json:"faults"`
	Hits       int          `json:"hits"`
	WriteBacks int          `json:"write_backs"`
	Access     float64      `json:"effective_access_ns"`
	Steps      []pagingStep `json:"steps"`
	Curve      []int        `json:"curve,omitempty"`
	TLBHits    *int         `json:"tlb_hits,omitempty"`
	Accesses   int          `json:"memory_accesses,omitempty"` // with accesses to tables
	Tables     int          `json:"page_tables,omitempty"`

	Labels paging.Labels `json:"page_names,omitempty"` // by the numbers in Steps
}

type pagingStep struct {
	Page      int64  `json:"page"`
	Fault     bool   `json:"fault"`
	Evicted   *int64 `json:"evicted"`
	Frame     *int   `json:"frame,omitempty"`
	Write     bool   `json:"write"`
	WriteBack bool   `json:"write_back"`
	Size      int    `json:"set_size,omitempty"` // of the working set
	Logical   *int64 `json:"address,omitempty"`
	Physical  *int64 `json:"physical,omitempty"`
	TLBHit    *bool  `json:"tlb_hit,omitempty"`
}

func solvePaging(flags *pflag.FlagSet, text string) (_ *simulationOutput, err error) {
	var p paging.Problem
	if flags.Changed("page-bytes") {
		p.Refs, p.Notes, err = paging.ReadTraceNotes(strings.NewReader(text))
	} else {
		p, err = paging.ReadProblem(strings.NewReader(text))
	}
	if err != nil {
		return nil, err
	}
	s, err := replacePages(flags, p.Refs, p.Labels)
	if err != nil {
		return nil, err
	}
	s.notes = append(p.Notes, lookalikeNotes("pages", p.Labels, func(name string) string { return name })...)
	s.inputTable = func() *problemInputTable { return pagingInputTable(flags, p) }
	return s, nil
}

func replacePages(flags *pflag.FlagSet, addresses []paging.Ref, labels paging.Labels) (*simulationOutput, error) {
	policy, _ := flags.GetString("policy")
	frames, _ := flags.GetInt("frames")
	refs, err := pagesOf(flags, addresses)
	if err != nil {
		return nil, err
	}

	if policy == "working-set" {
		return solveWorkingSet(flags, refs, labels)
	}
	if flags.Changed("window") {
		return nil, fmt.Errorf("--window does not apply to %s", policy)
	}
	if !slices.Contains(paging.Names, paging.Name(policy)) {
		return nil, fmt.Errorf("unknown policy %q, want one of %v, working-set", policy, paging.Names)
	}

	r, err := paging.Simulate(refs, frames, paging.Name(policy))
	if err != nil {
		return nil, err
	}

	doc := pagingResult{
		Schema:     1,
		Policy:     policy,
		Frames:     frames,
		Faults:     r.Faults,
		Hits:       r.Hits,
		WriteBacks: r.WriteBacks,
		Labels:     labels,
	}
	r.Labels = labels
	for _, s := range r.Steps {
		p := pagingStep{Page: s.Page, Fault: s.Fault, Frame: &s.Frame, Write: s.Write, WriteBack: s.WriteBack}
		if s.Replaced {
			p.Evicted = &s.Evicted
		}
		doc.Steps = append(doc.Steps, p)
	}

	doc.Access, err = accessTime(flags, r.Faults, len(refs))
	if err != nil {
		return nil, err
	}

	if n, _ := flags.GetInt("curve"); flags.Changed("curve") {
		if n < 1 || n > 1000 {
			return nil, fmt.Errorf("--curve %d: 1 to 1000", n)
		}
		doc.Curve, err = paging.FaultCurve(refs, n, paging.Name(policy))
		if err != nil {
			return nil, err
		}
	}

	title := fmt.Sprintf("%s, %s", policy, cli.Count(frames, "frame"))
	chart := func(w io.Writer) { _ = r.WriteTable(w, chartWidth) }
	var tlbs [][]paging.Mapping // after each of the first accesses
	if flags.Changed("page-bytes") {
		translations, err := translateAddresses(flags, r, addresses, &doc, func(s *paging.Space) {
			if flags.Changed("scenes") && flags.Changed("tlb") && len(tlbs) < scenesMax {
				tlbs = append(tlbs, s.TLB())
			}
		})
		if err != nil {
			return nil, err
		}
		table := chart
		chart = func(w io.Writer) { writeTranslations(w, translations); table(w) }
	}

	return &simulationOutput{
		jsonDoc:     doc,
		writeText:   func(w io.Writer) { writePagingResult(w, title, doc) },
		writeChart:  chart,
		drawPicture: func() *draw.Picture { return r.SVG(title) },
		addScenes:   func(anim *solutionAnimation) { addPagingScenes(anim, refs, doc, tlbs, title) },
		stepCount:   len(r.Steps),
		writeStep: func(w io.Writer, i int) {
			part := r
			part.Steps = r.Steps[:i+1]
			writePagingStep(w, doc.Steps[i], labels)
			_ = part.WriteTable(w, chartWidth)
		},
		question:       fmt.Sprintf("Policy %s. How many page faults are there?", title),
		expectedAnswer: strconv.Itoa(r.Faults),
		checkAnswer:    expectWords([]string{strconv.Itoa(r.Faults)}),
	}, nil
}

// pagesOf returns the pages of the trace, or those of its addresses.
func pagesOf(flags *pflag.FlagSet, addresses []paging.Ref) ([]paging.Ref, error) {
	if flags.Changed("page-bytes") {
		size, _ := flags.GetInt64("page-bytes")
		return paging.Pages(addresses, size)
	}
	for _, flagName := range []string{"levels", "tlb"} {
		if flags.Changed(flagName) {
			return nil, fmt.Errorf("--%s needs --page-bytes: page numbers are not translated", flagName)
		}
	}
	return addresses, nil
}

// translateAddresses sends the addresses through TLB and tables, and adds the results to doc.
func translateAddresses(flags *pflag.FlagSet, r paging.Result, addresses []paging.Ref, doc *pagingResult,
	observe func(*paging.Space)) ([]paging.Translated, error) {
	size, _ := flags.GetInt64("page-bytes")
	tlb, _ := flags.GetInt("tlb")
	levels, err := levelBits(flags, r)
	if err != nil {
		return nil, err
	}

	translations, space, err := r.WatchTranslation(addresses, size, levels, tlb, observe)
	if err != nil {
		return nil, err
	}

	doc.TLBHits = new(int)
	doc.Tables = space.Tables()
	for i := range translations {
		t := &translations[i]
		doc.Steps[i].Logical = &t.Logical
		doc.Steps[i].Physical = &t.Physical
		doc.Steps[i].TLBHit = &t.TLBHit
		doc.Accesses += t.Accesses
		if t.TLBHit {
			*doc.TLBHits++
		}
	}

	memory, _ := flags.GetFloat64("memory-time")
	fault, _ := flags.GetFloat64("fault-time")
	doc.Access = paging.MeanAccess(translations, memory, fault)
	return translations, nil
}

// levelBits reads --levels. Without the flag, one level has all pages of r.
func levelBits(flags *pflag.FlagSet, r paging.Result) (levels []int, err error) {
	list, _ := flags.GetString("levels")
	if list == "" {
		maxBits := 1
		for _, s := range r.Steps {
			maxBits = max(maxBits, bits.Len64(uint64(s.Page)))
		}
		return []int{maxBits}, nil
	}
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil {
			return nil, fmt.Errorf("--levels %s: %q is not a whole number", list, word)
		}
		levels = append(levels, n)
	}
	return levels, nil
}

// writeTranslations prints the translation of each address.
func writeTranslations(out io.Writer, translations []paging.Translated) {
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "ADDRESS\tPAGE\tTABLES\tOFFSET\tTLB\tFRAME\tPHYSICAL\tACCESSES")
	for _, t := range translations {
		tlbResult := "miss"
		if t.Fault {
			tlbResult = "fault"
		} else if t.TLBHit {
			tlbResult = "hit"
		}
		fmt.Fprintf(w, "%d\t%d\t%s\t%d\t%s\t%d\t%d\t%d\n", t.Logical, t.Page, formatVector(t.Indices), t.Offset,
			tlbResult, t.Frame, t.Physical, t.Accesses)
	}
	fmt.Fprintln(w)
	_ = w.Flush()
}

func accessTime(flags *pflag.FlagSet, faults, refs int) (float64, error) {
	memory, _ := flags.GetFloat64("memory-time")
	fault, _ := flags.GetFloat64("fault-time")
	if !(memory >= 0 && memory < 1e15 && fault >= 0 && fault < 1e15) {
		return 0, fmt.Errorf("--memory-time %v and --fault-time %v: 0 to 1e15 ns", memory, fault)
	}
	return paging.EffectiveAccess(float64(faults)/float64(refs), memory, fault), nil
}

func writePagingStep(w io.Writer, s pagingStep, labels paging.Labels) {
	fmt.Fprintf(w, "page %s: ", labels.Text(s.Page))
	switch {
	case s.Fault:
		fmt.Fprint(w, "a fault")
	default:
		fmt.Fprint(w, "a hit")
	}
	if s.Evicted != nil {
		fmt.Fprintf(w, ", page %s goes", labels.Text(*s.Evicted))
	}
	if s.WriteBack {
		fmt.Fprint(w, ", written back")
	}
	fmt.Fprintln(w)
}

// formatNanoseconds returns a time in a readable unit.
func formatNanoseconds(ns float64) string {
	switch {
	case ns >= 1e6:
		return fmt.Sprintf("%.6g ms", ns/1e6)
	case ns >= 1e3:
		return fmt.Sprintf("%.6g µs", ns/1e3)
	}
	return fmt.Sprintf("%.6g ns", ns)
}

func writePagingResult(w io.Writer, title string, d pagingResult) {
	fmt.Fprintf(w, "%s: %s, %s\n", title, cli.Count(d.Faults, "fault"), cli.Count(d.Hits, "hit"))
	fmt.Fprintf(w, "%s of dirty pages; effective access time %s\n", cli.Count(d.WriteBacks, "write-back"),
		formatNanoseconds(d.Access))
	if d.TLBHits != nil {
		fmt.Fprintf(w, "TLB: %s of %d; %d accesses to memory, %s\n", cli.Count(*d.TLBHits, "hit"),
			len(d.Steps), d.Accesses, cli.Count(d.Tables, "page table"))
	}

	if d.Curve == nil {
		return
	}
	fmt.Fprintln(w, "FRAMES\tFAULTS")
	for i, n := range d.Curve {
		note := ""
		if i > 0 && n > d.Curve[i-1] {
			note = "more frames, more faults: Belady's anomaly"
		}
		fmt.Fprintf(w, "%d\t%d\t%s\n", i+1, n, note)
	}
}

func solveWorkingSet(flags *pflag.FlagSet, refs []paging.Ref, labels paging.Labels) (*simulationOutput, error) {
	window, _ := flags.GetInt("window")
	for _, flagName := range fixedFramesFlags {
		if flags.Changed(flagName) {
			return nil, fmt.Errorf("--%s does not apply to working-set", flagName)
		}
	}

	steps, err := paging.WorkingSet(refs, window)
	if err != nil {
		return nil, err
	}

	doc := pagingResult{Schema: 1, Policy: "working-set", Labels: labels}
	for i, s := range steps {
		p := pagingStep{Page: s.Page, Fault: s.Fault, Write: refs[i].Write, Size: s.Size}
		if s.Fault {
			doc.Faults++
		} else {
			doc.Hits++
		}
		if len(s.Dropped) > 0 {
			p.Evicted = &s.Dropped[0]
		}
		doc.Frames = max(doc.Frames, s.Size)
		doc.Steps = append(doc.Steps, p)
	}

	doc.Access, err = accessTime(flags, doc.Faults, len(refs))
	if err != nil {
		return nil, err
	}

	title := fmt.Sprintf("working-set, window %d, up to %d frames", window, doc.Frames)
	return &simulationOutput{
		jsonDoc:     doc,
		writeText:   func(w io.Writer) { writePagingResult(w, title, doc) },
		writeChart:  func(w io.Writer) { writeWorkingSetTable(w, refs, labels, window, len(refs)) },
		drawPicture: func() *draw.Picture { return workingSetPicture(title, doc) },
		addScenes:   func(anim *solutionAnimation) { addWorkingSetScenes(anim, steps, doc, window) },
		stepCount:   len(steps),
		writeStep: func(w io.Writer, i int) {
			writePagingStep(w, doc.Steps[i], labels)
			writeWorkingSetTable(w, refs, labels, window, i+1)
		},
		question: fmt.Sprintf("Policy %s. How many page faults are there?",
			fmt.Sprintf("working-set, window %d", window)),
		expectedAnswer: strconv.Itoa(doc.Faults),
		checkAnswer:    expectWords([]string{strconv.Itoa(doc.Faults)}),
	}, nil
}

// writeWorkingSetTable lists the set after each of the last references up to number n, the most recently used page
// first.
func writeWorkingSetTable(out io.Writer, refs []paging.Ref, labels paging.Labels, window, n int) {
	const linesMax = 40 // lines
	w := tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "PAGE\tSIZE\tSET")
	for i := max(0, n-linesMax); i < n; i++ {
		var set []int64
		for k := i; k >= 0 && k > i-window; k-- {
			if !slices.Contains(set, refs[k].Page) {
				set = append(set, refs[k].Page)
			}
		}
		fmt.Fprintf(w, "%s\t%d\t%s\n", labels.Text(refs[i].Page), len(set),
			strings.Join(formatEach(set, labels.Text), " "))
	}
	_ = w.Flush()
}

// workingSetPicture draws the size of the set as columns. Faults are red.
func workingSetPicture(title string, d pagingResult) *draw.Picture {
	const left, base, width = 60, 260, 22
	shown := d.Steps[:min(len(d.Steps), 400)]
	p := &draw.Picture{Width: max(420, left+width*float64(len(shown))+40), Height: base + 60}
	p.Text(left, 28, "start", 15, draw.Ink, title)
	unit := 190 / float64(max(1, d.Frames))
	for i, s := range shown {
		fill := draw.Good
		if s.Fault {
			fill = draw.Alarm
		}
		x, h := left+width*float64(i), unit*float64(s.Size)
		p.Box(x, base-h, width, h, fill, strconv.Itoa(s.Size))
		p.Text(x+width/2, base+18, "middle", 12, draw.Ink, d.Labels.Text(s.Page))
	}
	p.Text(left, base+44, "start", 12, draw.Ink,
		fmt.Sprintf("pages in the set after each reference; %d faults (red), %d hits (green)", d.Faults, d.Hits))
	return p
}
