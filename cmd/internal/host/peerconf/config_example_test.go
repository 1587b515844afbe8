package peerconf

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// dfsd accepts the example file with all settings enabled, and the result equals the defaults.
func TestExampleFileEqualsDefaults(t *testing.T) {
	text := regexp.MustCompile(`(?m)^#([a-z-]+ =)`).ReplaceAllString(exampleSettings(), "$1")
	// The name has no fixed default that the file could show.
	text = strings.Replace(text, `name = ""`, `name = "host"`, 1)
	text = strings.Replace(text, `capacity = ""`, `capacity = "1G"`, 1)

	data := t.TempDir()
	flags := pflag.NewFlagSet("up", pflag.ContinueOnError)
	t.Setenv("HOME", t.TempDir())
	AddFlags(flags)
	noEnv := func(string) (string, bool) { return "", false }

	want, _, err := Resolve(data, flags, noEnv)
	if err == nil {
		err = os.WriteFile(filepath.Join(data, "dfsd.toml"), []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	got, _, err := Resolve(data, flags, noEnv)
	want.Name = "host"
	want.Capacity = got.Capacity
	want.AllowOther = false
	if err != nil || got != want {
		t.Errorf("%v\n%+v\n%+v\n%s", err, got, want, text)
	}
	if n := strings.Count(text, " = "); n != len(settings) {
		t.Errorf("%d of %d settings", n, len(settings))
	}
}
