package peerconf

import (
	"strings"

	"dfs/net/fault"
)

// joinList returns the text of a setting that dfsd.toml has as an array.
func joinList(name string, array []any) (string, error) {
	var items []string
	for _, v := range array {
		text, isText := v.(string)
		if !isText || strings.Contains(text, "\n") {
			return "", fault.New(name, fault.Invalid, "each item of a list must be a text of one line")
		}
		items = append(items, text)
	}

	setting, _ := settingNamed(name) // data is none, and has one value
	switch {
	case name == "disk":
		return strings.Join(items, "\n"), nil
	case setting.isList || name == "tracker":
		return strings.Join(items, ","), nil
	}
	return "", fault.New(name, fault.Invalid, "it takes only one value, not a list")
}
