package trash

import (
	"fmt"
	"strings"
	"time"

	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// DefaultRetention is the rule of a new drive.
const DefaultRetention meta.TrashRetention = 7 * day

const (
	day          = 24 * 60 * 60
	retentionMax = 3650 * day
)

// ParseRetention reads "off" or a duration. The error is fault.Invalid.
func ParseRetention(text string) (meta.TrashRetention, error) {
	if strings.EqualFold(strings.TrimSpace(text), "off") {
		return 0, nil
	}
	d, err := clock.ParseDuration(text)
	if err != nil || d > retentionMax*time.Second {
		return 0, fault.New("trash", fault.Invalid,
			"%q: want a time of up to 10 years, such as 12h, 30d, 6mo or 1y; off keeps nothing", text)
	}
	return meta.TrashRetention((d + time.Second - 1) / time.Second), nil
}

// FormatRetention is the inverse of ParseRetention.
func FormatRetention(k meta.TrashRetention) string {
	switch {
	case k == 0:
		return "off"
	case k%day == 0:
		return fmt.Sprintf("%dd", k/day)
	case k%3600 == 0:
		return fmt.Sprintf("%dh", k/3600)
	case k%60 == 0:
		return fmt.Sprintf("%dm", k/60)
	}
	return fmt.Sprintf("%ds", k)
}

// CutRule takes the setting "trash" out of the text of a layout for dir. set is nil if there is none; otherwise rest
// may be empty. The rule is not stored in the layout, which each inode copies. The error is fault.Invalid.
func CutRule(dir meta.Ino, text string) (set *meta.SetTrashRetention, rest string, err error) {
	var others []string
	for part := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(part, "=")
		switch {
		case strings.TrimSpace(key) != "trash":
			others = append(others, part)
			continue
		case set != nil:
			return nil, "", fault.New("layout", fault.Invalid, "%q: name each setting once", part)
		}
		set = &meta.SetTrashRetention{Dir: dir, Inherit: strings.TrimSpace(value) == "inherit"}
		if set.Inherit && dir == meta.Root {
			return nil, "", fault.New("layout", fault.Invalid, "the top of the drive has nothing to inherit from")
		}
		if !set.Inherit {
			set.Keep, err = ParseRetention(value)
			if err != nil {
				return nil, "", err
			}
		}
	}
	return set, strings.Join(others, ","), nil
}
