package badger

import (
	"bytes"
	"log/slog"
	"testing"
)

// Advice about the caches comes every minute, and nobody can follow it.
func TestCacheAdviceIsNotLoggedAsWarning(t *testing.T) {
	var out bytes.Buffer
	l := &badgerLogger{log: slog.New(slog.NewTextHandler(&out, nil))}
	l.Warningf("%s might be too small. Metrics: %s\n", "Block cache", "hit: 1")
	l.Warningf("Cache life expectancy (in seconds): %+v\n", 4)
	if out.Len() > 0 {
		t.Errorf("logged: %s", &out)
	}

	l.Warningf("Found %d bad blocks", 2)
	if !bytes.Contains(out.Bytes(), []byte("level=WARN")) {
		t.Errorf("logged: %s", &out)
	}
}
