package trace

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Form describes the lines of a trace, so that titles and headers can be told from data.
//
// A header names the columns. They may have any order, case and spelling ("Arrival Time (ms)", "arrival_time"), and
// there may be other columns. A header without a required column is an error. Lines above a header are titles. Without
// a header, the first lines are titles if they have no digit and cannot be data.
type Form struct {
	Columns []Column                  // in the order in which Read returns the words; none: there is no header
	Data    func(words []string) bool // reports whether words without a digit can be data; nil: they never can
}

// Like reports whether word is one of verbs, or probably a misspelled one: with the same first letter and about the
// same length.
func Like(word string, verbs ...string) bool {
	return word != "" && slices.ContainsFunc(verbs, func(v string) bool {
		return strings.EqualFold(word[:1], v[:1]) && max(len(word), len(v))-min(len(word), len(v)) <= 1
	})
}

// Column is a column of a table.
type Column struct {
	Names    []string // names that a header may use, in lower case
	Optional bool
	Also     []string // further names, the best first; they count if the header has none of Names
	Default  string   // if not empty, a header may lack the column, and every row has this word then
	Vector   bool     // the column may span several cells, as in "Max A, Max B"; spaces join them to one word
	Corner   bool     // the column names the rows, so its own name may be missing in the corner of the table
}

// Table is a trace with its header.
type Table struct {
	Header Line     // the header's name for each column of the Form, "" if it has none; no Words: there is no header
	Lines  []Line   // below a header with a word for each column, but without empty words at the end
	Notes  []string // guesses that the user should know of
}

// Word returns word i, or "" if the line is shorter.
func (l Line) Word(i int) string {
	if i < len(l.Words) {
		return l.Words[i]
	}
	return ""
}

// Lines reads a trace without titles and headers. It returns an error of r unchanged.
func Lines(r io.Reader) ([]Line, error) {
	return Form{Data: func([]string) bool { return true }}.Read(r)
}

// Read reads all of r. It returns an error of r unchanged.
func (f Form) Read(r io.Reader) ([]Line, error) {
	t, err := f.ReadTable(r)
	return t.Lines, err
}

// ReadTable is like Read, and also returns the header.
func (f Form) ReadTable(r io.Reader) (t Table, err error) {
	text, err := Text(r)
	if err != nil {
		return t, err
	}

	rows, sep, err := splitRows(text)
	if err != nil {
		return t, err
	}

	switch h, i := f.findHeader(rows, sep); {
	case i < 0:
		titles := f.countTitles(rows, sep)
		t.Lines, err = f.readList(rows[titles:], sep)
		t.Notes = f.columnOrderNotes(rows[:titles], rows[titles:], t.Lines)
		return t, err
	case h.missingColumn >= 0:
		return Table{Header: f.headerLine(h, rows[i])}, Line{Number: rows[i].number}.Missing(f.Columns[h.missingColumn])
	case len(h.cells) > 1:
		below := h.takeUnits(rows[i+1:])
		t.Notes = f.guessColumnsByPlace(h, rows[i].number, below)
		t.Notes = append(t.Notes, f.ignoredColumnNotes(h, rows[i].number)...)
		t.Header = f.headerLine(h, rows[i])
		t.Lines, err = f.readRows(rows[:i], h, below)
		return t, err
	default: // over a list: its lines may have any number of words
		rows = h.takeUnits(rows[i+1:])
	}

	t.Lines, err = f.readList(rows, sep)
	return t, err
}

func (f Form) headerLine(h headerLayout, r rawRow) Line {
	l := Line{r.number, make([]string, len(f.Columns))}
	for k, indices := range h.cellIndices {
		if indices != nil {
			l.Words[k] = h.cells[indices[0]]
		}
	}
	return l
}

