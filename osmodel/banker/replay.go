package banker

import (
	"io"
	"slices"
	"strings"
	"unicode"

	"dfs/osmodel/trace"
)

// Problem is a trace: the total of each type, and the operations that follow.
type Problem struct {
	Total []int64
	Ops   []Op
}

// Op is a line after the first.
type Op struct {
	Verb      string // process, request, release, exit
	ID        string
	Max       []int64 // of process
	Allocated []int64 // of process
	Amount    []int64 // of request and release
}

// ReadTrace reads a problem with m types of resources:
//
//	total R1 ... Rm
//	process ID max R1 ... Rm allocated R1 ... Rm
//	request ID R1 ... Rm
//	release ID R1 ... Rm
//	exit ID
//
// The total comes first and once. "available R1 ... Rm" may stand for it: the units that no process of the trace is
// allocated. The processes may also be a table with a header, as in the textbooks: Process, Allocation, Max or Need,
// and Available or Total. If the numbers of a single resource could be vectors without spaces, such as 753, the word
// "units" must follow one of them. Mistakes in the trace are errors of type *trace.Error. Operations that the bank
// refuses are results instead.
func ReadTrace(r io.Reader) (Problem, error) {
	text, err := trace.Text(r)
	if err != nil {
		return Problem{}, err
	}
	lines, err := trace.Form{}.Read(strings.NewReader(withoutUnits(text))) // a title has no digit, each other line has
	if err != nil {
		return Problem{}, err
	}

	p, parseErr := parseProblem(lines)
	if parseErr == nil {
		return p, rejectPacked(text, lines, p, true)
	}

	lines, err = tableLines(text)
	if err != nil {
		return Problem{}, err
	}
	if lines == nil {
		return Problem{}, parseErr
	}
	if p, err = parseProblem(lines); err != nil {
		return Problem{}, err
	}
	return p, rejectPacked(text, lines, p, true)
}

func parseProblem(lines []trace.Line) (p Problem, err error) {
	for _, l := range lines {
		verb := strings.ToLower(l.Words[0])
		args := splitAtCommas(l.Words[1:])
		isTotal := verbOf(verb) == "total" || verbOf(verb) == "available"
		if isTotal != (p.Total == nil) {
			return Problem{}, l.Errorf("the total of each type comes first, and once; or else what is available")
		}

		if isTotal {
			if len(args) == 0 || len(args) > MaxTypes {
				return Problem{}, l.Errorf("%d types of resources, want 1 to %d", len(args), MaxTypes)
			}
			p.Total, err = parseVector(l, args, len(args))
			if err != nil {
				return Problem{}, err
			}
			continue
		}

		op, err := parseOp(l, verb, args, len(p.Total))
		if err != nil {
			return Problem{}, err
		}
		p.Ops = append(p.Ops, op)
	}

	if p.Total == nil {
		return Problem{}, trace.Errorf("no total in it: the first line is total R1 R2 ...")
	}
	if verbOf(lines[0].Words[0]) == "available" {
		p.Total, err = parseVector(lines[0], formatVector(plus(p.Total, p.allocated())), len(p.Total))
	}
	return p, err
}

// allocated returns the units that all processes have when they register. A sum stops just above trace.MaxNumber.
func (p Problem) allocated() []int64 {
	sum := make([]int64, len(p.Total))
	for _, op := range p.Ops {
		for k, n := range op.Allocated {
			sum[k] = min(sum[k]+n, trace.MaxNumber+1)
		}
	}
	return sum
}

// GivenAvailable returns the available units if text, the trace of p, states them. Otherwise it returns nil.
func GivenAvailable(text string, p Problem) []int64 {
	t, _ := readTable(text) // a trace that is no table has only lines with a verb
	inColumn := func(l trace.Line) bool {
		return t.Header.Words != nil && (l.Word(availableColumn) != "" || verbOf(l.Word(verbColumn)) == "available")
	}
	onOwnLine := func(l trace.Line) bool { return verbOf(l.Word(0)) == "available" }
	if !slices.ContainsFunc(t.Lines, inColumn) && !slices.ContainsFunc(t.verbLines, onOwnLine) {
		return nil
	}

	available := slices.Clone(p.Total)
	for k, n := range p.allocated() {
		available[k] -= n
	}
	return available
}

// splitAtCommas cuts words at their commas: people also write vectors as 7,5,3.
func splitAtCommas(words []string) (parts []string) {
	for _, w := range words {
		if strings.ContainsFunc(w, unicode.IsLetter) {
			parts = append(parts, w)
		} else {
			parts = append(parts, strings.Split(w, ",")...)
		}
	}
	return parts
}

func parseOp(l trace.Line, verb string, args []string, typeCount int) (op Op, err error) {
	op.Verb = verb
	if len(args) == 0 {
		return op, l.Errorf("want process, request, release or exit, and an ID")
	}
	op.ID, err = l.Name(args[0], "ID")
	if err != nil {
		return op, err
	}
	args = args[1:]

	switch verb {
	case "process":
		if len(args) == 4 && isPackedVector(args[1:2], typeCount) {
			return op, packedError(l, args[1])
		}
		if len(args) != 2*typeCount+2 || !strings.EqualFold(args[0], "max") ||
			!strings.EqualFold(args[typeCount+1], "allocated") {
			return op, l.Errorf("want process ID max and %d numbers, allocated and %d numbers", typeCount, typeCount)
		}
		op.Max, err = parseVector(l, args[1:typeCount+1], typeCount)
		if err != nil {
			return op, err
		}
		op.Allocated, err = parseVector(l, args[typeCount+2:], typeCount)
	case "request", "release":
		op.Amount, err = parseVector(l, args, typeCount)
	case "exit":
		_, err = parseVector(l, args, 0)
	default:
		err = l.Errorf("%q is none of process, request, release, exit", verb)
	}
	return op, err
}

func parseVector(l trace.Line, words []string, length int) ([]int64, error) {
	if isPackedVector(words, length) {
		return nil, packedError(l, words[0])
	}
	if len(words) != length {
		return nil, l.Errorf("%d numbers, want %d", len(words), length)
	}
	v := make([]int64, length)
	for i, w := range words {
		var err error
		v[i], err = l.Number64(w, "R", 0)
		if err != nil {
			return nil, err
		}
	}
	return v, nil
}

// Step is the result of an operation.
type Step struct {
	Op      Op
	Outcome Outcome  // of a request; Granted for other operations, 0 with Err
	Err     error    // the error of the bank
	Woken   []string // processes whose waiting requests were granted, in order
	Safe    []string // a safe sequence afterwards; nil: the state is unsafe, or the request was denied
}

// Do carries out an operation.
func (b *Bank) Do(op Op) Step {
	s := Step{Op: op, Outcome: Granted}
	var woken []Request
	switch op.Verb {
	case "process":
		s.Err = b.Register(op.ID, op.Max, op.Allocated)
	case "request":
		s.Outcome, s.Err = b.Request(op.ID, op.Amount)
	case "release":
		woken, s.Err = b.Release(op.ID, op.Amount)
	case "exit":
		woken, s.Err = b.Exit(op.ID)
	}

	for _, r := range woken {
		s.Woken = append(s.Woken, r.ID)
	}
	if s.Err != nil {
		s.Outcome = 0
	}
	if s.Outcome != Denied {
		s.Safe, _ = b.Safe()
	}
	return s
}

// Clone returns an independent copy.
func (b *Bank) Clone() *Bank {
	return &Bank{b.total, slices.Clone(b.available), b.Processes(), slices.Clone(b.waitingRequests)}
}
