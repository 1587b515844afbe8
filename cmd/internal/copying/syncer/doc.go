// Package syncer keeps a user's synced folders equal. It gives each synced.FolderPair its events, its timer and its
// daemon.
//
// The FolderStore is a directory with these files:
//
//	ID.json    the settings of a folder
//	ID.lock    held by the one process that keeps the folder
//	ID.sock    where that process answers commands
//	ID.report  its last report, for the time when no process runs
//	run.lock   held by the process that keeps all folders, usually a service
//	edit.lock  held by a command that adds or removes a folder
//
// A command that finds no syncer starts one for its own duration. So commands work alike with and without a service.
//
// Events only say where to look. Whenever some may be missing, the syncer scans. While nothing changes, it touches
// neither folder, and asks the daemon only for events, in a way that lets the peer go on standby.
package syncer
