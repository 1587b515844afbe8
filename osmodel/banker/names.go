package banker

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// namesInBrackets matches the end of a column's name such as "Allocation (A B C)".
	namesInBrackets = regexp.MustCompile(`\((.*)\)$`)

	// nameInColumn matches a cell of a header such as "Allocation A".
	nameInColumn = regexp.MustCompile(`(?i)alloc(?:ation|ated)?[ _](\pL\d*)\b`)
)

// ResourceNames returns the names that the header of a table gives to m types of resources, or nil. They stand in its
// second line, in brackets as in "Allocation (A B C)", or in columns such as "Allocation A" and "Allocation B".
func ResourceNames(text string, m int) []string {
	t, _ := readTable(text) // a trace that is no table has no header
	if t.Header.Words == nil {
		return nil
	}

	names := t.headerNames(text)
	if !beginsWithDistinct(names, m) {
		return nil
	}
	return names[:m]
}

// headerNames returns the words of the header that may name resources. t has a header, and was read from text.
func (t parsedInputTable) headerNames(text string) []string {
	names := t.resources
	if match := namesInBrackets.FindStringSubmatch(t.Header.Word(allocatedColumn)); len(names) == 0 && match != nil {
		names = strings.FieldsFunc(match[1], isNameSeparator)
	}
	if len(names) == 0 {
		names = namesInColumns(strings.Split(text, "\n")[t.Header.Number-1])
	}
	return names
}

// namesInColumns returns the names in a header with a column for each resource. It returns nil if they are out of
// order, because the numbers of such columns are read in another order.
func namesInColumns(header string) (names []string) {
	for _, match := range nameInColumn.FindAllStringSubmatch(header, -1) {
		names = append(names, match[1])
	}

	ignoringCase := func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) }
	if !slices.IsSortedFunc(names, ignoringCase) {
		return nil
	}
	return names
}

// beginsWithDistinct reports whether names begins with m different names.
func beginsWithDistinct(names []string, m int) bool {
	return len(names) >= m && len(slices.Compact(slices.Sorted(slices.Values(names[:m])))) == m
}