// readList returns the words of rows without a header.
func (f Form) readList(rows []rawRow, sep rune) ([]Line, error) {
	if len(rows) > 1 && !slices.ContainsFunc(rows, func(r rawRow) bool { return !Decimal(r.text) }) {
		return nil, Line{Number: rows[0].number}.Errorf("%s can be one number or two: write it without a comma",
			rows[0].text)
	}

	var lines []Line
	for i, row := range rows {
		words := splitWords(row.text, sep)
		if len(words) == 0 {
			continue
		}
		l := Line{row.number, words}
		if isSheetRow := len(cutOutsideQuotes(row.text, space)) == 1; isSheetRow && i > 0 && i == len(rows)-1 &&
			len(f.Columns) > 0 {
			if err := l.rejectSumRow(); err != nil {
				return nil, err
			}
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// rawRow is a line without its comment.
type rawRow struct {
	number        int
	text          string
	indent        int  // tabs before the text
	endsParagraph bool // an empty line follows
}

// splitRows returns the lines that are not empty. The separator is that of a first line like "sep=;", which
// spreadsheets write, or 0. Fences of code in Markdown are skipped, and its tables are read.
func splitRows(text string) (rows []rawRow, sep rune, err error) {
	number := 0
	for line := range strings.SplitSeq(text, "\n") {
		number++
		if len(rows) < headerSearchRows {
			line = numberSign.ReplaceAllString(line, "$1$2")
		}

		data, comment, commented := strings.Cut(line, "#")
		data = strings.TrimSpace(data)
		if e := cellError.FindString(comment); e != "" {
			return nil, 0, Line{Number: number}.Errorf("#%s is an error in a cell of the spreadsheet", e)
		}

		isMarkdownRow := len(data) > 1 && data[0] == '|' && data[len(data)-1] == '|'
		if isMarkdownRow {
			data = strings.TrimSpace(strings.ReplaceAll(data[1:len(data)-1], "|", ";"))
		}

		switch {
		case data == "" && commented, strings.HasPrefix(data, "```"), isMarkdownRow && strings.Trim(data, "-:; ") == "":
		case strings.Trim(data, "\",; \t") == "":
			if len(rows) > 0 {
				rows[len(rows)-1].endsParagraph = true
			}
		case len(rows) == 0 && len(data) == 5 && strings.EqualFold(data[:4], "sep="):
			sep = rune(data[4])
		default:
			rows = append(rows, rawRow{
				number: number,
				text:   data,
				indent: len(line) - len(strings.TrimLeft(line, "\t")),
			})
		}
	}
	return rows, sep, nil
}

// numberSign matches a '#' that ends a name in a header, as in "Process #,Burst". It starts no comment.
var numberSign = regexp.MustCompile(`^([^#\d]*\pL) ?#("?[,;]"?\pL)`)

// cellError is the text after '#' that a spreadsheet writes for a failed formula.
var cellError = regexp.MustCompile(`^(N/A|REF!|VALUE!|DIV/0!|NAME\?|NUM!|NULL!)`)

// countTitles returns how many of the first rows are titles. If data can have no digits, an empty line ends the titles.
func (f Form) countTitles(rows []rawRow, sep rune) int {
	for i, r := range rows {
		switch words := splitWords(r.text, sep); {
		case strings.ContainsFunc(r.text, unicode.IsDigit):
			if f.Data == nil {
				return i
			}
			return 0
		case f.Data != nil && len(words) > 0 && f.Data(words):
			return 0
		case f.Data != nil && r.endsParagraph && i+1 < len(rows):
			return i + 1
		}
	}
	return 0
}

// rejectSumRow returns an error if l is a row of sums, which people add below a table.
func (l Line) rejectSumRow() error {
	if len(l.Words) > 0 && slices.Contains([]string{"total", "sum", "average", "mean"}, strings.ToLower(l.Words[0])) {
		return l.Errorf("%s is a row of sums below the data: delete it", l.Words[0])
	}
	return nil
}

// readRows returns the rows below a header, with their words in the order of the columns.
func (f Form) readRows(above []rawRow, h headerLayout, below []rawRow) (lines []Line, err error) {
	for _, r := range above {
		if words := splitWords(r.text, 0); len(words) >= 3 &&
			strings.ContainsFunc(words[len(words)-1], unicode.IsDigit) &&
			strings.ContainsFunc(words[len(words)-2], unicode.IsDigit) {
			return nil, Line{Number: r.number}.Errorf("data above the header: begin a title with #")
		}
	}

	for _, r := range below {
		cells := h.cellsOf(r)
		l := Line{Number: r.number}
		if len(cells) > len(h.cells) {
			return nil, l.Errorf("%d words, and the header has %d", len(cells), len(h.cells))
		}
		row := Line{r.number, cells}
		if err := row.rejectSumRow(); err != nil && (f.Data == nil || !f.Data(cells)) {
			return nil, err
		}

		for _, indices := range h.cellIndices {
			var parts []string
			for _, i := range indices {
				if cell := row.Word(i); len(indices) > 1 { // the cell is one element of a vector
					parts = append(parts, ungroupDigits(cell))
				} else {
					parts = append(parts, cell)
				}
			}
			l.Words = append(l.Words, strings.TrimSpace(strings.Join(parts, " ")))
		}
		if !slices.ContainsFunc(l.Words, func(w string) bool { return w != "" }) {
			continue
		}

		for k, c := range f.Columns {
			if h.cellIndices[k] == nil {
				l.Words[k] = c.Default
			}
		}
		for l.Words[len(l.Words)-1] == "" {
			l.Words = l.Words[:len(l.Words)-1]
		}
		lines = append(lines, l)
	}
	return lines, nil
}
