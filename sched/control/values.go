package control

import (
	"bytes"
	"context"
	"encoding/json"
	"unicode/utf8"

	"dfs/net/fault"
	"dfs/osmodel/kv"
	"dfs/sched/plane"
)

// The log stores values and messages as bytes. The JSON protocol returns these bytes as a JSON value if they are valid
// JSON, and otherwise as a string. So the string "5" would come back as a number. To prevent that, a string that is
// valid JSON itself is stored with textMark at its end. All other interfaces remove the mark.
const textMark = "\t\r\t\r"

// encodeValue returns the bytes for a JSON value of a client of the JSON protocol.
func encodeValue(v json.RawMessage) []byte {
	b := unquoteJSON(v)
	if len(v) > 0 && v[0] == '"' && json.Valid(b) {
		b = append(b, textMark...)
	}
	return b
}

// unquoteJSON returns the bytes of a JSON string, and any other JSON value as it is.
func unquoteJSON(v json.RawMessage) []byte {
	var s string
	if json.Unmarshal(v, &s) == nil && string(v) != "null" {
		return []byte(s)
	}
	return v
}

// stripTextMark returns stored bytes without the mark of a text.
func stripTextMark(b []byte) []byte {
	if text, ok := bytes.CutSuffix(b, []byte(textMark)); ok && json.Valid(text) {
		return text
	}
	return b
}

// decodeValue is the inverse of encodeValue.
func decodeValue(b []byte) any {
	if text := stripTextMark(b); len(text) < len(b) || !json.Valid(b) {
		return string(text)
	}
	return json.RawMessage(b)
}

// setAnswerValue puts stored bytes into an answer. JSON cannot carry those that are no UTF-8, so base64 has them as
// well.
func setAnswerValue(answer map[string]any, name string, b []byte) {
	answer[name] = decodeValue(b)
	if !utf8.Valid(b) {
		answer[name+"_base64"] = b
	}
}

// matchStoredText changes conditions on values that are marked texts: they hold if the text is equal.
func (k *kvHandler) matchStoredText(ctx context.Context, conditions []kv.Condition) error {
	for i, c := range conditions {
		if c.Field != kv.Value || c.Absent || !json.Valid(c.Value) {
			continue
		}
		r, err := k.log.askFresh(ctx, plane.Ask{What: plane.AskEntry, Name: c.Key})
		if fault.KindOf(err) == fault.NotExist {
			continue
		}
		if err != nil {
			return err
		}
		if current := r.Entries[0].Value; len(stripTextMark(current)) < len(current) {
			conditions[i].Value = append(bytes.Clone(c.Value), textMark...)
		}
	}
	return nil
}
