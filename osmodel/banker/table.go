package banker

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"dfs/osmodel/trace"
)

// The columns of a table. Without verbColumn each row is a process.
const (
	verbColumn = iota
	idColumn
	maxColumn
	allocatedColumn
	needColumn
	amountColumn
	availableColumn
	totalColumn
)

var processForm = trace.Form{
	Columns: []trace.Column{
		verbColumn: {
			Names:    []string{"op", "operation", "action", "verb"},
			Optional: true,
			Also:     []string{"command", "event"},
		},
		idColumn: {
			Names:  []string{"process", "id", "pid"},
			Corner: true,
			Also:   []string{"name", "process id", "process name", "processes", "thread", "task", "job", "customer"},
		},
		maxColumn: {
			Names:    []string{"max", "maximum", "claim"},
			Optional: true,
			Vector:   true,
			Also: []string{
				"max need", "maximum need", "maximum needs", "max claim", "max demand", "maximum demand",
			},
		},
		allocatedColumn: {
			Names:    []string{"allocation", "allocated", "alloc"},
			Optional: true,
			Vector:   true,
			Also:     []string{"held", "has", "holds", "current allocation", "currently allocated"},
		},
		needColumn: {
			Names:    []string{"need", "needs"},
			Optional: true,
			Vector:   true,
			Also:     []string{"remaining need"},
		},
		amountColumn: {
			Names:    []string{"amount", "request", "resources"},
			Optional: true,
			Vector:   true,
			Also:     []string{"requests", "requested", "current request"},
		},
		availableColumn: {Names: []string{"available", "avail", "free"}, Optional: true, Vector: true},
		totalColumn:     {Names: []string{"total", "existing"}, Optional: true, Vector: true},
	},
	Data: func(words []string) bool { return isVerb(words[0]) },
}

func isVerb(word string) bool {
	return slices.Contains([]string{"total", "available", "request", "release", "exit"}, verbOf(word))
}

func verbOf(word string) string { return strings.TrimRight(strings.ToLower(word), ":") }

// splitVector returns the numbers in a cell, such as "7 5 3" or "(7, 5, 3)".
func splitVector(cell string) []string {
	return strings.FieldsFunc(cell, func(r rune) bool { return strings.ContainsRune(" \t,()[]<>=", r) })
}

// parsedInputTable is a table of processes, and the lines with a verb above and below it.
type parsedInputTable struct {
	trace.Table
	verbLines []trace.Line
	resources []string // the words in the second line of the header, if there is one
}

func readTable(text string) (t parsedInputTable, err error) {
	text = withoutUnits(text)
	t.Table, err = processForm.ReadTable(strings.NewReader(text))
	if t.Header.Word(verbColumn) != "" {
		return t, err
	}
	if text, t.verbLines, err = extractVerbLines(text); err != nil {
		return t, err
	}

	t.Table, err = processForm.ReadTable(strings.NewReader(text))
	if t.Header.Words != nil && len(t.Lines) > 0 && isResourceNameRow(t.Lines[0]) {
		line := strings.Split(text, "\n")[t.Lines[0].Number-1]
		t.resources = slices.DeleteFunc(strings.FieldsFunc(line, isNameSeparator), headingPattern.MatchString)
		t.Lines = t.Lines[1:]
	}
	return t, explainWideHeading(text, err)
}

func isNameSeparator(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) }

// headingPattern matches the first cell in the second line of a header.
var headingPattern = regexp.MustCompile(`(?i)^(-*|process(es)?|threads?|name|p?id|no|(resources? ?)?(types?)?)[.:]?$`)

// isResourceNameRow reports whether a row is the second line of the header, and not a process without its numbers.
// Between spaces, the first resource stands in the column of the processes.
func isResourceNameRow(l trace.Line) bool {
	id := l.Word(idColumn)
	return !hasNumber(l) && (headingPattern.MatchString(id) || slices.Contains(vectorWords(l), strings.Trim(id, "(,)")))
}

