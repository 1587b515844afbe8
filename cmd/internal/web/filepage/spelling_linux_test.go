package filepage

import (
	"net/url"
	"slices"
	"testing"
)

func TestLookupAndSearchMatchEitherUnicodeForm(t *testing.T) {
	const composed, decomposed = "\u00fc", "u\u0308"
	p := newPageFixture(t)
	p.scope.Dashboard = false
	p.createFiles("M"+decomposed+"ller/"+composed, "both/"+composed, "both/"+decomposed, "mixed/"+composed+decomposed,
		"many/"+composed+decomposed, "many/"+decomposed+decomposed)

	for requested, want := range map[string]string{
		"M" + composed + "ller/" + decomposed: "M" + decomposed + "ller/" + composed,
		"both/" + composed:                    "both/" + composed,
		"both/" + decomposed:                  "both/" + decomposed,
		"mixed/" + composed + composed:        "mixed/" + composed + decomposed,
		"many/" + composed + composed:         "",
		"Muller/u":                            "",
	} {
		if code, got := p.request("GET", "/file/"+escapePath(requested)); (want == "" && code != 404) ||
			(want != "" && got != want) {
			t.Errorf("%+q gives %d %+q, want %+q", requested, code, got, want)
		}
	}

	for _, text := range []string{"M" + composed + "ller", "m" + decomposed + "l", "MULLER", "m?ller"} {
		for _, route := range []string{"/search/?find=", "/list/?find="} {
			if _, got := p.fetchListing(route + url.QueryEscape(text)); !slices.Equal(got,
				[]string{"M" + decomposed + "ller"}) {
				t.Errorf("%s%+q finds %+q", route, text, got)
			}
		}
	}

	p.createFiles(decomposed)
	p.scope.File = composed
	if code, _ := p.request("GET", "/file/"+escapePath(composed)); code != 404 {
		t.Errorf("a link gives another file: %d", code)
	}
}

func TestNamesAreShownVerbatimUnlessMisleading(t *testing.T) {
	p := newPageFixture(t)
	for name, verbatim := range map[string]bool{"9.41\u202fAM.png": true, "👩\u200d👧": true, "\u202egnp.exe": false} {
		p.createFiles(name)
		if listing, _ := p.fetchListing("/entry/" + escapePath(name)); (listing.Entries[0].Name == name) != verbatim {
			t.Errorf("%+q is shown as %s", name, listing.Entries[0].Name)
		}
	}
}
