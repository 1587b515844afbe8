package bytetext

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestAnyBytesSurviveJSON(t *testing.T) {
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	words := BinarySafeStrings{
		"", "café", "caf\xe9", "\xff\xfe", string(all), "a\\udce9\"b", "\U0001F600\xe9", "\xed\xb3\xa9", "\uFFFD",
	}

	b, err := json.Marshal(words)
	if err != nil {
		t.Fatal(err)
	}
	var back BinarySafeStrings
	if err := json.Unmarshal(b, &back); err != nil || !slices.Equal(back, words) {
		t.Errorf("%v\n%q\n%q", err, words, back)
	}

	var plain []string // valid UTF-8 is encoded as usual
	if err := json.Unmarshal(b, &plain); err != nil || plain[1] != "café" || plain[5] != words[5] {
		t.Errorf("%v %q", err, plain)
	}
}

func TestTextDecodesJSONOfOtherEncoders(t *testing.T) {
	for text, want := range map[string]string{
		`"caf\udcE9"`:    "caf\xe9",
		"\"caf\xe9\"":    "caf\xe9",
		`"\ud83d\ude00"`: "\U0001F600",
		`"\u00e9\n"`:     "é\n",
		`null`:           "",
		`"\ud83d\udce9"`: "\U0001F4E9",
		`"\\udce9"`:      `\udce9`,
		`"\ud83d"`:       "\uFFFD",
	} {
		var got Text
		if err := json.Unmarshal([]byte(text), &got); err != nil || string(got) != want {
			t.Errorf("%s: %q, want %q, %v", text, got, want, err)
		}
	}
	var got Text
	if json.Unmarshal([]byte(`5`), &got) == nil {
		t.Error("a number was accepted as a text")
	}
}

func FuzzText(f *testing.F) {
	f.Add("caf\xe9")
	f.Fuzz(func(t *testing.T, s string) {
		b, err := json.Marshal(Text(s))
		var back Text
		if err == nil {
			err = json.Unmarshal(b, &back)
		}
		if err != nil || string(back) != s {
			t.Errorf("%q became %q: %v", s, back, err)
		}
	})
}
