package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"time"

	"dfs/net/fault"
	"dfs/net/wire"
)

// A joiner may ask for the accounts of the drive. A member then answers a valid request with them, and admits the
// joiner only after its consent. A joiner that disagrees closes the connection, and the cluster stays as it was.

const (
	// wantsAccountsBit asks for the accounts. It is in the ID of the request's frame, above JoinRequest.Level.
	wantsAccountsBit = 1 << 32

	accountsMax = 4 << 20 // bytes

	fetchTimeout = 10 * time.Second // of FetchAccounts
)

// accountsMessage has the result of AdmissionOptions.Accounts.
type accountsMessage struct{ doc []byte }

func (m *accountsMessage) Kind() wire.Kind           { return kindAccounts }
func (m *accountsMessage) Append(b []byte) []byte    { return wire.AppendFields(b, m.fields) }
func (m *accountsMessage) Decode(b []byte) error     { return wire.ReadKnownFields(b, m.fields) }
func (m *accountsMessage) fields(f *wire.FieldCodec) { wire.CopiedBytes(f, &m.doc, accountsMax) }

// consentMessage lets the member go on with the admission.
type consentMessage struct{}

func (consentMessage) Kind() wire.Kind        { return kindConsent }
func (consentMessage) Append(b []byte) []byte { return b }
func (consentMessage) Decode([]byte) error    { return nil }

// errWithdrawn ends an exchange in which the joiner has not consented.
var errWithdrawn = fault.New("join", fault.CutOff, "the machine has compared its accounts, and has not joined")

// awaitConsent sends the accounts, and returns nil if the joiner still wants to join.
func (a *AdmissionServer) awaitConsent(conn *tls.Conn) error {
	conn.SetDeadline(time.Now().Add(a.opts.Patience))
	h := wire.Header{Type: wire.Reply, Kind: kindAccounts}
	if err := writeFrame(conn, h, &accountsMessage{a.opts.Accounts()}); err != nil {
		return err
	}

	h, _, err := readFrame(conn, requestLimits)
	if err != nil || h.Type != wire.Request || h.Kind != kindConsent {
		return errWithdrawn
	}
	return nil
}

// errNotCompared ends a join in which the member has skipped JoinOptions.CheckAccounts. A member of 0.11.0 does that
// when a join is repeated with a used-up token, although the joiner's ID mapping may have changed in between.
// Such a member can still be asked, because machines also join below level.Floor.
var errNotCompared = &joinRefusedError{
	reason: fault.Quota,
	text:   "the token is used up, so this machine's accounts cannot be compared with the drive's",
}

// declinedError is an error of JoinOptions.CheckAccounts. No other member is asked after it.
type declinedError struct{ error }

// answerAccounts consents to the admission, unless check fails.
func answerAccounts(conn *tls.Conn, body wire.UndecodedMessage, check func([]byte) error) error {
	var m accountsMessage
	if err := m.Decode(body.Fields); err != nil {
		return err
	}
	if err := check(m.doc); err != nil {
		return declinedError{err}
	}
	err := writeFrame(conn, wire.Header{Type: wire.Request, Kind: kindConsent}, consentMessage{})
	return fault.WrapKind("ask", fault.Unreachable, err)
}

// FetchAccounts returns the accounts that JoinOptions.CheckAccounts would get, and never joins. It fails if the token
// is not valid, or if no member answers in time.
func FetchAccounts(ctx context.Context, token Token) (doc []byte, err error) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	_, _, err = join(ctx, token, key, JoinRequest{}, ProtocolAccounts, JoinOptions{
		CheckAccounts: func(accounts []byte) error {
			doc = accounts
			return errWithdrawn
		},
	})
	if errors.As(err, new(declinedError)) {
		return doc, nil
	}
	return nil, err
}
