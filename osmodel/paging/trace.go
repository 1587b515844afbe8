package paging

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"dfs/osmodel/trace"
)

// referenceForm is the table that references are saved as. Either of its last two columns may mark the writes.
var referenceForm = trace.Form{Columns: []trace.Column{
	{
		Names: []string{"page", "pages", "page number", "reference", "references", "reference string", "address",
			"addresses"},
		Also: []string{"vpn", "ref", "refs", "page id", "page reference", "page references", "page reference string",
			"ref string", "virtual page", "logical page", "page request", "virtual address", "logical address", "addr",
			"va", "pg", "request"},
	},
	{
		Names:    []string{"access"},
		Optional: true,
		Also:     []string{"r/w", "read/write", "op", "operation", "mode", "access type", "action", "type", "kind"},
	},
	{Names: []string{"write"}, Optional: true, Also: []string{"is write", "writes", "w", "dirty", "modified"}},
}}

// referenceWord returns a row of a table as the word of a list.
func referenceWord(l trace.Line) string {
	isOneOf := func(word, list string) bool { return slices.Contains(strings.Fields(list), strings.ToLower(word)) }
	if l.Words[0] == "" {
		return ""
	}
	if isOneOf(l.Word(1), "w write store") || isOneOf(l.Word(2), "w write 1 x y yes true") {
		page := l.Words[0]
		if len(page) > 1 { // W alone is a name
			page = strings.TrimRight(page, "wW")
		}
		return page + "w"
	}
	return l.Words[0]
}

// ReadTrace reads page numbers, separated by spaces, commas or line ends. A w after a number, as in 7w, makes the
// access a write. So does a W in a column "access" of a table. Mistakes in the trace are errors of type *trace.Error.
func ReadTrace(r io.Reader) ([]Ref, error) {
	refs, _, err := ReadTraceNotes(r)
	return refs, err
}

// ReadTraceNotes is like ReadTrace, and also returns the guesses about a table that the user should know of.
func ReadTraceNotes(r io.Reader) (refs []Ref, notes []string, err error) {
	lines, notes, err := readLines(r)
	if err != nil {
		return nil, nil, err
	}
	refs, err = parseRefs(lines, parsePageNumber)
	return refs, notes, err
}

// Problem is a reference string.
type Problem struct {
	Refs   []Ref
	Labels Labels   // pages with names are numbered from 0, in the order of their first use
	Notes  []string // guesses that the user should know of
}

// ReadProblem is like ReadTrace, for pages and not addresses. It also accepts names such as A or P1, and a string
// without separators, such as 0172327103.
func ReadProblem(r io.Reader) (p Problem, err error) {
	lines, notes, err := readLines(r)
	if err != nil {
		return p, err
	}

	p.Notes = notes
	if first := &lines[0]; len(lines) == 1 && len(first.Words) == 1 && unseparatedPattern.MatchString(first.Words[0]) {
		first.Words = strings.Split(first.Words[0], "")
		p.Notes = append(p.Notes,
			fmt.Sprintf("line %d has no separators, so each character is read as a page", first.Number))
	} else if i := slices.IndexFunc(lines, hasZeroPaddedWord); i >= 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("line %d: a number that begins with 0 is read as one page; "+
			"if it is several, put spaces between them", lines[i].Number))
	}

	if !pageNamePattern.MatchString(lines[0].Word(0)) {
		p.Refs, err = parseRefs(lines, parsePageNumber)
		return p, err
	}

	pageByName := map[string]int64{}
	p.Refs, err = parseRefs(lines, func(l trace.Line, name string) (int64, error) {
		differentForm := len(p.Labels) > 0 && (len(name) == 1) != (len(p.Labels[0]) == 1) // Q1 above letters is no page
		if differentForm || !pageNamePattern.MatchString(name) {
			return 0, l.Errorf("page %q is no name like %s: use only letters or only numbers", name, p.Labels[0])
		}
		if len(name) > 1 && len(p.Labels) > 0 && name[0] != p.Labels[0][0] { // R1 and W1 may be accesses to one page
			return 0, l.Errorf("pages %s and %s begin with different letters: a read of page 1 is 1, and a write is 1w",
				p.Labels[0], name)
		}

		if _, known := pageByName[name]; !known {
			pageByName[name] = int64(len(p.Labels))
			p.Labels = append(p.Labels, name)
		}
		return pageByName[name], nil
	})
	return p, err
}

var (
	pageNamePattern    = regexp.MustCompile(`^[A-Za-z]\d{0,9}w?$`)
	unseparatedPattern = regexp.MustCompile(`^(0\d+|\d{5,}|[A-Z]{5,})$`)
	zeroPaddedPattern  = regexp.MustCompile(`^0\d{3,}$`)

	referenceList = trace.List{
		Label: regexp.MustCompile(`(?i)^\D*(string|sequence|stream|references|requests|pages|addresses)( is| are)?$`),
		Item:  regexp.MustCompile(`^(\d+[wW]?|[A-Za-z]\d{0,9}w?)$`),
	}
)

func hasZeroPaddedWord(l trace.Line) bool {
	return slices.ContainsFunc(l.Words, zeroPaddedPattern.MatchString)
}

// readLines returns the references of a table, a list or a sentence. There is at least one line.
func readLines(r io.Reader) (_ []trace.Line, notes []string, _ error) {
	text, err := trace.Text(r)
	if err != nil {
		return nil, nil, err
	}

	t, err := referenceForm.ReadTable(strings.NewReader(text))
	if err == nil && t.Header.Words != nil {
		for i, l := range t.Lines {
			t.Lines[i].Words = []string{referenceWord(l)}
		}
	} else if lines := referenceList.Read(text); lines != nil {
		_, parseErr := parseRefs(t.Lines, parsePageNumber)
		hasTitle := len(t.Lines) > 0 && parseErr == nil && len(lines[0].Words) == 1 // such as "p" above numbers
		if !hasTitle && (err == nil || t.Header.Number >= lines[0].Number) {
			return lines, tableNotes(t), nil
		}
	}

	if err == nil && len(t.Lines) == 0 {
		err = trace.Errorf("no page number in it")
	}
	return t.Lines, tableNotes(t), err
}

// tableNotes returns the guesses about t. Without a header every word is a page, also one in a column of times.
func tableNotes(t trace.Table) []string {
	if t.Header.Words != nil {
		return t.Notes
	}
	otherWidth := func(l trace.Line) bool { return len(l.Words) != len(t.Lines[0].Words) }
	isList := len(t.Lines) < 2 || len(t.Lines[0].Words) < 2 || slices.ContainsFunc(t.Lines, otherWidth)
	if t.Notes == nil || isList {
		return nil
	}
	return []string{"the table has no known header, so all columns are read as pages, row by row; " +
		"to read only one, name it page"}
}

func parsePageNumber(l trace.Line, word string) (int64, error) { return l.Number64(word, "page", 0) }

func parseRefs(lines []trace.Line, pageOf func(trace.Line, string) (int64, error)) (refs []Ref, err error) {
	for _, l := range lines {
		for _, word := range l.Words {
			var ref Ref
			if last := len(word) - 1; last > 0 && strings.EqualFold(word[last:], "w") {
				word = word[:last]
				ref.Write = true
			}
			ref.Page, err = pageOf(l, word)
			if err != nil {
				return nil, err
			}
			if len(refs) == MaxRefs {
				return nil, l.Errorf("more than %d references", MaxRefs)
			}
			refs = append(refs, ref)
		}
	}
	return refs, nil
}
