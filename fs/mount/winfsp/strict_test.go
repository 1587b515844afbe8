package winfsp

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// cgofuse would swallow a panic in a method that crashOnPanicHost only inherits. The test reads the source, because
// these types are not built on every system.
func TestEveryRequestEndsTheProcessIfItPanics(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	var source []byte
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}

	methods := regexp.MustCompile(`(?m)^func \(\w+ \*(?:cgofuseHost|meteredHost)\) ([A-Z]\w*)\(`).FindAllSubmatch(
		source, -1)
	if len(methods) == 0 {
		t.Fatal("no methods found")
	}
	for _, m := range methods {
		wrapper := `(?m)^func \(\w+ crashOnPanicHost\) ` + string(m[1]) + `\(.*\r?\n\tdefer \w+\.onPanic\(\)`
		if !regexp.MustCompile(wrapper).Match(source) {
			t.Errorf("crashOnPanicHost does not repeat %s", m[1])
		}
	}
}
