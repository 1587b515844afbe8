package main

import (
	"errors"
	"testing"

	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

func TestParseDirLimits(t *testing.T) {
	for text, want := range map[string]string{
		"bytes=100G,files=50000":          "bytes=107374182400,files=50000",
		" Files = 50K , BYTES = 100 GiB,": "bytes=107374182400,files=50000",
		"files=50,000":                    "files=50000",
		"files=1,000,000,bytes=2,048":     "bytes=2048,files=1000000",
		"bytes=1.5GB":                     "bytes=1500000000",
		"bytes=None,files=0":              "bytes=none,files=0",

		"": "", "100G": "", "bytes=": "", "bytes=-1": "", "files=50,00": "", "files=50.000": "", "files=1.5": "",
		"tasks=1/1h": "", "bytes=1,500G": "", "files=1,files=2": "", "files=9999999999999m": "", "bytes=9999P": "",
	} {
		limits, err := parseDirLimits(text)
		if (want == "" && !errors.Is(err, fault.Invalid)) || (want != "" && (err != nil || limits.String() != want)) {
			t.Errorf("%q: %v (%v), want %q", text, limits, err, want)
		}
	}
}

func TestLimitBelowOneByteNamesItsCause(t *testing.T) {
	if _, err := parseDirLimits("files=5,bytes=0.1"); !errors.Is(err, human.ErrFraction) ||
		!errors.Is(err, fault.Invalid) {
		t.Error(err)
	}
}
