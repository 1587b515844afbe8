package banker

import (
	"fmt"

	"dfs/osmodel/trace"
)

// TableFacts returns the lines for ReadSnapshot that a table of Allocation, Request, and Available or Total stands for.
// It returns nil if text is no such table. Lines such as "request P2 0 0 1" add to the requests.
func TableFacts(text string) ([]trace.Line, error) {
	t, err := readTable(text)
	if h := t.Header; h.Word(allocatedColumn) == "" || h.Word(amountColumn) == "" || h.Word(verbColumn) != "" {
		return nil, nil
	}
	hasTotals := t.Header.Word(availableColumn)+t.Header.Word(totalColumn) != "" || len(t.verbLines) > 0
	// cells of Holds name resources
	if !hasTotals && !trace.Like(t.Header.Word(allocatedColumn), "allocation", "alloc") {
		return nil, t.rejectPackedNames()
	}
	if err != nil {
		return nil, err
	}

	lines, err := t.traceLines(func(l trace.Line, allocated []int64) ([]int64, error) {
		return parseVectorCell(l, amountColumn, allocated) // there are no claims, but each row needs a request
	})
	if err != nil {
		return nil, err
	}

	facts, err := t.toFacts(text, lines)
	if err != nil {
		return nil, err
	}
	_, err = parseSnapshot(facts)
	return facts, err
}

// toFacts converts the trace that t stands for.
func (t parsedInputTable) toFacts(text string, lines []trace.Line) (facts []trace.Line, err error) {
	p, err := parseProblem(lines)
	if err != nil {
		return nil, err
	}
	if err := rejectPacked(text, lines, p, false); err != nil {
		return nil, err
	}

	names := t.resourceNames(len(p.Total))
	seenProcesses := map[string]bool{}
	addFact := func(l trace.Line, words ...string) { facts = append(facts, trace.Line{Number: l.Number, Words: words}) }
	for k, n := range p.Total {
		addFact(lines[0], names[k], "has", fmt.Sprint(n))
	}

	for i, op := range p.Ops {
		l := lines[i+1]
		verb := "wants"
		units := op.Amount
		switch {
		case op.Verb == "process" && seenProcesses[op.ID]:
			return nil, l.Errorf("process %s is there already", op.ID)
		case op.Verb == "process":
			seenProcesses[op.ID] = true
			verb = "holds"
			units = op.Allocated
			if isZero(units) { // it still belongs to the answer
				addFact(l, op.ID, verb, names[0], "0")
			}
		case op.Verb != "request" || !seenProcesses[op.ID]:
			return nil, l.Errorf("want a request by a process of the table")
		}

		for k, n := range units {
			if n > 0 {
				addFact(l, op.ID, verb, names[k], fmt.Sprint(n))
			}
		}
	}
	return facts, nil
}

// resourceNames returns the names of m resources: those in the second line of the header, or else R1, R2 and so on.
func (t parsedInputTable) resourceNames(m int) (names []string) {
	if beginsWithDistinct(t.resources, m) {
		return t.resources[:m]
	}
	for k := range m {
		names = append(names, fmt.Sprintf("R%d", k+1))
	}
	return names
}
