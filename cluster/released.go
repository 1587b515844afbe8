// Package cluster keeps the import path by which programs that use the released Go API know peers. Code of this tree
// imports dfs/net/cluster. The folders below hold the log, the replicated state and the membership.
package cluster

import "dfs/net/cluster"

// The released types.
type (
	Epoch   = cluster.Epoch
	EpochID = cluster.EpochID
	Member  = cluster.Member
	Peer    = cluster.Peer
	PeerID  = cluster.PeerID
	Role    = cluster.Role
	Secrecy = cluster.Secrecy
	State   = cluster.State
	View    = cluster.View
)

// Their values.
const (
	Admin           = cluster.Admin
	User            = cluster.User
	Reader          = cluster.Reader
	SecrecyReported = cluster.SecrecyReported
	KeyLocked       = cluster.KeyLocked
	PlainLeft       = cluster.PlainLeft
	PlainState      = cluster.PlainState
	Alive           = cluster.Alive
	Suspect         = cluster.Suspect
	Draining        = cluster.Draining
	Maintenance     = cluster.Maintenance
	Dead            = cluster.Dead
	Lost            = cluster.Lost
)

// The functions that make them.
var (
	IDOf        = cluster.IDOf
	NewView     = cluster.NewView
	ParseEpoch  = cluster.ParseEpoch
	ParsePeerID = cluster.ParsePeerID
	ParseRole   = cluster.ParseRole
)
