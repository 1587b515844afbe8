package mount

import (
	"reflect"
	"testing"

	"dfs/net/fault"
)

func TestParsePerson(t *testing.T) {
	for text, want := range map[string]*WindowsUserIdentity{
		"":         nil,
		"off":      nil,
		"1000:100": {1000, []uint32{100}},
		"7:9,8":    {7, []uint32{9, 8}},
	} {
		if got, err := ParsePerson(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}

	for _, text := range []string{"ann", "1000", "1:", ":1", "0:1", "1:2,0", "1:2,", "1:2:3", "-1:2", "4294967295:1"} {
		if got, err := ParsePerson(text); err == nil || fault.NextStep(err) == "" {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
