package fspath

import "testing"

func TestIsWithinComparesWholeComponents(t *testing.T) {
	for _, tc := range []struct {
		name, dir string
		want      bool
	}{
		{"/a", "/a", true},
		{"/a/b/c", "/a", true},
		{"/a/b", "/a/", true},
		{"/ab", "/a", false},
		{"/a", "/a/b", false},
		{"/A/b", "/a", false},
		{`/a\b`, "/a", false},
		{"/", "/", true},
		{"/a", "/", true},
		{"/a", "", true},
		{"", "/", true},
		{"a", "/", false},
		{"a/b", "a", true},
		{".", ".", true},
		{"a/b", ".", true},
		{".", "a", false},
		{"/a", ".", false},
	} {
		if got := IsWithin(tc.name, tc.dir); got != tc.want {
			t.Errorf("IsWithin(%q, %q) = %v, want %v", tc.name, tc.dir, got, tc.want)
		}
	}
}
