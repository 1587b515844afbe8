package human

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	groupedNumber = regexp.MustCompile(`^[1-9]\d{0,2}([,'’_\p{Zs}]\d{3})+$`)
	nonDigit      = regexp.MustCompile(`\D`)

	settingName = regexp.MustCompile(`^\w[\w-]*=`)
)

// StripSeparators returns a whole number such as "50,000" without its separators of thousands, and any other text
// unchanged.
func StripSeparators(number string) string {
	if !groupedNumber.MatchString(number) {
		return number
	}
	return nonDigit.ReplaceAllString(number, "")
}

// LargeCount is Count with separators of thousands.
func LargeCount(n int64, thing string) string {
	text := fmt.Sprintf("%d %s", n, thing)
	if n != 1 {
		text += "s"
	}
	for i := strings.IndexByte(text, ' ') - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// SplitSettings divides a list such as "bytes=1G, files=50,000" at the commas that are not within a number.
func SplitSettings(text string) []string {
	return JoinNumbers(strings.Split(strings.TrimSuffix(strings.TrimSpace(text), ","), ","))
}

// JoinSettings makes one list of settings that the shell has divided, as in bytes=200 GB files=50k.
func JoinSettings(args []string) (list string) {
	for _, arg := range args {
		if list != "" && !strings.HasSuffix(list, ",") && settingName.MatchString(arg) {
			list += ","
		} else if list != "" {
			list += " "
		}
		list += arg
	}
	return list
}

// JoinNumbers puts the numbers together again in a list of settings that was divided at all commas.
func JoinNumbers(divided []string) (parts []string) {
	for _, part := range divided {
		if len(parts) > 0 && strings.IndexAny(part, "0123456789") == 0 && !strings.Contains(part, "=") {
			parts[len(parts)-1] += "," + part
		} else {
			parts = append(parts, part)
		}
	}
	return parts
}
