package main

import (
	"testing"
	"time"

	"dfs/cluster/identity/keylock"
)

func TestPassphraseOpensInBothEncodingsOfAccents(t *testing.T) {
	const composed, decomposed = "caf\u00e9 noir", "cafe\u0301 noir"
	cheap := keylock.Argon2Cost{Passes: 1, KiB: 8, Threads: 1}
	for _, set := range []string{composed, decomposed} {
		slots := keylock.Slots{}.With(keylock.NewKey(), keylock.Passphrase, []byte(set), cheap, time.Now())
		for given, want := range map[string]bool{composed: true, decomposed: true, "caf\u00e8 noir": false} {
			if _, err := (unlockSecret{text: []byte(given)}).open(slots); (err == nil) != want {
				t.Errorf("%+q for %+q: %v", given, set, err)
			}
		}
	}
}
