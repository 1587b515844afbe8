package admin

import (
	"context"
	"time"

	"dfs/net/fault"
)

// TokenAsk is a request for a token. The zero value means 24 hours and any number of uses.
type TokenAsk struct {
	TTL  time.Duration `json:"ttl_ns"`
	Uses int           `json:"uses"`
	Role string        `json:"role,omitempty"` // of the machines that join with it; "": admin
}

// Token lets machines join. Text is the secret itself. Only the answer that creates the token contains it.
type Token struct {
	Schema  int       `json:"schema,omitempty"`
	ID      string    `json:"id"`
	Text    string    `json:"token,omitempty"`
	Expires time.Time `json:"expires"`
	Uses    int       `json:"uses"` // remaining uses; 0: any number
	Role    string    `json:"role"` // of the machines that join with it: admin, user or reader
}

// String keeps the secret out of logs.
func (t Token) String() string { return "token " + t.ID }

// TokenHandler manages the tokens with which machines join.
type TokenHandler interface {
	CreateToken(ctx context.Context, ask TokenAsk) (Token, error)
	Tokens(ctx context.Context) ([]Token, error)
	RevokeToken(ctx context.Context, id string) error // a unique prefix of an id is enough
}

var createTokenVerb = registerVerb(verbSpec[TokenHandler, Token]{
	name:              "token",
	auditTarget:       func(t Token) string { return t.ID },
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		if q.Token != nil && q.Token.Role != "" {
			return auditedClusterChange{command: "token create --role " + q.Token.Role}, true
		}
		return auditedClusterChange{command: "token create"}, true
	},
	answer: func(h TokenHandler, r verbCall) (Token, error) {
		if r.Token == nil || r.Token.TTL < 0 || r.Token.Uses < 0 {
			return Token{}, fault.New("token create", fault.Invalid, "ttl and uses are not negative")
		}
		return h.CreateToken(r.ctx, *r.Token)
	},
})

func (c *Client) CreateToken(ctx context.Context, a TokenAsk) (Token, error) {
	return createTokenVerb.call(ctx, c, verbArgs{Token: &a})
}

var tokensVerb = registerVerb(verbSpec[TokenHandler, []Token]{name: "tokens", answer: withoutArgs(TokenHandler.Tokens)})

func (c *Client) Tokens(ctx context.Context) ([]Token, error) {
	return tokensVerb.call(ctx, c, verbArgs{})
}

var revokeTokenVerb = registerVerb(verbSpec[TokenHandler, noReply]{
	name:              "revoke",
	allowedBelowFloor: always,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "token revoke", target: q.Text}, true
	},
	answer: func(h TokenHandler, r verbCall) (noReply, error) { return nil, h.RevokeToken(r.ctx, r.Text) },
})

func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return revokeTokenVerb.send(ctx, c, verbArgs{Text: id}, nil)
}
