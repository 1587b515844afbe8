package historycmd

import (
	"strings"
	"testing"
)

func TestTrashKeepParsesAndEchoesRetention(t *testing.T) {
	for _, c := range []struct{ typed, rule, answer string }{
		{"1 month", "30d", "kept for 1 month (30 days)\n"},
		{"1y", "365d", "kept for 1 year (365 days)\n"},
		{"48h", "2d", "kept for 48 hours\n"},
		{"6m", "6m", "kept for 6 minutes\nnote: m means minutes; for months: dfsctl trash keep d 6mo\n"},
		{"0", "off", "off in d\n"},
	} {
		var out strings.Builder
		PrintTrashRetention(&out, "d", c.typed, c.rule)
		if got, err := retentionSetting(c.typed); got != "trash="+c.rule || !strings.HasSuffix(out.String(), c.answer) {
			t.Errorf("%s: %s, %v, %s", c.typed, got, err, &out)
		}
	}
}
