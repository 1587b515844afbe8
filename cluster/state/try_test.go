package state

import (
	"errors"
	"testing"

	"dfs/blockstore/kv/mem"
)

func TestTryKeepsWritesOnlyOfSuccess(t *testing.T) {
	txn := mem.New().Begin(1)
	defer txn.Close()
	tx := newProposalWriteOverlay(txn)
	failErr := errors.New("failed")
	writeThen := func(finish func() error) func(Tx) error {
		return func(tx Tx) error {
			if err := tx.Set([]byte("k"), []byte("v")); err != nil {
				return err
			}
			return finish()
		}
	}

	if err := Try(tx, writeThen(func() error { return failErr })); err != failErr {
		t.Fatal(err)
	}
	var panicErr *PanicError
	if err := Try(tx, writeThen(func() error { panic("bug") })); !errors.As(err, &panicErr) ||
		panicErr.Value != "bug" || len(panicErr.Stack) == 0 {
		t.Fatal(err)
	}
	if _, ok, _ := tx.Get([]byte("k")); ok || len(tx.writes) > 0 {
		t.Fatal("writes of a failed call are kept")
	}

	if err := Try(tx, writeThen(func() error { return nil })); err != nil {
		t.Fatal(err)
	}
	if v, ok, _ := tx.Get([]byte("k")); !ok || string(v) != "v" {
		t.Fatal("writes of a successful call are lost")
	}
}
