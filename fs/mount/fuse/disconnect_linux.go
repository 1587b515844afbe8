package fuse

import "dfs/fs/mount"

// Disconnect ends the connection and Run, but leaves the mount in place. Programs get errors there until another daemon
// replaces it. After an error the connection ends with this process.
func (s *Server) Disconnect() error {
	s.disconnected.Store(true) // before the abort: the context of Run may end while requests are still open
	s.prepareEnd()
	defer s.loop.cutOff()
	return mount.Abort(s.point, s.device)
}
