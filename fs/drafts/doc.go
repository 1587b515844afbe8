// Package drafts helps programs that write a new file and then let it take the place of an old one, as the WebDAV
// server and synced folders do. It is empty except on Linux.
package drafts
