package admin

import (
	"encoding/json"
	"testing"
)

// File names are bytes. Every path must arrive unchanged.
func FuzzPath(f *testing.F) {
	for _, s := range []string{"", "/a/é", "/\xff\xfe", `/{"bytes":"eA=="}`, "/a\nb", "\xed\xa0\x80"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		b, err := json.Marshal(verbArgs{Path: Path(s)})
		if err != nil {
			t.Fatal(err)
		}
		var got verbArgs
		if err := json.Unmarshal(b, &got); err != nil || string(got.Path) != s {
			t.Fatalf("%q travelled as %s and became %q, %v", s, b, got.Path, err)
		}
	})
}
