package bytetext

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestAnyBytesSurviveJSON(t *testing.T) {
	allBytes := make([]byte, 256)
	for i := range allBytes {
		allBytes[i] = byte(i)
	}
	texts := BinarySafeStrings{
		"", "café", "caf\xe9", "\xff\xfe", string(allBytes), "a\\udce9\"b", "\U0001F600\xe9", "\xed\xb3\xa9", "\uFFFD",
	}

	encoded, err := json.Marshal(texts)
	if err != nil {
		t.Fatal(err)
	}
	var decoded BinarySafeStrings
	if err := json.Unmarshal(encoded, &decoded); err != nil || !slices.Equal(decoded, texts) {
		t.Errorf("%v\n%q\n%q", err, texts, decoded)
	}

	var plain []string // valid UTF-8 is encoded as usual
	if err := json.Unmarshal(encoded, &plain); err != nil || plain[1] != "café" || plain[5] != texts[5] {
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
		encoded, err := json.Marshal(Text(s))
		var decoded Text
		if err == nil {
			err = json.Unmarshal(encoded, &decoded)
		}
		if err != nil || string(decoded) != s {
			t.Errorf("%q became %q: %v", s, decoded, err)
		}
	})
}
