package identity_test

import (
	"crypto/ed25519"
	"errors"
	"strings"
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

// The reply to a join is lost, and the machine asks again, perhaps without its ID mapping.
func TestRepeatedJoinComparesAccountsAgain(t *testing.T) {
	c := newTestCluster(t)
	token := c.createToken(1)
	_, key, _ := ed25519.GenerateKey(nil)
	join := func(verdict error) error {
		_, _, err := identity.Join(t.Context(), token, key, identity.JoinRequest{Name: "laptop"},
			identity.JoinOptions{Now: c.now, CheckAccounts: func([]byte) error { return verdict }})
		return err
	}
	if err := join(nil); err != nil {
		t.Fatal(err)
	}

	swapped := errors.New("swapped")
	if err := join(swapped); err != swapped {
		t.Errorf("with swapped accounts: got %v, want the error of the check", err)
	}
	if err := join(nil); err != nil {
		t.Errorf("with matching accounts: %v", err)
	}

	c.mu.Lock()
	c.withholdsAccounts = true
	c.mu.Unlock()
	if err := join(swapped); !errors.Is(err, fault.Quota) || !strings.Contains(fault.NextStep(err), "token create") {
		t.Errorf("without the accounts: got %v, want the advice to get a new token", err)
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
