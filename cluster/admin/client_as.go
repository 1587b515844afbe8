package admin

import (
	"context"
	"net"
)

// Impersonator lends a function the rights of a user.
type Impersonator interface{ Do(func() error) error }

// NewClientAs is NewClient for a server that acts for a user. It connects within impersonator.Do, so the kernel names
// that user to the daemon. Its connections end with lifetimeCtx.
func NewClientAs(lifetimeCtx context.Context, dataDir string, impersonator Impersonator) *Client {
	return newClient(dataDir, func(ctx context.Context) (c net.Conn, err error) {
		err = impersonator.Do(func() (err error) {
			c, err = dial(ctx, dataDir)
			return err
		})
		if err == nil {
			context.AfterFunc(lifetimeCtx, func() { c.Close() })
		}
		return c, err
	})
}
