package human

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"
)

var placementPolicy = Choice("balanced", "least-stored", "lowest-latency", "local-first")

// SettingName returns the name under which dfs knows a setting of a peer or a layout.
func SettingName(name string) string {
	if name == "replicas" {
		return "copies"
	}
	return name
}

// FlagName is SettingName for pflag.FlagSet.SetNormalizeFunc.
func FlagName(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(SettingName(name))
}

// PlainLayout returns typed settings in the spelling that every daemon reads. It leaves mistakes for the parser to
// name.
func PlainLayout(args ...string) string {
	parts := SplitSettings(JoinSettings(args))
	for i, part := range parts {
		name, value, assigned := strings.Cut(part, "=")
		name = SettingName(NormalizeWord(name))
		switch name {
		case "unit":
			if n, err := ParseSize(value); err == nil {
				value = fmt.Sprint(n)
			}
		case "policy":
			value = placementPolicy.Normalize(value)
		case "copies", "commit":
			value = Keyword.Normalize(value)
		}
		if assigned {
			parts[i] = name + "=" + value
		}
	}
	return strings.Join(parts, ",")
}
