package main

import (
	"testing"
	"time"

	"dfs/cluster/identity/keylock"
)

func TestPassphraseOpensInBothEncodingsOfAccents(t *testing.T) {
	const composed, decomposed = "caf\u00e9 noir", "cafe\u0301 noir"
	cheapCost := keylock.Argon2Cost{Passes: 1, KiB: 8, Threads: 1}
	for _, stored := range []string{composed, decomposed} {
		slots := keylock.Slots{}.With(keylock.NewKey(), keylock.Passphrase, []byte(stored), cheapCost, time.Now())
		for typed, want := range map[string]bool{composed: true, decomposed: true, "caf\u00e8 noir": false} {
			if _, err := (unlockSecret{text: []byte(typed)}).open(slots); (err == nil) != want {
				t.Errorf("%+q for %+q: %v", typed, stored, err)
			}
		}
	}
}
