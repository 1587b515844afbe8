package trace

import (
	"io"
	"slices"
	"strings"
	"unicode"
)

var (
	subjectColumn = Column{
		Names: []string{"process", "who", "from"},
		Also: []string{"pid", "id", "process id", "process name", "thread", "task", "job", "transaction", "proc",
			"name"},
	}

	factColumns = []Column{
		subjectColumn,
		{
			Names: []string{"relation", "verb", "state", "holds/wants", "holds or wants"},
			Also:  []string{"action", "op", "operation", "relationship", "status", "edge", "event", "type", "kind"},
		},
		{
			Names: []string{"resource", "what", "to"},
			Also:  []string{"rid", "res", "resource id", "resource name", "resource type", "lock", "object", "item"},
		},
		{
			Names:    []string{"n", "number", "amount", "instances"},
			Optional: true,
			Also:     []string{"count", "units", "quantity", "qty"},
		},
	}

	// perProcessForm is a table with one row for each process. A cell lists resources.
	perProcessForm = Form{Columns: []Column{
		subjectColumn,
		{Names: []string{"holds"}, Also: []string{"holding", "held", "owns", "holds resource", "resources held"}},
		{Names: []string{"wants"}, Also: []string{"waits for", "waiting for", "requests", "requesting", "requested",
			"wanted", "needs", "waits", "wants resource", "resources requested"}},
	}}
)

// Facts reads lines with two names and a verb between them, such as "P1 holds R1" or "R1 has 2". A number may follow.
// It returns verbs in lower case, and lines of another form unchanged. If holds and wants are among the verbs, they may
// also be the columns of a table with a row for each process.
func Facts(r io.Reader, verbs ...string) ([]Line, error) {
	text, err := Text(r)
	if err != nil {
		return nil, err
	}

	f := Form{
		Columns: factColumns,
		Data:    func(words []string) bool { return len(words) > 1 && Like(words[1], verbs...) },
	}
	t, err := f.ReadTable(strings.NewReader(text))
	if t.Header.Word(1) == "" && slices.Contains(verbs, "holds") && slices.Contains(verbs, "wants") {
		// The fact "process holds R" looks like such a header without its last column.
		perProcess, err := perProcessForm.ReadTable(strings.NewReader(text))
		if h := perProcess.Header; h.Word(1) != "" && h.Word(2) != "" {
			return factsFromRows(perProcess.Lines), err
		}
	}

	for i, l := range t.Lines {
		if len(l.Words) > 1 {
			l.Words[1] = strings.ToLower(l.Words[1])
		}
		if t.Header.Words != nil && l.Word(1) == "has" { // its two words may be in any of the three columns
			if w := slices.DeleteFunc([]string{l.Word(0), l.Word(2), l.Word(3)}, isBlankCell); len(w) == 2 {
				t.Lines[i].Words = []string{w[0], "has", w[1]}
			}
		}
	}
	return t.Lines, err
}

// isBlankCell reports whether a cell says that there is nothing.
func isBlankCell(cell string) bool {
	return strings.Trim(cell, "-–—") == "" || strings.EqualFold(cell, "none")
}

// factsFromRows returns the facts in the rows of perProcessForm.
func factsFromRows(rows []Line) (facts []Line) {
	for _, l := range rows {
		for i, verb := range []string{"holds", "wants"} {
			list := strings.FieldsFunc(l.Word(i+1), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
			for _, resource := range slices.DeleteFunc(list, isBlankCell) {
				facts = append(facts, Line{l.Number, []string{l.Words[0], verb, resource}})
			}
		}
	}
	return facts
}
