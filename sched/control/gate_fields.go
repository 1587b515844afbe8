package control

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// jsonRequestFieldReader reads the fields of a message. The first error stays in err.
type jsonRequestFieldReader struct {
	values    map[string]any
	body      []byte // the message as it was sent, nil if it is large
	err       error
	taskIDs   map[string]string // ids of the tasks submitted on this connection, by the client's names for them
	conn      *clientConnState
	onWritten func(ok bool) // set by an answer: called when it was written, or could not be
}

// field returns a field of type T. A field that is missing or null is an error only if required is true.
func field[T any](f *jsonRequestFieldReader, name string, required bool) (v T) {
	value, found := f.values[name]
	if !found || value == nil {
		if required {
			f.fail("the field %s is missing", name)
		}
		return v
	}
	v, ok := value.(T)
	if !ok {
		f.fail("the field %s is of the wrong type: %s is not %s", name, abbreviate(value),
			typeNames[fmt.Sprintf("%T", v)])
	}
	return v
}

var typeNames = map[string]string{
	"string":         "a text",
	"bool":           "true or false",
	"json.Number":    "a number",
	"[]interface {}": "an array",
}

// abbreviate returns a value for an error.
func abbreviate(v any) string {
	b, _ := json.Marshal(v) // it was parsed from JSON
	if text := []rune(string(b)); len(text) > 60 {
		return string(text[:57]) + "..."
	}
	return string(b)
}

func (f *jsonRequestFieldReader) fail(format string, args ...any) {
	if f.err == nil {
		f.err = fault.New("plane", fault.Invalid, format, args...)
	}
}

func (f *jsonRequestFieldReader) text(name string) string { return field[string](f, name, true) }

// firstText returns the first of several fields that is there: they are names for the same thing.
func (f *jsonRequestFieldReader) firstText(names ...string) string {
	for _, name := range names {
		if f.values[name] != nil {
			return f.text(name)
		}
	}
	return f.text(names[0])
}

// choice returns a text that must be one of choices, "" if it is missing.
func (f *jsonRequestFieldReader) choice(name string, choices ...string) string {
	v := field[string](f, name, false)
	if v != "" && !slices.Contains(choices, v) {
		f.fail("the field %s is %q: it is one of %s", name, v, strings.Join(choices, ", "))
	}
	return v
}

// boolean returns a boolean field, or fallback if it is missing.
func (f *jsonRequestFieldReader) boolean(name string, fallback bool) bool {
	if f.values[name] == nil {
		return fallback
	}
	return field[bool](f, name, true)
}

// number returns a number, or fallback if it is missing.
func (f *jsonRequestFieldReader) number(name string, fallback float64) float64 {
	text := field[json.Number](f, name, false)
	if text == "" {
		return fallback
	}
	n, err := text.Float64()
	if err != nil {
		f.fail("the field %s is out of range: %s", name, text)
	}
	return n
}

// unsigned returns a whole number from 0 on, or fallback if it is missing.
func (f *jsonRequestFieldReader) unsigned(name string, fallback uint64) uint64 {
	n := f.integer(name, int64(fallback))
	if n < 0 {
		f.fail("the field %s is a whole number from 0 on, not %d", name, n)
	}
	return uint64(n)
}

// integer returns a whole number, or fallback if it is missing. Some languages write 1 as 1.0.
func (f *jsonRequestFieldReader) integer(name string, fallback int64) int64 {
	text := field[json.Number](f, name, false)
	if text == "" {
		return fallback
	}
	if n, err := text.Int64(); err == nil {
		return n
	}
	x, err := text.Float64()
	if err != nil || x != math.Trunc(x) || math.Abs(x) > 1<<53 {
		f.fail("the field %s is a whole number, not %s", name, text)
		return fallback
	}
	return int64(x)
}

// pid returns the number of a process, which must not be missing.
func (f *jsonRequestFieldReader) pid() uint64 {
	field[json.Number](f, "pid", true)
	return f.unsigned("pid", 0)
}

// seconds returns a time, 0 if it is missing.
func (f *jsonRequestFieldReader) seconds(name string) time.Duration {
	n := f.number(name, 0)
	if limit := plane.TTLMax.Seconds(); n < 0 || n > limit {
		f.fail("the field %s is a number of seconds from 0 to %.0f, not %s", name, limit, abbreviate(f.values[name]))
	}
	return time.Duration(n * float64(time.Second))
}

// id returns a text, or the text of a number.
func (f *jsonRequestFieldReader) id(name string) string {
	switch v := f.values[name].(type) {
	case string:
		return v
	case json.Number:
		return v.String()
	}
	return field[string](f, name, true)
}

// value returns any value as JSON. It may be null, but must not be missing.
func (f *jsonRequestFieldReader) value(name string) json.RawMessage {
	if _, found := f.values[name]; !found {
		f.fail("the field %s is missing", name)
	}
	return f.raw(name)
}

// raw returns any value as JSON, nil if it is missing. Numbers and the order of fields are as the client wrote them.
func (f *jsonRequestFieldReader) raw(name string) json.RawMessage {
	v, found := f.values[name]
	if !found {
		return nil
	}
	var rawFields map[string]json.RawMessage
	if len(f.body) > 0 && json.Unmarshal(f.body, &rawFields) == nil {
		return compactJSON(rawFields[name])
	}
	return compactJSON(v)
}

// compactJSON returns a value as JSON without white space.
func compactJSON(v any) json.RawMessage {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // it was parsed from JSON
	return json.RawMessage(strings.TrimSuffix(text.String(), "\n"))
}
