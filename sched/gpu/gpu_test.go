package gpu

import "testing"

func TestTypeMatchesWholeWordsInAnyCase(t *testing.T) {
	const a100, rtx = "NVIDIA A100-SXM4-40GB", "NVIDIA GeForce RTX 4090"
	for _, c := range []struct {
		cardType, name string
		want           bool
	}{
		{"", a100, true},
		{"a100", a100, true},
		{"A100_40gb", a100, true},
		{"a10", a100, false},
		{"100", a100, false},
		{"a100-80gb", a100, false},
		{"rtx 4090", rtx, true},
		{"rtx4090", rtx, true},
		{"rtx409", rtx, false},
		{"rtx4090ti", rtx, false},
	} {
		if got := Matches(c.cardType, c.name); got != c.want {
			t.Errorf("Matches(%q, %q) = %v, want %v", c.cardType, c.name, got, c.want)
		}
	}
}

func TestRequestIsCountWithOptionalType(t *testing.T) {
	for text, want := range map[string]Request{"2": {2, ""}, "a100:1": {1, "a100"}, "0": {}, "a100:0": {}} {
		if got, err := ParseRequest(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "a100", "-1", "65", ":1", "a:b:1", "a,b:1", "--:1", "0.5", "a:1,b:1"} {
		if got, err := ParseRequest(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestSelectionListsIndexes(t *testing.T) {
	for text, want := range map[string]Set{"": All, "all": All, "none": 0, "0": 1, "0, 2-3": 0b1101, "63": 1 << 63} {
		if got, err := ParseSelection(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"64", "2-1", "1,", "-1", "a100", "0-"} {
		if got, err := ParseSelection(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func FuzzParsedTextPrintsAsSameValue(f *testing.F) {
	f.Add("a100:2")
	f.Add("0,2-3")
	f.Fuzz(func(t *testing.T, text string) {
		if request, err := ParseRequest(text); err == nil {
			if again, err := ParseRequest(request.String()); again != request || err != nil {
				t.Errorf("got %v, %v, want %v", again, err, request)
			}
		}
		if cards, err := ParseSelection(text); err == nil && cards != 0 {
			if again, err := ParseSelection(cards.String()); again != cards || err != nil {
				t.Errorf("got %v, %v, want %v", again, err, cards)
			}
		}
	})
}
