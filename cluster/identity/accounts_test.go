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

func TestInvalidTokenGetsNoAccounts(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(*testCluster, identity.TokenID)
		want  fault.Kind
	}{
		"used up":      {func(c *testCluster, id identity.TokenID) { c.tokens[id].usesLeft = 0 }, fault.Quota},
		"expired":      {func(c *testCluster, id identity.TokenID) { c.tokens[id].expiry = noon }, fault.Stale},
		"wrong secret": {func(c *testCluster, id identity.TokenID) { c.tokens[id].key[0]++ }, fault.Permission},
		"revoked":      {func(c *testCluster, id identity.TokenID) { delete(c.tokens, id) }, fault.NotExist},
		"revoked while the member was away": {
			func(c *testCluster, id identity.TokenID) { c.missedRevocations = []identity.TokenID{id} },
			fault.NotExist,
		},
	} {
		c := newTestCluster(t)
		token := c.createToken(1)
		c.mu.Lock()
		test.spoil(c, token.ID)
		c.mu.Unlock()

		err := c.joinWithCheck(t, token, func(doc []byte) error {
			t.Errorf("%s: got the accounts %q", name, doc)
			return nil
		})

		if !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}
