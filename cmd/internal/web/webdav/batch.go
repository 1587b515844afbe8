package webdav

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// batchListener accepts writeBatchingConns.
type batchListener struct{ net.Listener }

func (l batchListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &writeBatchingConn{Conn: &httpsRedirectConn{Conn: c}}, nil
}

// writeBatchingConn lies beneath TLS, and sends many records with one system call. TLS alone makes a call for each 16
// KiB.
type writeBatchingConn struct {
	net.Conn
	mu    sync.Mutex    // orders the writes, as the mutex of tls.Conn does
	batch *bufio.Writer // nil outside beginBatch
}

var batchPool = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, chunkSize+chunkSize/16) }}

func (c *writeBatchingConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batch != nil {
		return c.batch.Write(p)
	}
	return c.Conn.Write(p)
}

// beginBatch collects the writes until send is called.
func (c *writeBatchingConn) beginBatch() (send func() error) {
	batch := batchPool.Get().(*bufio.Writer)
	batch.Reset(c.Conn)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.batch = batch
	return func() error {
		defer batchPool.Put(batch)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.batch = nil
		return batch.Flush()
	}
}

type batchingConnContextKey struct{}

// withBatchConn lets requests find their writeBatchingConn.
func withBatchConn(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		return context.WithValue(ctx, batchingConnContextKey{}, secure.NetConn())
	}
	return ctx
}
