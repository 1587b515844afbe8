package admin

import (
	"encoding/json"
	"unicode/utf8"

	"dfs/net/fault"
)

// Path is a path of the drive in a question. File names are bytes and JSON is UTF-8. A path that is not UTF-8 is
// therefore encoded as {"bytes": base64}.
type Path string

type nonUTF8PathJSON struct {
	Bytes []byte `json:"bytes"`
}

// MarshalJSON implements json.Marshaler.
func (p Path) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(p)) {
		return json.Marshal(string(p))
	}
	return json.Marshal(nonUTF8PathJSON{[]byte(p)})
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *Path) UnmarshalJSON(b []byte) error {
	var s string
	if json.Unmarshal(b, &s) == nil {
		*p = Path(s)
		return nil
	}
	var raw nonUTF8PathJSON
	if err := json.Unmarshal(b, &raw); err != nil {
		return fault.WrapKind("path", fault.Invalid, err)
	}
	*p = Path(raw.Bytes)
	return nil
}

// nonUTF8 returns path if a JSON string cannot represent it, and otherwise nil.
func nonUTF8(path string) []byte {
	if utf8.ValidString(path) {
		return nil
	}
	return []byte(path)
}
