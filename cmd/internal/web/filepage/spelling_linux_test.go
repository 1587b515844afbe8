package filepage

import (
	"net/url"
	"slices"
	"testing"
)

func TestLookupAndSearchMatchEitherUnicodeForm(t *testing.T) {
	const one, two = "\u00fc", "u\u0308"
	p := newPageFixture(t)
	p.scope.Dashboard = false
	p.createFiles("M"+two+"ller/"+one, "both/"+one, "both/"+two, "mixed/"+one+two, "many/"+one+two, "many/"+two+two)

	for asked, want := range map[string]string{
		"M" + one + "ller/" + two: "M" + two + "ller/" + one,
		"both/" + one:             "both/" + one,
		"both/" + two:             "both/" + two,
		"mixed/" + one + one:      "mixed/" + one + two,
		"many/" + one + one:       "",
		"Muller/u":                "",
	} {
		if code, got := p.request("GET", "/file/"+escapePath(asked)); (want == "" && code != 404) ||
			(want != "" && got != want) {
			t.Errorf("%+q gives %d %+q, want %+q", asked, code, got, want)
		}
	}

	for _, text := range []string{"M" + one + "ller", "m" + two + "l", "MULLER", "m?ller"} {
		for _, route := range []string{"/search/?find=", "/list/?find="} {
			if _, got := p.fetchListing(route + url.QueryEscape(text)); !slices.Equal(got,
				[]string{"M" + two + "ller"}) {
				t.Errorf("%s%+q finds %+q", route, text, got)
			}
		}
	}

	p.createFiles(two)
	p.scope.File = one
	if code, _ := p.request("GET", "/file/"+escapePath(one)); code != 404 {
		t.Errorf("a link gives another file: %d", code)
	}
}

func TestNamesAreShownVerbatimUnlessMisleading(t *testing.T) {
	p := newPageFixture(t)
	for name, plain := range map[string]bool{"9.41\u202fAM.png": true, "👩\u200d👧": true, "\u202egnp.exe": false} {
		p.createFiles(name)
		if l, _ := p.fetchListing("/entry/" + escapePath(name)); (l.Entries[0].Name == name) != plain {
			t.Errorf("%+q is shown as %s", name, l.Entries[0].Name)
		}
	}
}
