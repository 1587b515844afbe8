package simcmd

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"dfs/cmd/internal/cli/human"
	"dfs/osmodel/trace"
)

// eventForm is a table of the events of sim redundancy. Its last column may have peers and sizes alike.
var eventForm = trace.Form{
	Columns: []trace.Column{
		{Names: []string{"time", "at", "when"}, Also: []string{"after", "day", "days", "hour", "hours", "t"}},
		{Names: []string{"event", "verb", "action"}, Also: []string{"op", "operation", "what", "command", "type"}},
		{
			Names:    []string{"peer", "node"},
			Optional: true,
			Also:     []string{"machine", "server", "host", "peer id", "node id", "disk", "who", "id"},
		},
		{Names: []string{"size", "capacity"}, Optional: true, Also: []string{"bytes", "amount"}},
		{
			Names:    []string{"argument", "peer or size", "peer/size"},
			Optional: true,
			Also:     []string{"arg", "value", "target"},
		},
	},
	Data: func(words []string) bool {
		return len(words) > 1 && plainNumber.MatchString(words[0][:min(1, len(words[0]))])
	},
}

var (
	plainNumber = regexp.MustCompile(`^([\d.]+|\d+,\d\d?|\d+([.,]\d+)?[eE][+-]?\d\d?)$`)
	commaNumber = regexp.MustCompile(`^[1-9]\d{0,2},\d{3}$`) // its comma may be a decimal one
	unitInName  = regexp.MustCompile(`(?i)[(\[_ /]([kmgtp]i?b|days?|hours?|[dh])[)\]]?$|^(days?|hours?)$`)
)

// eventLines returns the events of a trace as TIME VERB [PEER or SIZE].
func eventLines(text string) ([]trace.Line, error) {
	const timeColumn, verbColumn, peerColumn, sizeColumn, argColumn = 0, 1, 2, 3, 4
	t, err := eventForm.ReadTable(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	if t.Header.Words == nil {
		return trace.Lines(strings.NewReader(text))
	}

	for i, l := range t.Lines {
		column := peerColumn
		event := strings.ToLower(l.Word(verbColumn))
		if slices.Contains([]string{"join", "write", "delete"}, event) {
			column = sizeColumn
		}
		sourceColumn := column
		if l.Word(column) == "" {
			sourceColumn = argColumn
		}

		when, err := cellWithUnit(t.Header, l, timeColumn)
		argument := l.Word(sourceColumn)
		if err == nil && column == sizeColumn {
			argument, err = cellWithUnit(t.Header, l, sourceColumn)
		}
		if err != nil {
			return nil, err
		}

		if column == sizeColumn && t.Header.Word(sizeColumn) == "" && !plainNumber.MatchString(l.Word(peerColumn)) {
			argument = cmp.Or(argument, l.Word(peerColumn))
		}
		if argument == "" && event != "join" && t.Header.Word(column)+t.Header.Word(argColumn) == "" {
			return nil, t.Header.Missing(eventForm.Columns[column])
		}

		t.Lines[i].Words = []string{when, event}
		if argument != "" {
			t.Lines[i].Words = append(t.Lines[i].Words, argument)
		}
	}
	return t.Lines, nil
}

// cellWithUnit returns a cell. A plain number gets the unit of its column, as in "Size (GB)".
func cellWithUnit(header, l trace.Line, column int) (string, error) {
	cell := l.Word(column)
	unit := unitInName.FindStringSubmatch(header.Word(column))
	number := human.StripSeparators(cell)
	switch {
	case unit == nil || !plainNumber.MatchString(number):
		return cell, nil
	case commaNumber.MatchString(cell):
		return "", l.Errorf("%q under %q is ambiguous: write %s or %s", cell, header.Word(column), number,
			strings.TrimSuffix(strings.TrimRight(normalizeDecimal(cell), "0"), "."))
	}
	return normalizeDecimal(number) + unit[1] + unit[2], nil
}

// normalizeDecimal returns a plainNumber without a decimal comma and without an exponent.
func normalizeDecimal(number string) string {
	number = strings.Replace(number, ",", ".", 1)
	if f, err := strconv.ParseFloat(number, 64); err == nil && strings.ContainsAny(number, "eE") {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return number
}
