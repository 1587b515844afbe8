package identity_test

import (
	"crypto/ed25519"
	"errors"
	"testing"

	"dfs/cluster/identity"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const testAccounts = "ann is 1000"

func (c *testCluster) joinWithCheck(t *testing.T, token identity.Token, check func([]byte) error) error {
	_, key, _ := ed25519.GenerateKey(nil)
	_, _, err := identity.Join(t.Context(), token, key, identity.JoinRequest{Name: "laptop"},
		identity.JoinOptions{Now: c.now, CheckAccounts: check})
	return err
}

func TestDeclinedJoinsLeaveTheTokenUnused(t *testing.T) {
	for _, epoch := range []cluster.Epoch{{}, {Number: 1, ID: cluster.EpochID{1}}} {
		c := newClusterInEpoch(t, epoch)
		token := c.createToken(1)
		swapped := errors.New("swapped")

		for range 10 { // more than the failures that one address may have
			err := c.joinWithCheck(t, token, func(doc []byte) error {
				if string(doc) != testAccounts {
					t.Errorf("got the accounts %q, want %q", doc, testAccounts)
				}
				return swapped
			})
			if err != swapped {
				t.Fatalf("got %v, want the error of the check", err)
			}
		}

		if err := c.joinWithCheck(t, token, func([]byte) error { return nil }); err != nil {
			t.Errorf("the token no longer admits a machine: %v", err)
		}
	}
}

func TestUsedUpTokenGetsNoAccounts(t *testing.T) {
	c := newTestCluster(t)

	err := c.joinWithCheck(t, c.createToken(0), func(doc []byte) error {
		t.Errorf("got the accounts %q", doc)
		return nil
	})

	if !errors.Is(err, fault.Quota) {
		t.Errorf("got %v, want a used-up token", err)
	}
}