// tableLines returns the lines of the trace that a table stands for, or nil if text has no header.
func tableLines(text string) ([]trace.Line, error) {
	t, err := readTable(text)
	switch h := t.Header; {
	case err != nil || h.Words == nil:
		return nil, err
	case h.Word(allocatedColumn) == "":
		return nil, h.Missing(processForm.Columns[allocatedColumn])
	case h.Word(maxColumn)+h.Word(needColumn) == "":
		return nil, h.Missing(processForm.Columns[maxColumn])
	}
	return t.traceLines(claimOf)
}

// traceLines returns the trace that t stands for. claim returns the claim in a row.
func (t parsedInputTable) traceLines(claim func(trace.Line, []int64) ([]int64, error)) ([]trace.Line, error) {
	builder := tableToTraceConverter{parseClaim: claim}
	for _, l := range t.Lines {
		if err := builder.addRow(l); err != nil {
			return nil, err
		}
	}

	builder.lines = append(builder.lines, builder.requests...)
	for _, l := range t.verbLines {
		builder.addLine(l, verbOf(l.Words[0]), strings.Join(l.Words[1:], " "))
	}
	total, err := builder.totalLine(t.Header)
	return append([]trace.Line{total}, builder.lines...), err
}

// vectorWords returns the elements of all vectors in a row.
func vectorWords(l trace.Line) []string {
	return splitVector(strings.Join(l.Words[min(maxColumn, len(l.Words)):], " "))
}

func hasNumber(l trace.Line) bool {
	return slices.ContainsFunc(vectorWords(l), func(w string) bool { return w[0] >= '0' && w[0] <= '9' })
}

// extractVerbLines takes the lines that begin with a verb out of text. The other lines keep their numbers.
func extractVerbLines(text string) (rest string, verbLines []trace.Line, err error) {
	lines, err := trace.Lines(strings.NewReader(text))
	texts := strings.Split(text, "\n")
	for _, l := range lines {
		l.Words = splitVector(strings.Join(l.Words, " "))
		if len(l.Words) == 0 {
			continue
		}
		// A header may begin with such a word too, but it ends with a name.
		last := l.Words[len(l.Words)-1]
		if verbOf(l.Words[0]) == "exit" || (isVerb(l.Words[0]) && !strings.ContainsFunc(last, unicode.IsLetter)) {
			verbLines = append(verbLines, l)
			texts[l.Number-1] = ""
		}
	}
	return strings.Join(texts, "\n"), verbLines, err
}

// tableToTraceConverter collects the lines of a table.
type tableToTraceConverter struct {
	parseClaim func(l trace.Line, allocated []int64) ([]int64, error)

	lines, requests  []trace.Line
	total, available trace.Line // with numbers only
	allocated        []int64    // by all processes
	duplicateErr     error      // about a second total
}

// addLine adds a line that is not a process.
func (c *tableToTraceConverter) addLine(l trace.Line, verb, rest string) {
	words := splitVector(rest)
	target := map[string]*trace.Line{"total": &c.total, "available": &c.available}[verb]
	switch {
	case target == nil:
		c.lines = append(c.lines, trace.Line{Number: l.Number, Words: append([]string{verb}, words...)})
	case len(words) == 0:
	case target.Words == nil:
		*target = trace.Line{Number: l.Number, Words: words}
	case !slices.Equal(target.Words, words):
		c.duplicateErr = cmp.Or(c.duplicateErr, l.Errorf("%s differs from line %d: give it once", verb, target.Number))
	}
}

