package admin

import (
	"context"
	"time"
)

// Encryption is the progress of the encryption of data that was stored before the cluster had a key.
type Encryption struct {
	Schema    int    `json:"schema,omitempty"`
	DataKey   uint32 `json:"data_key"` // generation of the newest key; 0: new data is not encrypted either
	Running   bool   `json:"running"`
	DoneBytes int64  `json:"done_bytes"` // in this run, or the last one
	LeftBytes int64  `json:"left_bytes"` // still plain

	SecondsLeft *float64   `json:"seconds_left,omitempty"` // absent: unknown
	Began       *time.Time `json:"began,omitempty"`
	Ended       *time.Time `json:"ended,omitempty"`
	Note        string     `json:"note,omitempty"` // why it does not go on at the moment

	// Remains names the peers whose disks still have plain data, or may have: deleted contents, names or tasks.
	Remains []string `json:"remains"`
	// Away names those of them that do not answer, and Restart those whose daemons must be restarted to finish.
	Away    []string `json:"away,omitempty"`
	Restart []string `json:"restart,omitempty"`
}

// EncryptionHandler encrypts the drive, and rotates its keys.
type EncryptionHandler interface {
	// Encrypt begins to encrypt everything that is plain, and returns at once. With rotate, it adds another key for
	// data that is written from now on, and wraps the older keys anew.
	Encrypt(ctx context.Context, rotate bool) (Encryption, error)
}

var encryptVerb = registerVerb(verbSpec[EncryptionHandler, Encryption]{
	name: "encrypt",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return auditedClusterChange{command: "cluster encrypt" + flagIf(q.Yes, "--rotate")}, true
	},
	answer: func(h EncryptionHandler, r verbCall) (Encryption, error) { return h.Encrypt(r.ctx, r.Yes) },
})

func (c *Client) Encrypt(ctx context.Context, rotate bool) (Encryption, error) {
	return encryptVerb.call(ctx, c, verbArgs{Yes: rotate})
}