// addRow adds a row of the table.
func (c *tableToTraceConverter) addRow(l trace.Line) error {
	c.addLine(l, "total", l.Word(totalColumn))
	c.addLine(l, "available", l.Word(availableColumn))

	id := l.Word(idColumn)
	amount := splitVector(l.Word(amountColumn))
	switch verb := verbOf(l.Word(verbColumn)); verb {
	case "total", "available":
		c.addLine(l, verb, cmp.Or(l.Word(amountColumn), l.Word(maxColumn), l.Word(allocatedColumn)))
		return nil
	case "", "process":
	default:
		c.lines = append(c.lines, trace.Line{Number: l.Number, Words: append([]string{verb, id}, amount...)})
		return nil
	}

	if id+l.Word(maxColumn)+l.Word(allocatedColumn)+l.Word(needColumn)+l.Word(amountColumn) == "" {
		return nil // the row has only the total or what is available
	}

	allocated, err := parseVectorCell(l, allocatedColumn, nil)
	if err != nil {
		return err
	}
	claim, err := c.parseClaim(l, allocated)
	if err != nil {
		return err
	}

	if c.allocated == nil {
		c.allocated = make([]int64, len(allocated))
	}
	if len(allocated) != len(c.allocated) {
		return l.Errorf("allocation has %d numbers, want %d", len(allocated), len(c.allocated))
	}
	for k, n := range allocated {
		c.allocated[k] = min(c.allocated[k]+n, trace.MaxNumber+1) // too large for a total, and no overflow
	}

	c.lines = append(c.lines, trace.Line{Number: l.Number, Words: slices.Concat([]string{"process", id, "max"},
		formatVector(claim), []string{"allocated"}, formatVector(allocated))})
	if len(amount) > 0 {
		c.requests = append(c.requests, trace.Line{Number: l.Number, Words: append([]string{"request", id}, amount...)})
	}
	return nil
}

// claimOf returns Max, or else Allocation + Need.
func claimOf(l trace.Line, allocated []int64) ([]int64, error) {
	if l.Word(maxColumn) != "" || l.Word(needColumn) == "" {
		return parseVectorCell(l, maxColumn, allocated)
	}
	need, err := parseVectorCell(l, needColumn, allocated)
	if err != nil {
		return nil, err
	}
	return plus(need, allocated), nil
}

// parseVectorCell returns the vector in a column. It must be as long as reference, unless that is nil.
func parseVectorCell(l trace.Line, column int, reference []int64) ([]int64, error) {
	words := splitVector(l.Word(column))
	name := processForm.Columns[column].Names[0]
	switch {
	case len(words) == 0 && isPackedRow(splitVector(l.Word(allocatedColumn))): // the whole row is in that column
		return nil, l.Errorf("%s is missing: %s", name, spacesHint)
	case len(words) == 0:
		return nil, l.Errorf("%s is missing", name)
	case slices.ContainsFunc(words, leadingZero.MatchString), isPackedVector(words, len(reference)):
		return nil, packedError(l, name+" "+l.Word(column))
	case reference != nil && len(words) != len(reference):
		return nil, l.Errorf("%s has %d numbers, want %d", name, len(words), len(reference))
	}
	return parseVector(l, words, len(words))
}

// totalLine returns the first line of the trace. The total is given, or is what is available and allocated.
func (c *tableToTraceConverter) totalLine(header trace.Line) (trace.Line, error) {
	total := c.total
	switch {
	case c.duplicateErr != nil:
		return total, c.duplicateErr
	case c.available.Words == nil && total.Words == nil:
		return total, header.Missing(trace.Column{Names: []string{"available", "total"}})
	case c.available.Words != nil:
		if c.allocated == nil {
			c.allocated = make([]int64, len(c.available.Words))
		}
		if isPackedVector(formatVector(c.allocated), len(c.available.Words)) {
			return total, packedError(c.available, "each allocation")
		}
		available, err := parseVector(c.available, c.available.Words, len(c.allocated))
		if err != nil {
			return total, err
		}

		sum := plus(available, c.allocated)
		if given, _ := parseVector(total, total.Words, len(sum)); total.Words != nil && !slices.Equal(given, sum) {
			return total, total.Errorf("the total is not available plus allocated, %v: delete one of the two", sum)
		}
		total = trace.Line{Number: c.available.Number, Words: formatVector(sum)}
	}
	total.Words = append([]string{"total"}, total.Words...)
	return total, nil
}

func formatVector(v []int64) (words []string) {
	for _, n := range v {
		words = append(words, strconv.FormatInt(n, 10))
	}
	return words
}
